/* agent/ctl/exec/ctl_exec_probe.c: finds out whether a process under -relay is ready, without blocking. */
#include "agent/ctl/exec/ctl_exec_relay.h"

#include <errno.h>
#include <linux/inet_diag.h>
#include <linux/netlink.h>
#include <linux/sock_diag.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "common/clock.h"
#include "common/mem.h"
#include "common/parse.h"

#define CONNECT_AGAIN_USEC (50 * USEC_PER_MSEC)
#define ASK_AGAIN_USEC     (500 * USEC_PER_MSEC) /* Each request may cost the database a failed login. */
#define ANSWER_USEC        (30 * USEC_PER_SEC)
#define EAGER_USEC         (30 * USEC_PER_SEC) /* After this long, a failed check is repeated ten times less often. */
#define PASSES             5 /* A process that dies just after its start must not replace one that works. */
#define STATUS_AT          9 /* in "HTTP/1.1 200" */

void exec_probe_stop(struct exec_probe *p)
{
        if (p->poll.fd >= 0)
                close(p->poll.fd);
        p->poll.fd = -1;
        p->due_usec = USEC_NEVER;
}

void exec_probe_start(struct exec_probe *p, const struct sockaddr_in *to)
{
        exec_probe_stop(p);
        *p = (struct exec_probe){.poll.fd = -1, .start_usec = clock_boottime_usec(), .to = *to};
}

static void fail(struct exec_probe *p, const char *why, uint64_t delay_usec)
{
        uint64_t now = clock_boottime_usec();

        (void)snprintf(p->why, sizeof(p->why), "127.0.0.1:%d: %s", ntohs(p->to.sin_port), why);
        exec_probe_stop(p);
        p->passes = 0;
        if (p->readiness != EXEC_CLOSED)
                p->readiness = p->has_declined ? EXEC_DECLINING : EXEC_OPEN;
        p->due_usec = now + delay_usec * (now - p->start_usec > EAGER_USEC ? 10 : 1);
}

static void pass(struct exec_probe *p)
{
        (void)snprintf(p->why, sizeof(p->why), "127.0.0.1:%d: too few checks have passed", ntohs(p->to.sin_port));
        exec_probe_stop(p);
        p->due_usec = clock_boottime_usec() + ASK_AGAIN_USEC;
        p->readiness = ++p->passes >= PASSES ? EXEC_READY : EXEC_PASSING;
}

/*
 * Any local user can bind the port before the program does, and would then get its connections. Root is trusted, and may listen on
 * the program's behalf, as Docker does. If we are root, the program may have changed to any user, so we cannot tell; nor can we
 * where netlink is forbidden.
 */
static bool is_foreign(const struct exec_probe *p)
{
        struct {
                struct nlmsghdr head;
                union {
                        struct inet_diag_req_v2 question;
                        struct inet_diag_msg answer;
                };
        } m = {.head = {.nlmsg_len = NLMSG_LENGTH(sizeof(m.question)),
                        .nlmsg_type = SOCK_DIAG_BY_FAMILY,
                        .nlmsg_flags = NLM_F_REQUEST},
               .question = {.sdiag_family = AF_INET,
                            .sdiag_protocol = IPPROTO_TCP,
                            .id = {.idiag_sport = p->to.sin_port,
                                   .idiag_src = {p->to.sin_addr.s_addr},
                                   .idiag_cookie = {INET_DIAG_NOCOOKIE, INET_DIAG_NOCOOKIE}}}};
        int fd = geteuid() == 0 ? -1 : socket(AF_NETLINK, SOCK_DGRAM | SOCK_CLOEXEC, NETLINK_SOCK_DIAG);
        bool is_known = fd >= 0 && send(fd, &m, m.head.nlmsg_len, 0) > 0 &&
                        recv(fd, &m, sizeof(m), MSG_DONTWAIT) == (ssize_t)sizeof(m) &&
                        m.head.nlmsg_type == SOCK_DIAG_BY_FAMILY;

        if (fd >= 0)
                close(fd);
        return is_known && m.answer.idiag_uid != geteuid() && m.answer.idiag_uid != 0;
}

