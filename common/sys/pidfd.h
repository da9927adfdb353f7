/* common/sys/pidfd.h: the pidfd system calls of Linux 5.3. glibc has no wrappers for them before 2.36. */
#ifndef COMMON_SYS_PIDFD_H
#define COMMON_SYS_PIDFD_H

#include <stddef.h>
#include <sys/syscall.h>
#include <sys/types.h>
#include <unistd.h>

/* Both return -1 and set errno on failure. */
static inline int pidfd_new(pid_t pid)
{
        return (int)syscall(SYS_pidfd_open, pid, 0);
}

static inline int pidfd_signal(int pidfd, int signo)
{
        return (int)syscall(SYS_pidfd_send_signal, pidfd, signo, NULL, 0);
}

#endif
