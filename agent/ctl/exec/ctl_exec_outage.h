/* agent/ctl/exec/ctl_exec_outage.h: finds out whether a program that is stopping has closed a port on which it still has a client. */
#ifndef AGENT_CTL_EXEC_OUTAGE_H
#define AGENT_CTL_EXEC_OUTAGE_H

#include <sys/types.h>

#include "agent/ctl/exec/ctl_exec_switch.h"

/* The TCP ports and UNIX sockets on which a process and its descendants were listening. */
struct exec_outage;

struct exec_outage *exec_outage_new(pid_t root);             /* new; NULL if /proc shows no such socket */
struct exec_outage *exec_outage_free(struct exec_outage *o); /* takes and returns NULL */
enum exec_port_state exec_outage_check(const struct exec_outage *o); /* The last state that one of them is in. It takes NULL. */

#endif
