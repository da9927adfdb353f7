/* common/http/server/http_server.c: the server: listeners, accepting, draining, and the work left for a turn's end. */
#include "common/http/server/http_server.h"

#include <arpa/inet.h>
#include <errno.h>
#include <fcntl.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#include "common/clock.h"
#include "common/http/server/http_conn.h"
#include "common/http/server/http_opening.h"
#include "common/http/server/http_share.h"
#include "common/http/server/http_state.h"
#include "common/log.h"
#include "common/loop/loop.h"
#include "common/mem.h"
#include "common/sys/host.h"
#include "common/sys/sockdiag.h"
#include "common/sys/unixsock.h"

#define ACCEPT_MAX           32 /* in one wake-up: connections that are there get their turn too */
#define LAST_ACCEPTS         64 /* times that, before a listener is closed: a flood must not hold it open */
#define ACCEPT_AGAIN_USEC    (100 * USEC_PER_MSEC) /* after a lack of descriptors or memory */
#define LAST_CALL_USEC       USEC_PER_SEC          /* while draining: how long new connections are still taken */
#define ROOMY_CONNS          16
#define SMALL_RECEIVE_BUFFER 8192
#define SMALL_SEND_BUFFER    4096 /* The kernel doubles both. */

struct http_listener {
        struct http_server *server;
        int fd;
        int (*look_up)(int fd, struct peer *ret_peer); /* who connects; NULL: anybody */
        const void *data;                              /* for http_conn_data() */
        bool on_loopback, is_unprivileged;
        const struct http_tls *tls; /* NULL: plain */
        struct loop_watch *watch;
        TAILQ_ENTRY(http_listener) link;
};

static void stop_listening(struct http_server *s);

/* --- at the end of a turn --- */

static void go_on_with_ready(struct http_server *s)
{
        const struct http_conn *last = TAILQ_LAST(&s->ready, conn_list);

        for (struct http_conn *c = TAILQ_FIRST(&s->ready), *next; c; c = next) {
                next = c == last ? NULL : TAILQ_NEXT(c, ready_link); /* one that comes back waits for the next turn */
                TAILQ_REMOVE(&s->ready, c, ready_link);
                c->is_ready = false;
                conn_advance(c);
        }
}

static void free_all(struct conn_list *list)
{
        struct http_conn *c;

        while ((c = TAILQ_FIRST(list)))
                conn_free(c);
}

static bool is_empty(const struct http_server *s)
{
        return s->conns == 0 && TAILQ_EMPTY(&s->lingering) && TAILQ_EMPTY(&s->doomed);
}

static void run_later(void *arg)
{
        struct http_server *s = arg;
        void (*drained)(void *) = s->drained;
        struct http_conn *c;

        s->later = false;
        while ((c = opening_next(s)))
                conn_go_on(c);
        go_on_with_ready(s);
        free_all(&s->doomed);
        if (!drained || !is_empty(s))
                return;
        stop_listening(s);
        if (!is_empty(s)) /* there was a connection in the queue */
                return;
        s->drained = NULL;
        drained(s->drained_arg); /* may free the server: nothing of it is touched any more */
}

/* --- accepting --- */

static void pause_accepting(struct http_server *s, int error)
{
        struct http_listener *l;

        if (state_may_say(&s->failed_said_usec))
                log_warn("http: no connection can be accepted: %s; trying again every 100 ms", strerror(error));
        TAILQ_FOREACH (l, &s->listeners, link)
                loop_watch_set(l->watch, 0);
        loop_timer_in(s->accept_again, ACCEPT_AGAIN_USEC);
}

static void on_accept_again(void *arg)
{
        struct http_server *s = arg;
        struct http_listener *l;

        TAILQ_FOREACH (l, &s->listeners, link)
                loop_watch_set(l->watch, LOOP_READ);
}

static int look_up_peer(const struct http_listener *l, int fd, struct peer **ret_peer)
{
        struct peer *p = mem_new(sizeof(*p));
        int r = l->look_up(fd, p);

        if (r == 0) {
                p->is_unprivileged = l->is_unprivileged;
                *ret_peer = p;
                return 0;
        }
        log_debug("http: connection refused: its peer cannot be identified: %s", strerror(-r));
        mem_free(p);
        return r;
}

/* Kept from the beginning: of a connection that was reset the kernel tells no address any more. */
static void note_address(struct http_conn *c, const struct sockaddr_storage *from)
{
        const struct sockaddr_in6 *six = (const struct sockaddr_in6 *)from;
        const struct sockaddr_in *four = (const struct sockaddr_in *)from;

        if (from->ss_family == AF_INET)
                (void)inet_ntop(AF_INET, &four->sin_addr, c->address, sizeof(c->address));
        else if (from->ss_family == AF_INET6 && IN6_IS_ADDR_V4MAPPED(&six->sin6_addr))
                (void)inet_ntop(AF_INET, &six->sin6_addr.s6_addr[12], c->address, sizeof(c->address));
        else if (from->ss_family == AF_INET6)
                (void)inet_ntop(AF_INET6, &six->sin6_addr, c->address, sizeof(c->address));
}

