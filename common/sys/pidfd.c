/* common/sys/pidfd.c: the pidfd system calls, which glibc wraps only since 2.36, and a substitute for kernels before 5.3. */
#include "common/sys/pidfd.h"

#include <fcntl.h>
#include <poll.h>
#include <stdio.h>
#include <string.h>
#include <sys/syscall.h>
#include <unistd.h>

#include "common/sys/host.h"

/* An open file in /proc stays bound to its process, and reading it fails once that process has been reaped. */
int pidfd_new(pid_t pid)
{
        char path[32];

        if (!host_lacks(HOST_PIDFD))
                return (int)syscall(SYS_pidfd_open, pid, 0);
        (void)snprintf(path, sizeof(path), "/proc/%d/stat", (int)pid);
        return open(path, O_RDONLY | O_CLOEXEC);
}

bool pidfd_is_alive(int pidfd)
{
        struct pollfd p = {.fd = pidfd, .events = POLLIN};
        char line[128] = ""; /* "PID (NAME) STATE ...", where NAME may contain parentheses */
        const char *end;

        /* A pidfd becomes readable when its process exits, but yields no data. A file in /proc is always readable. */
        if (pidfd >= 0 && poll(&p, 1, 0) == 0)
                return true;
        end = pread(pidfd, line, sizeof(line) - 1, 0) > 0 ? strrchr(line, ')') : NULL;
        return end && end[1] == ' ' && !strchr("ZX", end[2]);
}

int pidfd_signal(int pidfd, int signo)
{
        return (int)syscall(SYS_pidfd_send_signal, pidfd, signo, NULL, 0);
}
