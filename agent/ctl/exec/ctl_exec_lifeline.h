/* agent/ctl/exec/ctl_exec_lifeline.h: makes the kernel send SIGTERM to the program if `leasekeeper exec` is killed. */
#ifndef AGENT_CTL_EXEC_LIFELINE_H
#define AGENT_CTL_EXEC_LIFELINE_H

#include <stdbool.h>
#include <sys/types.h>

struct exec_lifeline { /* It starts as zeros. */
        bool is_tied;
        int fds[2];
};

/* If the kernel refuses, the program outlives us. */
void exec_lifeline_tie(struct exec_lifeline *l, pid_t program);
void exec_lifeline_untie(struct exec_lifeline *l); /* This sends no signal, and may be repeated. */

#endif