/* Socket buffers count against the process's cgroup, and by default each connection can fill hundreds of KiB. */
static void limit_send_buffer(struct http_conn *c, const struct sockaddr_storage *from)
{
        if (!c->server->limits.budget || c->server->conns <= ROOMY_CONNS)
                return;
        (void)setsockopt(c->io.transport.fd, SOL_SOCKET, SO_SNDBUF, &(int){SMALL_SEND_BUFFER}, sizeof(int));
        /* TCP fills a packet of 64 KiB whatever the limit. Several must fit, or each would wait for a delayed ACK. */
        if (from->ss_family != AF_UNIX)
                c->io.transport.piece_max = SMALL_SEND_BUFFER / 2;
}

static bool is_shortage(int error)
{
        return error == EMFILE || error == ENFILE || error == ENOBUFS || error == ENOMEM;
}

/* Return: 0; -errno of a shortage: this connection is closed, and the next ones have to wait. */
static int accept_one(struct http_listener *l, int fd, const struct sockaddr_storage *from)
{
        struct http_server *s = l->server;
        struct peer *peer = NULL;
        struct http_conn *c;
        enum http_rank rank = HTTP_RANK_STRANGER;
        enum share_place place;
        int status = 0, r;

        r = l->look_up ? look_up_peer(l, fd, &peer) : 0;
        if (r < 0) {
                close(fd);
                return is_shortage(-r) ? r : 0;
        }
        if (peer && s->handler.rank)
                rank = s->handler.rank(peer, s->arg);
        place = share_find(s, peer, rank);
        if (l->tls && (place == SHARE_NONE || !l->tls->is_ready(l->tls->arg))) {
                close(fd); /* a refusal over TLS would cost a handshake */
                return 0;
        }
        c = conn_new(s, fd, l->tls, peer, rank, place == SHARE_KEPT);
        note_address(c, from);
        limit_send_buffer(c, from);
        c->on_loopback = l->on_loopback;
        c->data = l->data;
        if (place != SHARE_NONE && s->handler.on_accept)
                status = s->handler.on_accept(c, s->arg);
        if (place != SHARE_NONE && status == 0) {
                conn_start(c);
                if (s->draining)
                        conn_drain(c);
                return 0;
        }
        conn_turn_away(c, status ? status : 503);
        return 0;
}

/* Return: may there be more in the queue? */
static bool accept_some(struct http_listener *l)
{
        for (unsigned i = 0; i < ACCEPT_MAX; i++) {
                struct sockaddr_storage from = {.ss_family = AF_UNSPEC};
                socklen_t from_len = sizeof(from);
                int conn_fd = accept4(l->fd, (struct sockaddr *)&from, &from_len, SOCK_NONBLOCK | SOCK_CLOEXEC);
                int error = conn_fd < 0 ? errno : -accept_one(l, conn_fd, &from);

                if (is_shortage(error))
                        pause_accepting(l->server, error);
                if (error && error != ECONNABORTED && error != EINTR && error != EPROTO && error != EPERM)
                        return false;
        }
        return true;
}

static void on_listener(int fd, unsigned what, void *arg)
{
        (void)fd;
        (void)what;
        (void)accept_some(arg);
}

/* Bound to an address that nobody from outside can call? */
static bool is_loopback(int fd)
{
        struct sockaddr_storage at = {.ss_family = AF_UNSPEC};
        const struct sockaddr_in6 *six = (const struct sockaddr_in6 *)&at;
        const struct sockaddr_in *four = (const struct sockaddr_in *)&at;
        socklen_t len = sizeof(at);

        if (getsockname(fd, (struct sockaddr *)&at, &len) < 0)
                return false;
        if (at.ss_family == AF_INET)
                return ntohl(four->sin_addr.s_addr) >> 24 == 127;
        return at.ss_family == AF_INET6 && IN6_IS_ADDR_LOOPBACK(&six->sin6_addr);
}

static struct http_listener *add_listener(struct http_server *s, int fd, const struct http_tls *tls)
{
        struct http_listener *l = mem_new(sizeof(*l));
        int flags = fcntl(fd, F_GETFL), on = 1;

        if (flags < 0 || fcntl(fd, F_SETFL, flags | O_NONBLOCK) < 0)
                log_warn("http: a listener cannot be made non-blocking: %s", strerror(errno));
        (void)setsockopt(fd, IPPROTO_TCP, TCP_NODELAY, &on, sizeof(on)); /* what it accepts inherits it */
        if (s->limits
                    .budget) /* A body that waits must stay with its sender. A TCP window cannot shrink after accept(). */
                (void)setsockopt(fd, SOL_SOCKET, SO_RCVBUF, &(int){SMALL_RECEIVE_BUFFER}, sizeof(int));
        l->server = s;
        l->fd = fd;
        l->on_loopback = is_loopback(fd);
        l->tls = tls;
        l->watch = loop_watch_new(s->loop, fd, LOOP_READ, on_listener, l);
        TAILQ_INSERT_TAIL(&s->listeners, l, link);
        return l;
}