/* check is [HOST]/PATH. The last header keeps a program behind a proxy from redirecting us to https. */
static void send_request(struct exec_probe *p, const char *check)
{
        const char *path = strchr(check, '/');
        cleanup_free char *host = path == check ? mem_strdup("localhost") : mem_strndup(check, (size_t)(path - check));
        cleanup_free char *request =
                mem_printf("GET %s HTTP/1.1\r\nHost: %s\r\nUser-Agent: leasekeeper\r\nAccept: */*\r\n"
                           "Connection: close\r\nX-Forwarded-Proto: https\r\n\r\n",
                           path, host);

        if (send(p->poll.fd, request, strlen(request), MSG_NOSIGNAL) < 0) {
                fail(p, strerror(errno), ASK_AGAIN_USEC);
                return;
        }
        if (!p->has_declined)
                (void)snprintf(p->why, sizeof(p->why), "127.0.0.1:%d: no response yet", ntohs(p->to.sin_port));
        p->poll.events = POLLIN;
        p->dialog = (struct exec_dialog){.awaits_response = true};
}

static void evaluate_response(struct exec_probe *p)
{
        uint64_t status;
        char why[32];

        if (p->len < sizeof(p->head) || memcmp(p->head, "HTTP/1.", 7) != 0 || p->head[STATUS_AT - 1] != ' ' ||
            parse_u64(p->head + STATUS_AT, 3, 999, &status) < 0) {
                fail(p, p->len ? "the response is not HTTP" : "connection closed without a response", ASK_AGAIN_USEC);
                return;
        }
        if (status / 100 == 1 && p->dialog.frames[EXEC_PROGRAM].status)
                status = p->dialog.frames[EXEC_PROGRAM].status; /* That was an interim response. */
        if (status / 100 == 2) {
                pass(p);
        } else {
                p->has_declined = true;
                (void)snprintf(why, sizeof(why), "HTTP status %u", (unsigned)status);
                fail(p, why, ASK_AGAIN_USEC);
        }
}

/* It reads to the end, so that the program logs no broken pipe. Only the status is kept, because a body may hold secrets. */
static void read_response(struct exec_probe *p)
{
        char bytes[4096];
        ssize_t n = recv(p->poll.fd, bytes, sizeof(bytes), 0);
        bool has_ended = n == 0 || (n < 0 && errno != EAGAIN);

        for (ssize_t i = 0; i < n && p->len < sizeof(p->head); i++)
                p->head[p->len++] = bytes[i];
        if (n > 0)
                exec_dialog_follow(&p->dialog, EXEC_PROGRAM, bytes, (size_t)n);
        explicit_bzero(bytes, sizeof(bytes));
        if (has_ended)
                evaluate_response(p);
        else if (exec_dialog_is_idle(&p->dialog)) /* A program that ignores "Connection: close" waits for our end. */
                (void)shutdown(p->poll.fd, SHUT_WR);
}

static void on_connect(struct exec_probe *p, const char *check)
{
        socklen_t len = sizeof(int);
        int err = 0;

        if (getsockopt(p->poll.fd, SOL_SOCKET, SO_ERROR, &err, &len) < 0 || err) {
                fail(p, strerror(err ? err : errno), CONNECT_AGAIN_USEC);
        } else if (is_foreign(p)) {
                fail(p, "another user listens on that port", ASK_AGAIN_USEC);
        } else if (!check) {
                exec_probe_stop(p);
                p->readiness = EXEC_READY;
        } else if (strcmp(check, EXEC_CHECK_PORT) == 0) {
                pass(p);
        } else {
                p->readiness = p->readiness == EXEC_CLOSED ? EXEC_OPEN : p->readiness;
                send_request(p, check);
        }
}

static void begin_check(struct exec_probe *p, uint64_t now)
{
        int fd = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0);

        p->poll = (struct pollfd){.fd = fd, .events = POLLOUT};
        p->due_usec = now + ANSWER_USEC;
        p->len = 0;
        if (fd < 0 || (connect(fd, (struct sockaddr *)&p->to, sizeof(p->to)) < 0 && errno != EINPROGRESS))
                fail(p, strerror(errno), CONNECT_AGAIN_USEC);
}

void exec_probe_run(struct exec_probe *p, const char *check)
{
        uint64_t now = clock_boottime_usec();

        if (p->poll.fd < 0 && now >= p->due_usec)
                begin_check(p, now);
        if (p->poll.fd < 0)
                return;
        if (now >= p->due_usec)
                fail(p, "timed out", ASK_AGAIN_USEC);
        else if (poll(&p->poll, 1, 0) == 1 && p->poll.events == POLLIN)
                read_response(p);
        else if (p->poll.revents)
                on_connect(p, check);
}
