/*
 * agent/ctl/exec/ctl_exec_relay.c: -relay: copies bytes between the public ports and the loopback ports of one process.
 *
 * A shared listening socket would need no relay, but it cannot keep clients away from a new process that does not work.
 */
#include "agent/ctl/exec/ctl_exec_relay.h"

#include <errno.h>
#include <netinet/tcp.h>
#include <string.h>
#include <sys/epoll.h>
#include <sys/queue.h>
#include <sys/resource.h>
#include <unistd.h>

#include "agent/ctl/ctl.h"
#include "common/clock.h"
#include "common/mem.h"

#define OWN_FDS     64 /* The relay leaves these for the agent's socket, the probe and the ports. */
#define CHUNK       ((size_t)64 << 10)
#define TURNS       16 /* Chunks of one connection, or accepts of one port, before the others get their turn. */
#define LINGER_USEC (30 * USEC_PER_SEC) /* How long a client may stay after the program has closed its end. */
#define SWEEP_USEC  USEC_PER_SEC
#define WARN_USEC   (60 * USEC_PER_SEC)
/* The idle timeout of a connection that has no process. It outlasts those of common proxies. */
#define DETACHED_USEC (120 * USEC_PER_SEC)
/* If the program's listen queue is full, the kernel would try again only after a second. */
#define REDIAL_USEC (10 * USEC_PER_MSEC)
/*
 * While the relay winds down, new connections wait for the next run, so both limits are short. A connection that is in use
 * sends its next request within the first one, and the response tells the client to disconnect.
 */
#define WIND_DOWN_IDLE_USEC (500 * USEC_PER_MSEC)
#define WIND_DOWN_USEC      (2 * USEC_PER_SEC)
#define CLOSE_FIELD         "Connection: close\r\n"

enum { CLIENT = EXEC_CLIENT, PROGRAM = EXEC_PROGRAM };

/* The part of one chunk that the destination has not taken yet. */
struct rest {
        size_t len;
        char bytes[];
};

/* One descriptor of the epoll set. Knowing its events saves the reads that would find nothing. */
struct side {
        struct link *link; /* NULL: it is a listening socket, or belongs to the supervisor. */
        struct rest *rest;
        uint32_t events; /* All that epoll has reported. */
        bool is_readable;
};

struct link {
        LIST_ENTRY(link) entry;
        TAILQ_ENTRY(link) in_line;
        enum {
                LINK_DETACHED, /* It is idle and has no process. */
                LINK_WAITING,  /* It is in its port's line. Only the first one is being connected. */
                LINK_RELAYING,
        } state;
        int fds[2];
        struct side sides[2];
        bool has_ended[2];    /* Nothing more is read from that side. */
        bool has_client_left; /* It has closed its end, so the program need not respond. */
        bool is_due;          /* It has an event in this run. */
        struct exec_dialog dialog;
        size_t port; /* the index of its -relay */
        unsigned process;
        uint64_t close_usec;
};

struct exec_relay {
        const struct exec_sockets *sockets;
        int epoll_fd;
        struct side listeners[EXEC_RELAYS_MAX], supervisor;
        LIST_HEAD(, link) links;
        size_t len, max_len;
        TAILQ_HEAD(, link) lines[EXEC_RELAYS_MAX];
        uint64_t redial_usec[EXEC_RELAYS_MAX];
        const struct exec_ports *target; /* NULL: new connections wait in the kernel's queue. */
        bool is_holding;                 /* They also wait although there is a target. */
        bool has_seen_error;             /* The target has responded with 5xx, or dropped a request. */
        bool is_out_of_sockets;
        uint64_t run_usec, sweep_usec, warn_usec;
        uint64_t wind_down_usec; /* when that began; 0: it has not */
        struct rlimit inherited_limit;
};

/* --- one connection --- */

static void forget(const struct exec_relay *r, struct link *l, int side)
{
        if (l->fds[side] < 0)
                return;
        (void)epoll_ctl(r->epoll_fd, EPOLL_CTL_DEL, l->fds[side], NULL); /* A starting child may still share it. */
        close(l->fds[side]);
        l->fds[side] = -1;
        mem_free(l->sides[side].rest);
        l->sides[side] = (struct side){0};
}