static void remove_listeners(struct http_server *s)
{
        struct http_listener *l;

        while ((l = TAILQ_FIRST(&s->listeners))) {
                TAILQ_REMOVE(&s->listeners, l, link);
                loop_watch_free(l->watch);
                close(l->fd);
                mem_free(l);
        }
        loop_timer_cancel(s->accept_again);
        loop_timer_cancel(s->last_call);
}

/* Connections in the queue are still accepted: the kernel has told their clients so. The queue of a socket that was handed over stays. */
static void stop_listening(struct http_server *s)
{
        struct http_listener *l;

        TAILQ_FOREACH (l, &s->listeners, link) {
                unsigned rounds = 0;

                while (rounds++ < LAST_ACCEPTS && accept_some(l))
                        continue;
        }
        remove_listeners(s);
}

static void on_last_call(void *arg)
{
        stop_listening(arg);
}

/* --- what the header offers --- */

struct http_server *http_server_new(struct loop *loop, const struct http_limits *limits,
                                    const struct http_handler *handler, void *arg)
{
        struct http_server *s = mem_new(sizeof(*s));

        s->loop = loop;
        s->limits = *limits;
        if (s->limits.head_max > HTTP_HEAD_MAX)
                s->limits.head_max = HTTP_HEAD_MAX;
        s->handler = *handler;
        s->arg = arg;
        TAILQ_INIT(&s->listeners);
        TAILQ_INIT(&s->idle);
        TAILQ_INIT(&s->receiving);
        TAILQ_INIT(&s->busy);
        TAILQ_INIT(&s->lingering);
        TAILQ_INIT(&s->doomed);
        TAILQ_INIT(&s->ready);
        TAILQ_INIT(&s->waiting);
        TAILQ_INIT(&s->shaking);
        s->on_later = run_later;
        s->accept_again = loop_timer_new(loop, on_accept_again, s);
        s->last_call = loop_timer_new(loop, on_last_call, s);
        return s;
}

struct http_server *http_server_free(struct http_server *s)
{
        if (!s)
                return NULL;
        remove_listeners(s);
        s->later = true; /* nothing is deferred any more */
        free_all(&s->idle);
        free_all(&s->receiving);
        free_all(&s->busy);
        free_all(&s->lingering);
        free_all(&s->doomed); /* last: a callback of the others may have doomed some */
        loop_defer_cancel(s->loop, run_later, s);
        loop_timer_free(s->accept_again);
        loop_timer_free(s->last_call);
        loop_timer_free(s->look);
        loop_timer_free(s->turn);
        return mem_free(s);
}

void http_server_add_listener(struct http_server *s, int fd, bool is_unix)
{
        add_listener(s, fd, NULL)->look_up = is_unix ? unixsock_peer : NULL;
}

/* If the host does identify callers, a failed lookup means that this caller is gone, and its connection is refused. */
static int look_up_local(int fd, struct peer *ret_peer)
{
        int r = sockdiag_peer(fd, ret_peer);

        if (r == 0 || !host_lacks(HOST_TCP_PEERS))
                return r;
        *ret_peer = PEER_UNIDENTIFIED;
        return 0;
}

void http_server_add_local_listener(struct http_server *s, int fd, const void *data)
{
        struct http_listener *l = add_listener(s, fd, NULL);

        l->look_up = look_up_local;
        l->data = data;
}

void http_server_add_unix_listener(struct http_server *s, int fd, const void *data, bool is_unprivileged)
{
        struct http_listener *l = add_listener(s, fd, NULL);

        l->look_up = unixsock_peer;
        l->data = data;
        l->is_unprivileged = is_unprivileged;
}

void http_server_add_tcp_listener(struct http_server *s, int fd, const void *data)
{
        add_listener(s, fd, NULL)->data = data;
}

void http_server_add_tls_listener(struct http_server *s, int fd, const struct http_tls *tls)
{
        add_listener(s, fd, tls);
}

static struct http_conn **all_conns(struct http_server *s, size_t *ret_len)
{
        const struct conn_list *lists[] = {&s->idle, &s->receiving, &s->busy};
        struct http_conn **all = mem_array(s->conns + 1, sizeof(*all)), *c;
        size_t len = 0;

        for (size_t i = 0; i < array_len(lists); i++)
                TAILQ_FOREACH (c, lists[i], link)
                        all[len++] = c;
        *ret_len = len;
        return all;
}

void http_server_drain(struct http_server *s, void (*done)(void *arg), void *arg)
{
        cleanup_free struct http_conn **all = NULL;
        size_t len;

        s->draining = true;
        s->drained = done;
        s->drained_arg = arg;
        all = all_conns(s, &len);
        for (size_t i = 0; i < len; i++)
                conn_drain(all[i]);
        loop_timer_in(s->last_call, LAST_CALL_USEC);
        state_run_later(s);
}

unsigned http_server_conns(const struct http_server *s)
{
        return s->conns;
}
