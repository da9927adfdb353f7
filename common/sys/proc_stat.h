/* common/sys/proc_stat.h: the fields of /proc/PID/stat that we use; see proc(5). */
#ifndef COMMON_SYS_PROC_STAT_H
#define COMMON_SYS_PROC_STAT_H

#include <stdbool.h>
#include <stdint.h>
#include <sys/types.h>

#define PROC_STAT_SELF ((pid_t)-1) /* Unlike getpid(), this also works if /proc belongs to an outer PID namespace. */

struct proc_stat {
        char name[16];
        pid_t pid, parent;   /* As the PID namespace of /proc numbers them. */
        bool has_exited;     /* It is a zombie. */
        bool is_suspended;   /* A signal or a debugger has stopped it. */
        bool is_only_forked; /* It has not called exec() since its fork(). */
        uint64_t start_usec; /* The time since boot. Together with the PID, it identifies a process until the next boot. */
};

int proc_stat_open(pid_t pid); /* On failure, returns -1 and sets errno. */

/* Return: 0; -EINVAL if the file has another format; another -errno if the process is gone or hidden. */
int proc_stat_read_fd(int fd, struct proc_stat *ret_stat);
int proc_stat_read(pid_t pid, struct proc_stat *ret_stat);
/* The same, but -ESRCH if /proc belongs to an outer PID namespace, where that number is another process's. */
int proc_stat_find(pid_t pid, struct proc_stat *ret_stat);

#endif
