/* agent/ctl/exec/ctl_exec_ports.c: reserves the private ports of a process under -relay. */
#include "agent/ctl/exec/ctl_exec_relay.h"

#include <errno.h>
#include <unistd.h>

#include "common/mem.h"

/* Return: a socket, or -errno. */
static int reserve_port(struct exec_address a, in_port_t *ret_port)
{
        sa_family_t family = a.any.sa_family;
        socklen_t len = family == AF_INET6 ? sizeof(a.six) : sizeof(a.four);
        int fd = socket(family, SOCK_STREAM | SOCK_CLOEXEC, 0), on = 1, off = 0, err;

        if (fd < 0)
                return -errno;
        if ((family == AF_INET6 && setsockopt(fd, IPPROTO_IPV6, IPV6_V6ONLY, &off, sizeof(off)) < 0) ||
            bind(fd, &a.any, len) < 0 || getsockname(fd, &a.any, &len) < 0 ||
            setsockopt(fd, SOL_SOCKET, SO_REUSEADDR, &on, sizeof(on)) < 0) {
                err = -errno;
                close(fd);
                return err;
        }
        *ret_port = family == AF_INET6 ? a.six.sin6_port : a.four.sin_port;
        return fd;
}

/*
 * Each port stays bound without listening, so that the kernel gives it to nobody else, not even to an outgoing connection.
 * The program can still bind it, because servers set SO_REUSEADDR.
 */
int exec_ports_reserve(const struct exec_address *relays, size_t len, struct exec_ports *ret)
{
        static unsigned last_process;

        *ret = (struct exec_ports){.process = ++last_process};
        for (; ret->len < len; ret->len++) {
                struct sockaddr_in *at = &ret->addresses[ret->len];
                int fd;

                *at = (struct sockaddr_in){.sin_family = AF_INET, .sin_addr.s_addr = htonl(INADDR_LOOPBACK)};
                /* The program may bind every address, so prefer a port that is free on all of them. */
                fd = reserve_port((struct exec_address){.six.sin6_family = AF_INET6}, &at->sin_port);
                if (fd < 0)
                        fd = reserve_port((struct exec_address){.four.sin_family = AF_INET}, &at->sin_port);
                if (fd < 0)
                        fd = reserve_port((struct exec_address){.four = *at}, &at->sin_port);
                if (fd < 0) {
                        exec_ports_release(ret);
                        return fd;
                }
                ret->fds[ret->len] = fd;
                ret->entries[ret->len] = mem_printf("%s=%d", relays[ret->len].variable, ntohs(at->sin_port));
        }
        return 0;
}

void exec_ports_release(struct exec_ports *p)
{
        for (; p->len; p->len--) {
                close(p->fds[p->len - 1]);
                mem_free(p->entries[p->len - 1]);
        }
}
