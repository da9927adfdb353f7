/* agent/ctl/exec/ctl_exec_cgroup.h: proves by elimination that a TCP socket belongs to a program that cannot be inspected. */
#ifndef AGENT_CTL_EXEC_CGROUP_H
#define AGENT_CTL_EXEC_CGROUP_H

#include <stdbool.h>
#include <sys/types.h>

/*
 * Return: whether the listening socket was created in the cgroup of `opaque`, and only the program can have it there.
 * `opaque` is a running process that cannot be inspected. It is `program` itself, or a descendant.
 */
bool exec_cgroup_proves_owner(unsigned long inode, pid_t program, pid_t opaque);

#endif