/* After a failure, a reset tells the other side that it may not have received everything. */
static void link_free(struct exec_relay *r, struct link *l, bool has_failed)
{
        const struct linger reset = {.l_onoff = 1};

        for (int side = CLIENT; side <= PROGRAM; side++) {
                if (has_failed && l->fds[side] >= 0)
                        (void)setsockopt(l->fds[side], SOL_SOCKET, SO_LINGER, &reset, sizeof(reset));
                forget(r, l, side);
        }
        if (l->state == LINK_WAITING)
                TAILQ_REMOVE(&r->lines[l->port], l, in_line);
        LIST_REMOVE(l, entry);
        r->len--;
        mem_free(l);
}

static int watch(const struct exec_relay *r, struct link *l, int side, int operation)
{
        struct epoll_event e = {.events = EPOLLIN | EPOLLOUT | EPOLLRDHUP | EPOLLPRI | EPOLLET,
                                .data.ptr = &l->sides[side]};

        l->sides[side].link = l;
        l->sides[side].is_readable = true;
        return epoll_ctl(r->epoll_fd, operation, l->fds[side], &e);
}

/* Programs trust 127.0.0.1, so connect from the address that the client has called. The only IPv6 address is ::1. */
static int bind_source(const struct link *l)
{
        struct exec_address called = {0};
        socklen_t len = sizeof(called.six);
        int on = 1;

        if (getsockname(l->fds[CLIENT], &called.any, &len) < 0)
                return -1;
        if (called.any.sa_family != AF_INET || called.four.sin_addr.s_addr == htonl(INADDR_LOOPBACK))
                return 0;
        called.four.sin_port = 0;
        (void)setsockopt(l->fds[PROGRAM], IPPROTO_IP, IP_BIND_ADDRESS_NO_PORT, &on, sizeof(on));
        return bind(l->fds[PROGRAM], &called.any, sizeof(called.four));
}

/* Return: 0, -errno. */
static int dial(const struct exec_relay *r, struct link *l)
{
        const struct sockaddr_in *to = &r->target->addresses[l->port];
        int on = 1;

        forget(r, l, PROGRAM);
        l->process = r->target->process;
        l->fds[PROGRAM] = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0);
        if (l->fds[PROGRAM] < 0 || setsockopt(l->fds[PROGRAM], IPPROTO_TCP, TCP_NODELAY, &on, sizeof(on)) < 0 ||
            bind_source(l) < 0)
                return -errno;
        if (connect(l->fds[PROGRAM], (const struct sockaddr *)to, sizeof(*to)) < 0 && errno != EINPROGRESS)
                return errno == EADDRNOTAVAIL ? -ENOBUFS : -errno; /* The source ports have run out. */
        return watch(r, l, PROGRAM, EPOLL_CTL_ADD) < 0 ? -errno : 0;
}

static bool is_shortage(int err)
{
        return err == -EMFILE || err == -ENFILE || err == -ENOMEM || err == -ENOBUFS || err == -ENOSPC;
}

static void warn_of_shortage(struct exec_relay *r, int err)
{
        uint64_t now = clock_boottime_usec();

        if (now < r->warn_usec)
                return;
        r->warn_usec = now + WARN_USEC;
        ctl_note("-relay has %zu connections, and further ones must wait: %s", r->len, strerror(-err));
}

/* A refusal counts too. The first read reports it. */
static bool is_answered(const struct link *l)
{
        struct pollfd p = {.fd = l->fds[PROGRAM], .events = POLLOUT};

        return poll(&p, 1, 0) == 1;
}

static bool is_served(const struct exec_relay *r, size_t port)
{
        return r->target && !r->is_holding && !r->target->is_pending[port];
}

static bool leads_to_target(const struct exec_relay *r, const struct link *l)
{
        return r->target && r->target->process == l->process;
}

static void get_in_line(struct exec_relay *r, struct link *l)
{
        l->state = LINK_WAITING;
        l->close_usec = USEC_NEVER;
        TAILQ_INSERT_TAIL(&r->lines[l->port], l, in_line);
}

