/* common/sys/pidfd.c: the pidfd system calls, which glibc wraps only since 2.36, and a substitute for kernels before 5.3. */
#include "common/sys/pidfd.h"

#include <poll.h>
#include <sys/syscall.h>
#include <unistd.h>

#include "common/sys/host.h"
#include "common/sys/proc_stat.h"

/* An open file in /proc stays bound to its process, and reading it fails once that process has been reaped. */
int pidfd_new(pid_t pid)
{
        if (!host_lacks(HOST_PIDFD))
                return (int)syscall(SYS_pidfd_open, pid, 0);
        return proc_stat_open(pid);
}

bool pidfd_is_alive(int pidfd)
{
        struct pollfd p = {.fd = pidfd, .events = POLLIN};
        struct proc_stat stat;

        /* A pidfd becomes readable when its process exits, but yields no data. A file in /proc is always readable. */
        if (pidfd >= 0 && poll(&p, 1, 0) == 0)
                return true;
        return proc_stat_read_fd(pidfd, &stat) == 0 && !stat.has_exited;
}

int pidfd_signal(int pidfd, int signo)
{
        return (int)syscall(SYS_pidfd_send_signal, pidfd, signo, NULL, 0);
}

int pidfd_copy_fd(int pidfd, int fd)
{
        return (int)syscall(SYS_pidfd_getfd, pidfd, fd, 0);
}
