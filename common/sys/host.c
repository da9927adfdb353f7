/* common/sys/host.c: probes each optional feature by using it, because versions say nothing about sandboxes and backports. */
#include "common/sys/host.h"

#include <errno.h>
#include <linux/filter.h>
#include <linux/seccomp.h>
#include <stddef.h>
#include <sys/prctl.h>
#include <sys/socket.h>
#include <sys/syscall.h>
#include <unistd.h>

#include "common/clock.h"
#include "common/mem.h"
#include "common/sys/pidfd.h"
#include "common/sys/sockdiag.h"
#include "common/sys/thread.h"

/* An unconnected socket has no peer. Older releases of gVisor describe the asking process, whatever the socket is. */
static int probe_unix_peers(void)
{
        int fd = socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0);
        struct ucred cred = {0};
        socklen_t len = sizeof(cred);

        if (fd < 0)
                return -errno;
        (void)getsockopt(fd, SOL_SOCKET, SO_PEERCRED, &cred, &len);
        close(fd);
        return cred.pid == getpid() ? -EOPNOTSUPP : 0;
}

static int probe_peer_pidfd(void)
{
        int fds[2], pidfd = -1, r = 0;
        socklen_t len = sizeof(pidfd);

        if (socketpair(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0, fds) < 0)
                return -errno;
        if (getsockopt(fds[0], SOL_SOCKET, SO_PEERPIDFD, &pidfd, &len) < 0)
                r = -errno;
        else
                close(pidfd);
        close(fds[0]);
        close(fds[1]);
        return r;
}

static int probe_pidfd(void)
{
        int fd = (int)syscall(SYS_pidfd_open, getpid(), 0), r;

        if (fd < 0)
                return -errno;
        r = syscall(SYS_pidfd_send_signal, fd, 0, NULL, 0) < 0 ? -errno : 0;
        close(fd);
        return r;
}

static int probe_proc(void)
{
        return access("/proc/self/stat", F_OK) < 0 ? -errno : 0;
}

static void *do_nothing(void *arg)
{
        return arg;
}

static int probe_threads(void)
{
        struct thread *thread = NULL;
        int r = thread_start("probe", do_nothing, NULL, &thread);

        (void)thread_join(thread, USEC_NEVER);
        return r;
}

static int (*const probes[HOST_FEATURES])(void) = {
        [HOST_UNIX_PEERS] = probe_unix_peers, [HOST_TCP_PEERS] = sockdiag_check, [HOST_PEER_PIDFD] = probe_peer_pidfd,
        [HOST_PIDFD] = probe_pidfd,           [HOST_PROC] = probe_proc,          [HOST_THREADS] = probe_threads,
};

static enum { UNKNOWN, PRESENT, MISSING } results[HOST_FEATURES];

int host_recheck(enum host_feature feature)
{
        int error = results[feature] == PRESENT ? 0 : -probes[feature]();

        if (error == EMFILE || error == ENFILE || error == ENOMEM || error == ENOBUFS || error == EAGAIN)
                return 0;
        results[feature] = error ? MISSING : PRESENT;
        return error;
}

bool host_lacks(enum host_feature feature)
{
        if (results[feature] == UNKNOWN)
                (void)host_recheck(feature);
        return results[feature] == MISSING;
}

bool host_has(enum host_feature feature)
{
        return !host_lacks(feature) && results[feature] == PRESENT;
}

/*
 * Old releases of Docker and systemd refuse the calls that they do not know with EPERM, but glibc falls back to clone() only
 * after ENOSYS. If two filters refuse a call, the newer one sets the error. Ours permits nothing: the sandbox still judges clone().
 */
void host_prepare_threads(void)
{
        struct sock_filter code[] = {
                BPF_STMT(BPF_LD | BPF_W | BPF_ABS, offsetof(struct seccomp_data, nr)),
                BPF_JUMP(BPF_JMP | BPF_JEQ | BPF_K, SYS_clone3, 0, 1),
                BPF_STMT(BPF_RET | BPF_K, SECCOMP_RET_ERRNO | ENOSYS),
                BPF_STMT(BPF_RET | BPF_K, SECCOMP_RET_ALLOW),
        };
        const struct sock_fprog filter = {.len = array_len(code), .filter = code};

        if (syscall(SYS_clone3, NULL, 0) < 0 && errno == EPERM) /* The kernel itself returns EINVAL. */
                (void)prctl(PR_SET_SECCOMP, SECCOMP_MODE_FILTER, &filter, 0, 0);
}

/* closefrom() aborts if it has neither close_range(), which came with Linux 5.9, nor /proc. */
void host_close_from(int first_fd)
{
        if (host_has(HOST_PROC))
                closefrom(first_fd);
        else if (close_range((unsigned)first_fd, ~0U, 0) < 0)
                for (int fd = getdtablesize() - 1; fd >= first_fd; fd--)
                        close(fd);
}