/* An idle connection leaves a process that is being replaced. Before the first byte, the client may be waiting for a greeting. */
static void detach_if_due(struct exec_relay *r, struct link *l)
{
        if ((leads_to_target(r, l) && !r->is_holding) || l->has_ended[CLIENT] || l->has_ended[PROGRAM] ||
            !exec_dialog_is_idle(&l->dialog))
                return;
        forget(r, l, PROGRAM);
        l->state = LINK_DETACHED;
        l->close_usec = clock_boottime_usec() + DETACHED_USEC;
        if (!l->dialog.has_begun)
                get_in_line(r, l);
}

/*
 * A client may already be sending its next request when we close a connection, so the last response must announce the end.
 * Return: as send(), but without the added field.
 */
static ssize_t send_last_status(int fd, char *line, size_t len)
{
        static char field[] = CLOSE_FIELD;
        struct iovec parts[] = {{line, len}, {field, strlen(field)}};
        ssize_t n = sendmsg(fd, &(struct msghdr){.msg_iov = parts, .msg_iovlen = array_len(parts)}, MSG_NOSIGNAL);

        if (n < 0)
                return n;
        if ((size_t)n == len + strlen(field))
                return (ssize_t)len;
        errno = ENOBUFS; /* There is no buffer for the rest. */
        return -1;
}

static ssize_t pass_on(struct exec_relay *r, struct link *l, int from, char *bytes, size_t len, int flags)
{
        size_t status_len = r->wind_down_usec && from == PROGRAM ? exec_dialog_status_len(&l->dialog, bytes, len) : 0;
        ssize_t n = status_len ? send_last_status(l->fds[CLIENT], bytes, status_len)
                               : send(l->fds[!from], bytes, len, flags | MSG_NOSIGNAL);

        if (n < 0)
                return n;
        exec_dialog_follow(&l->dialog, from, bytes, (size_t)n);
        if (from == PROGRAM && leads_to_target(r, l) && exec_frame_is_server_error(bytes, (size_t)n))
                r->has_seen_error = true;
        return n;
}

/* Some servers, such as Go's after a panic, close or reset the connection instead of responding with 5xx. */
static void on_end_of_stream(struct exec_relay *r, struct link *l, int from)
{
        if (from == CLIENT)
                l->has_client_left = true;
        else if (leads_to_target(r, l) && !l->has_client_left && exec_dialog_is_unanswered(&l->dialog))
                r->has_seen_error = true;
}

/* Return: as recv(). */
static ssize_t receive(struct exec_relay *r, struct link *l, int from, char *chunk)
{
        struct side *s = &l->sides[from];
        ssize_t len = recv(l->fds[from], chunk, CHUNK, 0);
        /* A short read may be followed by an end, an error or urgent data, without another event. */
        bool hides_more = s->events & ~(uint32_t)(EPOLLIN | EPOLLOUT);

        s->is_readable = len > 0 && ((size_t)len == CHUNK || hides_more);
        if (len == 0 || (len < 0 && errno != EAGAIN))
                on_end_of_stream(r, l, from);
        if (len == 0) {
                l->has_ended[from] = true;
                (void)shutdown(l->fds[!from], SHUT_WR);
        }
        return len;
}

/* Only a connection whose destination is full has a buffer. */
static void keep_rest(struct side *s, const char *bytes, size_t len)
{
        if (len == 0) {
                s->rest = mem_free(s->rest);
                return;
        }
        if (!s->rest)
                s->rest = mem_new(sizeof(*s->rest) + len);
        memmove(s->rest->bytes, bytes, len);
        s->rest->len = len;
}

/* Return: false if the link has failed. */
static bool pump(struct exec_relay *r, struct link *l, int from)
{
        static char chunk[CHUNK];
        struct side *s = &l->sides[from];

        for (int turn = 1; (s->rest || s->is_readable) && !l->has_ended[from]; turn++) {
                /* If the source has closed, the last bytes can share a packet with the end of the stream. */
                bool ends_next = turn < TURNS && (s->events & (EPOLLRDHUP | EPOLLERR)) == EPOLLRDHUP;
                char *bytes = s->rest ? s->rest->bytes : chunk;
                ssize_t n, len;

                if (turn > TURNS && !s->rest)
                        return watch(r, l, from, EPOLL_CTL_MOD) == 0; /* That reports the unread bytes again. */
                len = s->rest ? (ssize_t)s->rest->len : receive(r, l, from, chunk);
                if (len <= 0)
                        return len == 0 || errno == EAGAIN;
                n = pass_on(r, l, from, bytes, (size_t)len, ends_next ? MSG_MORE : 0);
                if (n < 0 && errno != EAGAIN) {
                        /* A program may answer and close before it has read the request, so its side goes on. */
                        l->has_ended[from] = true;
                        return from == CLIENT;
                }
                if (n < 0) {
                        keep_rest(s, bytes, (size_t)len);
                        break;
                }
                keep_rest(s, bytes + n, (size_t)(len - n));
        }
        return true;
}

