/* agent/ctl/exec/ctl_exec_listen.c: listening sockets that outlive the program, passed as sd_listen_fds(3) describes. */
#include "agent/ctl/exec/ctl_exec.h"

#include <arpa/inet.h>
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "agent/ctl/ctl.h"
#include "common/mem.h"
#include "common/parse.h"

/* Host names are not accepted, because the static program has no resolver. */
bool exec_address_read(const char *text, struct exec_address *ret)
{
        const char *colon = strrchr(text, ':');
        cleanup_free char *host = NULL;
        uint64_t port;

        if (!colon || parse_u64(colon + 1, strlen(colon + 1), UINT16_MAX, &port) < 0 || port == 0)
                return false;
        ret->text = text;
        if (*text == '[' && colon[-1] == ']') {
                host = mem_strndup(text + 1, (size_t)(colon - text - 2));
                ret->six = (struct sockaddr_in6){.sin6_family = AF_INET6, .sin6_port = htons((uint16_t)port)};
                return inet_pton(AF_INET6, host, &ret->six.sin6_addr) == 1;
        }
        host = mem_strndup(text, (size_t)(colon - text));
        ret->four = (struct sockaddr_in){.sin_family = AF_INET, .sin_port = htons((uint16_t)port)};
        return inet_pton(AF_INET, host, &ret->four.sin_addr) == 1;
}

static uint64_t number_in(const char *variable)
{
        const char *text = getenv(variable);
        uint64_t number;

        return text && parse_u64(text, strlen(text), INT_MAX, &number) == 0 ? number : 0;
}

static const char *option_name(const struct exec_options *o)
{
        return o->relays ? "-relay" : "-listen";
}

static bool has_ipv4_port(const struct exec_options *o, in_port_t port)
{
        for (size_t i = 0; i < o->addresses_len; i++) {
                if (o->addresses[i].any.sa_family == AF_INET && o->addresses[i].four.sin_port == port)
                        return true;
        }
        return false;
}

/* [::] also accepts IPv4, whatever the system's default is, unless that would collide with another -listen. */
static int set_ipv6_only(const struct exec_options *o, const struct exec_address *a, int fd)
{
        int is_only = has_ipv4_port(o, a->six.sin6_port);

        return setsockopt(fd, IPPROTO_IPV6, IPV6_V6ONLY, &is_only, sizeof(is_only));
}

/* Return: a descriptor above those that the program gets, so that no dup2() overwrites another socket; -errno. */
static int bind_address(const struct exec_options *o, const struct exec_address *a)
{
        int fd = socket(a->any.sa_family, SOCK_STREAM | SOCK_CLOEXEC | (o->relays ? SOCK_NONBLOCK : 0), 0);
        int on = 1, result;
        int lowest = EXEC_FIRST_SOCKET + (int)o->addresses_len;

        if (fd < 0)
                return -errno;
        if (setsockopt(fd, SOL_SOCKET, SO_REUSEADDR, &on, sizeof(on)) < 0 ||
            (a->any.sa_family == AF_INET6 && set_ipv6_only(o, a, fd) < 0) ||
            bind(fd, &a->any, a->any.sa_family == AF_INET ? sizeof(a->four) : sizeof(a->six)) < 0 ||
            (result = fcntl(fd, F_DUPFD_CLOEXEC, lowest)) < 0)
                result = -errno;
        close(fd);
        return result;
}

static bool is_same_address(const struct exec_address *a, const struct exec_address *b)
{
        if (a->any.sa_family != b->any.sa_family)
                return false;
        if (a->any.sa_family == AF_INET)
                return a->four.sin_port == b->four.sin_port && a->four.sin_addr.s_addr == b->four.sin_addr.s_addr;
        return a->six.sin6_port == b->six.sin6_port && IN6_ARE_ADDR_EQUAL(&a->six.sin6_addr, &b->six.sin6_addr);
}

/* Return: the inherited socket that listens on that address, or -1. */
static int find_inherited(const struct exec_address *a, size_t inherited)
{
        for (int fd = EXEC_FIRST_SOCKET; (size_t)(fd - EXEC_FIRST_SOCKET) < inherited; fd++) {
                struct exec_address bound = {0};
                socklen_t len = sizeof(bound.six), flag_len = sizeof(int);
                int is_listening = 0;

                if (getsockopt(fd, SOL_SOCKET, SO_ACCEPTCONN, &is_listening, &flag_len) == 0 && is_listening &&
                    getsockname(fd, &bound.any, &len) == 0 && is_same_address(a, &bound))
                        return fd;
        }
        return -1;
}

/* Only the relay may accept from it, so the program gets neither the socket nor the variables that describe it. Return: fd, -errno. */
static int adopt(int fd)
{
        if (fcntl(fd, F_SETFD, FD_CLOEXEC) < 0 || fcntl(fd, F_SETFL, O_NONBLOCK) < 0)
                return -errno;
        unsetenv("LISTEN_PID");
        unsetenv("LISTEN_PIDFDID");
        unsetenv("LISTEN_FDS");
        unsetenv("LISTEN_FDNAMES");
        return fd;
}

int exec_sockets_open(const struct exec_options *o, struct exec_sockets *s)
{
        size_t inherited = number_in("LISTEN_PID") == (uint64_t)getpid() ? (size_t)number_in("LISTEN_FDS") : 0;

        if (inherited && o->addresses_len && !o->relays)
                return ctl_fail("-listen cannot be combined with socket activation; add the address to the socket "
                                "unit, and use -pass-sockets instead");
        if (!inherited && o->passes_sockets)
                return ctl_fail("-pass-sockets: no socket was inherited; add Requires=NAME.socket to the service, and "
                                "make any wrapper script exec leasekeeper");
        /* This needs the option, because a program that is given sockets may no longer use its configured addresses. */
        s->inherited = o->passes_sockets ? inherited : 0;
        for (; s->len < o->addresses_len; s->len++) {
                const struct exec_address *a = &o->addresses[s->len];
                int unit_fd = find_inherited(a, inherited);
                int fd = unit_fd < 0 ? bind_address(o, a) : adopt(unit_fd);

                if (fd == -EADDRINUSE && inherited)
                        return ctl_fail("-relay %s: %s; to use the socket unit's socket, give it ListenStream=%s",
                                        a->text, strerror(-fd), a->text);
                if (fd < 0)
                        return ctl_fail("%s %s: %s", option_name(o), a->text, strerror(-fd));
                s->has_unit = s->has_unit || unit_fd >= 0;
                s->fds = mem_resize(s->fds, s->len + 1, sizeof(*s->fds));
                s->fds[s->len] = fd;
        }
        return CTL_DONE;
}

/* This also undoes a program's shorter backlog or shutdown(), which apply to every copy of the socket. */
int exec_sockets_listen(const struct exec_options *o, const struct exec_sockets *s)
{
        for (size_t i = 0; i < s->len; i++) {
                if (listen(s->fds[i], INT_MAX) < 0)
                        return ctl_fail("%s %s: %s", option_name(o), o->addresses[i].text, strerror(errno));
        }
        return CTL_DONE;
}

void exec_sockets_close(struct exec_sockets *s)
{
        while (s->len)
                close(s->fds[--s->len]);
        s->fds = mem_free(s->fds);
}
