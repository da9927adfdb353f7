/* tests/lib/fakes/own_peer.c: for LD_PRELOAD. SO_PEERCRED describes the asking process, as in older releases of gVisor. */
#include <sys/socket.h>
#include <sys/syscall.h>
#include <unistd.h>

int getsockopt(int fd, int level, int optname, void *optval, socklen_t *optlen)
{
        int r = (int)syscall(SYS_getsockopt, fd, level, optname, optval, optlen);

        if (r == 0 && level == SOL_SOCKET && optname == SO_PEERCRED)
                *(struct ucred *)optval = (struct ucred){.pid = getpid(), .uid = geteuid(), .gid = getegid()};
        return r;
}