static void await_request(struct exec_relay *r, struct link *l)
{
        char byte;
        ssize_t n = l->sides[CLIENT].rest ? 1 : recv(l->fds[CLIENT], &byte, 1, MSG_PEEK);

        if (n > 0)
                get_in_line(r, l);
        else if (n == 0 || errno != EAGAIN)
                link_free(r, l, false);
}

/* The order matters: the next request must not go to a process that has just finished its last response. */
static void serve(struct exec_relay *r, struct link *l)
{
        bool is_sound = l->state != LINK_RELAYING || pump(r, l, PROGRAM);

        if (is_sound && l->state == LINK_RELAYING)
                detach_if_due(r, l);
        if (l->state == LINK_DETACHED)
                await_request(r, l);
        else if (l->state == LINK_WAITING)
                return;
        else if (!is_sound || !pump(r, l, CLIENT))
                link_free(r, l, true);
        else if (l->has_ended[CLIENT] && l->has_ended[PROGRAM])
                link_free(r, l, false);
        else if (l->has_ended[PROGRAM] && l->close_usec == USEC_NEVER)
                l->close_usec = clock_boottime_usec() + LINGER_USEC;
        else
                detach_if_due(r, l); /* The request may have ended after its response. */
}

/* One at a time, so that held connections do not overrun a short listen queue. */
static void advance_line(struct exec_relay *r, size_t port, uint64_t now)
{
        struct link *l;

        while (is_served(r, port) && (l = TAILQ_FIRST(&r->lines[port]))) {
                if (l->fds[PROGRAM] < 0 || (now >= r->redial_usec[port] && !is_answered(l))) {
                        int err = dial(r, l);

                        r->redial_usec[port] = now + REDIAL_USEC;
                        if (is_shortage(err)) {
                                forget(r, l, PROGRAM);
                                warn_of_shortage(r, err);
                                return;
                        }
                        if (err < 0) {
                                link_free(r, l, true);
                                continue;
                        }
                }
                if (!is_answered(l))
                        return;
                TAILQ_REMOVE(&r->lines[port], l, in_line);
                l->state = LINK_RELAYING;
                serve(r, l);
        }
}

static void accept_one(struct exec_relay *r, size_t port)
{
        int client = accept4(r->sockets->fds[port], NULL, NULL, SOCK_CLOEXEC | SOCK_NONBLOCK), on = 1;
        struct link *l;

        if (client < 0) {
                r->listeners[port].is_readable = errno != EAGAIN;
                r->is_out_of_sockets = is_shortage(-errno);
                if (r->is_out_of_sockets)
                        warn_of_shortage(r, -errno);
                return;
        }
        l = mem_new(sizeof(*l));
        *l = (struct link){.fds = {client, -1}, .port = port};
        LIST_INSERT_HEAD(&r->links, l, entry);
        if (++r->len == r->max_len)
                warn_of_shortage(r, -EMFILE);
        get_in_line(r, l);
        (void)setsockopt(client, SOL_SOCKET, SO_KEEPALIVE, &on, sizeof(on));
        (void)setsockopt(client, IPPROTO_TCP, TCP_NODELAY, &on, sizeof(on));
        if (watch(r, l, CLIENT, EPOLL_CTL_ADD) < 0)
                link_free(r, l, true);
}

/* --- all connections --- */

static bool can_accept(const struct exec_relay *r, size_t port)
{
        if (port >= r->sockets->len || !r->listeners[port].is_readable)
                return false;
        return is_served(r, port) && TAILQ_EMPTY(&r->lines[port]) && r->len < r->max_len && !r->is_out_of_sockets;
}

