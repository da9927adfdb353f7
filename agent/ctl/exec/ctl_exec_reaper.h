/* agent/ctl/exec/ctl_exec_reaper.h: the parent of one program in a container, which keeps that program's descendants together. */
#ifndef AGENT_CTL_EXEC_REAPER_H
#define AGENT_CTL_EXEC_REAPER_H

#include <stdbool.h>
#include <sys/types.h>

struct exec_reaper {   /* It starts as zeros. */
        pid_t pid;     /* 0: there is none, or it has exited. */
        int status_fd; /* 0: none */
};

typedef int exec_spawn_fn(const void *arg, pid_t *ret_pid); /* Return: 0 or errno, as posix_spawn(). */

bool exec_reaper_is_possible(void); /* We are process 1, and /proc shows our descendants. */
/* Starts a reaper, which calls spawn. Return: as spawn. */
int exec_reaper_start(exec_spawn_fn *spawn, const void *arg, struct exec_reaper *ret, pid_t *ret_program);
void exec_reaper_done(struct exec_reaper *r);
/* Call it after SIGCHLD. Return: whether the program has exited; ret_status is then as from waitpid(). */
bool exec_reaper_take_status(const struct exec_reaper *r, int *ret_status);

/* These concern the descendants that the program has left. They skip the process group that the caller handles; 0: none. */
void exec_reaper_signal(const struct exec_reaper *r, pid_t group, int signo);
/* Names each daemon on stderr. */
void exec_reaper_report(const struct exec_reaper *r, pid_t group, const char *program);
bool exec_reaper_is_busy(const struct exec_reaper *r); /* One that we may signal is still running. */

#endif
