/* common/sys/unixsock.c: UNIX sockets: nobody can connect before mode and group are set; the kernel says who the peer is. */
#include "common/sys/unixsock.h"

#include <errno.h>
#include <fcntl.h>
#include <libgen.h>
#include <limits.h>
#include <stdio.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/un.h>
#include <unistd.h>

#include "common/mem.h"
#include "common/sys/host.h"
#include "common/sys/pidfd.h"

#ifndef SO_PEERGROUPS
#define SO_PEERGROUPS 59
#endif

static int make_address(const char *path, struct sockaddr_un *ret_addr)
{
        size_t len = strlen(path);

        if (len == 0)
                return -EINVAL;
        if (len >= sizeof(ret_addr->sun_path))
                return -ENAMETOOLONG;
        *ret_addr = (struct sockaddr_un){.sun_family = AF_UNIX};
        memcpy(ret_addr->sun_path, path, len + 1);
        return 0;
}

/* Return: a descriptor, -errno. */
static int make_socket(void)
{
        int fd = socket(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);

        return fd < 0 ? -errno : fd;
}

/* In a folder where anybody may rename, the path that clients open is not ours to promise. */
static int check_folder(const char *path)
{
        char copy[PATH_MAX];
        struct stat st;

        (void)snprintf(copy, sizeof(copy), "%s", path);
        if (stat(dirname(copy), &st) < 0)
                return -errno;
        return (st.st_mode & S_IWOTH) && !(st.st_mode & S_ISVTX) ? -EPERM : 0;
}

/* Neither follows a symlink that somebody put in the socket's place. */
static int set_owner_and_mode(const char *path, mode_t mode, gid_t gid)
{
        if (gid != (gid_t)-1 && fchownat(AT_FDCWD, path, (uid_t)-1, gid, AT_SYMLINK_NOFOLLOW) < 0)
                return -errno;
        if (fchmodat(AT_FDCWD, path, mode, AT_SYMLINK_NOFOLLOW) == 0)
                return 0;
        if (errno != EOPNOTSUPP) /* the C library needs /proc for it; without, the folder's rights must do */
                return -errno;
        return chmod(path, mode) < 0 ? -errno : 0;
}

/* Return: 0 where the path is free now, -errno. */
static int remove_dead_socket(const char *path)
{
        struct stat st;
        int fd, r;

        if (lstat(path, &st) < 0)
                return errno == ENOENT ? 0 : -errno;
        if (!S_ISSOCK(st.st_mode))
                return -EEXIST;
        r = unixsock_connect(path, &fd);
        if (r == -EACCES && st.st_uid == geteuid() && set_owner_and_mode(path, st.st_mode | S_IWUSR, (gid_t)-1) == 0) {
                /* A process that was killed between bind() and chmod() leaves mode 0, which refuses its owner too. */
                r = unixsock_connect(path, &fd);
                (void)set_owner_and_mode(path, st.st_mode, (gid_t)-1);
        }
        if (r == 0) {
                close(fd);
                return -EADDRINUSE;
        }
        if (r == -EAGAIN || r == -EPROTOTYPE) /* its queue is full, or it is a datagram socket: alive */
                return -EADDRINUSE;
        if (r != -ECONNREFUSED && r != -ENOENT)
                return r;
        return unlink(path) < 0 && errno != ENOENT ? -errno : 0;
}

int unixsock_listen(const char *path, mode_t mode, gid_t gid, int backlog, int *ret_fd)
{
        struct sockaddr_un addr;
        int fd, r;

        if ((r = make_address(path, &addr)) < 0 || (r = check_folder(path)) < 0 || (r = remove_dead_socket(path)) < 0)
                return r;
        fd = make_socket();
        if (fd < 0)
                return fd;
        /* bind(2) takes the mode from the socket's own inode: no moment with the umask's rights, and no umask(2), which threads share. */
        if (fchmod(fd, 0) < 0 || bind(fd, (const struct sockaddr *)&addr, sizeof(addr)) < 0) {
                r = -errno;
                close(fd);
                return r;
        }
        /* Until listen(2) every connect is refused: owner and mode stand before anyone gets in. */
        r = set_owner_and_mode(path, mode, gid);
        if (r == 0 && listen(fd, backlog) < 0)
                r = -errno;
        if (r < 0) {
                unlink(path);
                close(fd);
                return r;
        }
        *ret_fd = fd;
        return 0;
}

int unixsock_connect(const char *path, int *ret_fd)
{
        struct sockaddr_un addr;
        int fd, r;

        if ((r = make_address(path, &addr)) < 0)
                return r;
        fd = make_socket();
        if (fd < 0)
                return fd;
        if (connect(fd, (const struct sockaddr *)&addr, sizeof(addr)) < 0) {
                r = -errno;
                close(fd);
                return r;
        }
        *ret_fd = fd;
        return 0;
}

static int read_groups(int fd, struct peer *p)
{
        gid_t few[32];
        socklen_t len = sizeof(few);

        if (getsockopt(fd, SOL_SOCKET, SO_PEERGROUPS, few, &len) == 0) {
                p->groups_len = len / sizeof(gid_t);
                p->groups = mem_array(p->groups_len ? p->groups_len : 1, sizeof(gid_t));
                memcpy(p->groups, few, p->groups_len * sizeof(gid_t));
                return 0;
        }
        if (errno == ENODATA ||
            errno == ENOPROTOOPT) /* no supplementary groups are known: the first one counts alone */
                return 0;
        if (errno != ERANGE)
                return -errno;
        p->groups = mem_array(len / sizeof(gid_t) + 1, sizeof(gid_t)); /* len says now how much there is */
        if (getsockopt(fd, SOL_SOCKET, SO_PEERGROUPS, p->groups, &len) < 0)
                return -errno;
        p->groups_len = len / sizeof(gid_t);
        return 0;
}

int unixsock_peer(int fd, struct peer *ret_peer)
{
        struct peer p = {.pidfd = -1};
        struct ucred cred;
        socklen_t len = sizeof(cred);
        int pidfd, r;

        if (getsockopt(fd, SOL_SOCKET, SO_PEERCRED, &cred, &len) < 0)
                return -errno;
        if (cred.pid == getpid() && !host_has(HOST_UNIX_PEERS)) {
                *ret_peer = PEER_UNIDENTIFIED;
                return 0;
        }
        p.uid = cred.uid;
        p.gid = cred.gid;
        p.pid = cred.pid;
        r = read_groups(fd, &p);
        if (r < 0)
                goto fail;
        len = sizeof(pidfd);
        if (getsockopt(fd, SOL_SOCKET, SO_PEERPIDFD, &pidfd, &len) == 0) {
                p.pidfd = pidfd; /* the kernel makes it close-on-exec */
        } else if (errno == ENOPROTOOPT) {
                p.pidfd = p.pid > 0 ? pidfd_new(p.pid) : -1;
        } else if (errno != ENODATA) {
                r = -errno;
                goto fail;
        }
        *ret_peer = p;
        return 0;
fail:
        peer_done(&p);
        return r;
}

bool peer_in_group(const struct peer *p, gid_t gid)
{
        if (p->uid_alone)
                return false;
        if (p->gid == gid)
                return true;
        for (size_t i = 0; i < p->groups_len; i++)
                if (p->groups[i] == gid)
                        return true;
        return false;
}

bool unixsock_has_peerpidfd(void)
{
        return host_has(HOST_PEER_PIDFD);
}

void peer_done(struct peer *p)
{
        if (p->pidfd >= 0)
                close(p->pidfd);
        p->pidfd = -1;
        p->groups = mem_free(p->groups);
        p->groups_len = 0;
}