int exec_relay_wake_on(struct exec_relay *r, struct pollfd p)
{
        struct epoll_event e = {.events = (uint32_t)p.events, .data.ptr = &r->supervisor};

        if (p.fd < 0 || epoll_ctl(r->epoll_fd, EPOLL_CTL_MOD, p.fd, &e) == 0)
                return 0;
        return epoll_ctl(r->epoll_fd, EPOLL_CTL_ADD, p.fd, &e) < 0 ? -errno : 0;
}

static void sweep(struct exec_relay *r, uint64_t now)
{
        struct link *next;

        for (struct link *l = LIST_FIRST(&r->links); l; l = next) {
                next = LIST_NEXT(l, entry);
                if (now >= l->close_usec)
                        link_free(r, l, false);
        }
        mem_trim(); /* Many slow clients may have had buffers. */
        r->is_out_of_sockets = false;
        r->sweep_usec = now + SWEEP_USEC;
}

static void close_idle_links(struct exec_relay *r)
{
        struct link *next;

        for (struct link *l = LIST_FIRST(&r->links); l; l = next) {
                next = LIST_NEXT(l, entry);
                if (l->state != LINK_WAITING && l->dialog.has_begun && exec_dialog_is_idle(&l->dialog))
                        link_free(r, l, false);
        }
}

bool exec_relay_run(struct exec_relay *r, int timeout_ms)
{
        struct epoll_event events[64];
        struct link *links[array_len(events)];
        int n = epoll_wait(r->epoll_fd, events, array_len(events), timeout_ms);
        uint64_t now = clock_boottime_usec();
        size_t len = 0;

        r->supervisor.events = 0;
        for (int i = 0; i < n; i++) {
                struct side *s = events[i].data.ptr;

                s->events |= events[i].events;
                s->is_readable = s->is_readable || (events[i].events & ~(uint32_t)EPOLLOUT);
                if (s->link && !s->link->is_due) { /* Both sides may report one link, and serving it may free it. */
                        s->link->is_due = true;
                        links[len++] = s->link;
                }
        }
        for (size_t i = 0; i < len; i++) {
                links[i]->is_due = false;
                serve(r, links[i]);
        }
        for (size_t i = 0; i < EXEC_RELAYS_MAX; i++) {
                advance_line(r, i, now);
                for (int turn = 0; turn < TURNS && can_accept(r, i); turn++) {
                        accept_one(r, i);
                        advance_line(r, i, now);
                }
        }
        if (now >= r->sweep_usec)
                sweep(r, now);
        if (r->wind_down_usec && now >= r->wind_down_usec + WIND_DOWN_IDLE_USEC)
                close_idle_links(r);
        r->run_usec = now;
        return r->supervisor.events != 0;
}

/* Return: the first limit of the wind-down that the last run has not seen. */
static uint64_t wind_down_due_usec(const struct exec_relay *r)
{
        if (r->wind_down_usec == 0 || r->run_usec >= r->wind_down_usec + WIND_DOWN_USEC)
                return USEC_NEVER;
        if (r->run_usec >= r->wind_down_usec + WIND_DOWN_IDLE_USEC)
                return r->wind_down_usec + WIND_DOWN_USEC;
        return r->wind_down_usec + WIND_DOWN_IDLE_USEC;
}

uint64_t exec_relay_due_usec(const struct exec_relay *r)
{
        uint64_t due = r->len || r->is_out_of_sockets ? r->sweep_usec : USEC_NEVER;

        for (size_t i = 0; i < EXEC_RELAYS_MAX; i++) {
                if (can_accept(r, i))
                        return 0;
                if (is_served(r, i) && !TAILQ_EMPTY(&r->lines[i]) && r->redial_usec[i] < due)
                        due = r->redial_usec[i];
        }
        return wind_down_due_usec(r) < due ? wind_down_due_usec(r) : due;
}

static void reroute(struct exec_relay *r)
{
        struct link *next;

        for (struct link *l = LIST_FIRST(&r->links); l; l = next) {
                next = LIST_NEXT(l, entry);
                if (l->state == LINK_WAITING)
                        forget(r, l, PROGRAM);
                else
                        serve(r, l);
        }
}

