/* agent/ctl/exec/ctl_exec_proc.h: reads the sockets, children, user and cgroup of a process from /proc. */
#ifndef AGENT_CTL_EXEC_PROC_H
#define AGENT_CTL_EXEC_PROC_H

#include <stdbool.h>
#include <sys/types.h>

struct exec_pids { /* It starts as zeros. Free the items with mem_free(). */
        pid_t *items;
        size_t len;
};

typedef void exec_socket_fn(unsigned long inode, pid_t pid, int fd, void *arg);

/* Calls fn for each socket of the process. Return: false if its descriptors cannot be read. */
bool exec_proc_visit_sockets(pid_t pid, exec_socket_fn *fn, void *arg);
/* The same, as the user and group of that process. This works only for root, and needs no CAP_SYS_PTRACE. */
bool exec_proc_visit_sockets_as_owner(pid_t pid, exec_socket_fn *fn, void *arg);

bool exec_proc_is_running(pid_t pid);              /* It is visible, and has not begun to exit. */
bool exec_proc_may_have_uid(pid_t pid, uid_t uid); /* One of its user IDs is uid, or they are unknown. */
char *exec_proc_cgroup(pid_t pid);                 /* new: its path in the cgroup v2 hierarchy; NULL if that is unknown */

struct exec_pids exec_proc_list_tree(pid_t pid); /* The process and its descendants, each after its parent. */
struct exec_pids exec_proc_list_all(void);       /* The visible processes, in ascending order. */

#endif