void exec_relay_switch(struct exec_relay *r, const struct exec_ports *target)
{
        r->target = target;
        r->is_holding = r->has_seen_error = false;
        reroute(r);
}

void exec_relay_hold(struct exec_relay *r, bool is_holding)
{
        if (is_holding == r->is_holding)
                return;
        r->is_holding = is_holding;
        reroute(r);
}

bool exec_relay_take_error(struct exec_relay *r)
{
        bool has_seen_error = r->has_seen_error;

        r->has_seen_error = false;
        return has_seen_error;
}

static bool is_open_to(const struct link *l, const struct exec_ports *of)
{
        return l->state == LINK_RELAYING && !l->has_ended[PROGRAM] && (!of || l->process == of->process);
}

bool exec_relay_is_busy(const struct exec_relay *r, const struct exec_ports *of)
{
        const struct link *l;

        LIST_FOREACH (l, &r->links, entry) {
                if (is_open_to(l, of))
                        return true;
        }
        return false;
}

bool exec_relay_has_http(const struct exec_relay *r, const struct exec_ports *of)
{
        const struct link *l;

        LIST_FOREACH (l, &r->links, entry) {
                if (is_open_to(l, of) && l->dialog.is_http && l->dialog.frames[PROGRAM].status != 101)
                        return true;
        }
        return false;
}

bool exec_relay_has_request(const struct exec_relay *r, const struct exec_ports *of)
{
        const struct link *l;

        LIST_FOREACH (l, &r->links, entry) {
                if (is_open_to(l, of) && exec_dialog_will_end(&l->dialog))
                        return true;
        }
        return false;
}

void exec_relay_wind_down(struct exec_relay *r)
{
        r->wind_down_usec = clock_boottime_usec();
}

bool exec_relay_is_wound_down(const struct exec_relay *r)
{
        const struct link *l;

        if (r->run_usec >= r->wind_down_usec + WIND_DOWN_USEC)
                return true;
        LIST_FOREACH (l, &r->links, entry) {
                if (!l->has_ended[PROGRAM])
                        return false;
        }
        return true;
}

/* Each connection takes two descriptors, so we use the hard limit. The program must get the one that we inherited. */
void exec_relay_raise_limit(const struct exec_relay *r, bool is_raised)
{
        const struct rlimit raised = {r->inherited_limit.rlim_max, r->inherited_limit.rlim_max};

        if (r->inherited_limit.rlim_max > 0)
                (void)setrlimit(RLIMIT_NOFILE, is_raised ? &raised : &r->inherited_limit);
}

int exec_relay_open(const struct exec_sockets *sockets, struct exec_relay **ret)
{
        struct exec_relay *r = *ret = mem_new(sizeof(*r));
        struct rlimit limit;

        *r = (struct exec_relay){.sockets = sockets, .epoll_fd = epoll_create1(EPOLL_CLOEXEC)};
        for (size_t i = 0; i < EXEC_RELAYS_MAX; i++)
                TAILQ_INIT(&r->lines[i]);
        if (r->epoll_fd < 0)
                return -errno;
        if (sockets->len == 0)
                return 0;
        for (size_t i = 0; i < sockets->len; i++) {
                struct epoll_event e = {.events = EPOLLIN | EPOLLET, .data.ptr = &r->listeners[i]};

                if (epoll_ctl(r->epoll_fd, EPOLL_CTL_ADD, sockets->fds[i], &e) < 0)
                        return -errno;
        }
        if (getrlimit(RLIMIT_NOFILE, &r->inherited_limit) < 0)
                return -errno;
        exec_relay_raise_limit(r, true);
        if (getrlimit(RLIMIT_NOFILE, &limit) < 0) /* A sandbox may have refused the change. */
                return -errno;
        r->max_len = limit.rlim_cur > OWN_FDS + 2 ? (size_t)(limit.rlim_cur - OWN_FDS) / 2 : 1;
        return 0;
}

struct exec_relay *exec_relay_free(struct exec_relay *r)
{
        struct link *l;

        while (r && (l = LIST_FIRST(&r->links)))
                link_free(r, l, l->state != LINK_DETACHED && !l->has_ended[PROGRAM]);
        if (r && r->epoll_fd >= 0)
                close(r->epoll_fd);
        return mem_free(r);
}
