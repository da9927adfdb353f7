/* agent/api/socket_report.c: answers about all secrets. For each user one is built at a time: that bounds the memory, and is fair. */
#include "agent/api/socket_report.h"

#include "common/http/server/http_server.h"
#include "common/loop/loop.h"
#include "common/mem.h"

/* All callers of a port for metrics count as one. */
static uid_t user_of(const struct socket_report *r)
{
        return r->call.peer ? r->call.peer->uid : (uid_t)-1;
}

/* Return: the oldest report of the user of `r`; NULL. */
static struct socket_report *first_of_user(const struct socket_report *r)
{
        struct socket_report *other;

        TAILQ_FOREACH (other, &r->call.o->reports, link) {
                if (user_of(other) == user_of(r))
                        return other;
        }
        return NULL;
}

static void dequeue(struct socket_report *r)
{
        struct socket_report *next;

        TAILQ_REMOVE(&r->call.o->reports, r, link);
        next = first_of_user(r);
        if (next)
                loop_timer_in(next->turn, 0);
}

static void report_free(struct socket_report *r)
{
        loop_timer_free(r->turn);
        buf_done(&r->body);
        policy_view_done(&r->view);
        peer_done(&r->about);
        mem_free(r->last);
        mem_free(r);
}

static void on_gone(struct http_request *req, void *arg)
{
        (void)req;
        dequeue(arg);
        report_free(arg);
}

static void on_turn(void *arg)
{
        struct socket_report *r = arg;
        uint64_t now = clock_monotonic_usec();

        if (r->late_usec == 0)
                r->late_usec = now + SOCKET_REPORT_LATE_USEC;
        while (!r->piece(r)) {
                if (now < r->late_usec) {
                        loop_timer_in(r->turn, 0);
                        return;
                }
        }
        dequeue(r);
        socket_reply(&r->call, 200, r->type, buf_text(&r->body), r->body.len);
        report_free(r);
}

struct socket_report *socket_report_new(const struct socket_call *call, const char *type, socket_piece_fn piece)
{
        struct socket_report *r = mem_new(sizeof(*r));

        *r = (struct socket_report){
                .call = *call, .view.peer = call->peer, .about.pidfd = -1, .type = type, .piece = piece};
        r->call.name = NULL;
        return r;
}

void socket_report_start(struct socket_report *r)
{
        r->turn = loop_timer_new(r->call.o->ctx.loop, on_turn, r);
        TAILQ_INSERT_TAIL(&r->call.o->reports, r, link);
        http_request_on_gone(r->call.req, on_gone, r);
        if (first_of_user(r) == r)
                on_turn(r);
}

/* The place is kept as a name: a reload between two pieces may remove any secret. */
bool socket_report_secrets(struct socket_report *r, socket_entry_fn entry)
{
        const char *name = r->last ? r->last : "";

        for (unsigned i = 0; i < SOCKET_REPORT_SECRETS; i++) {
                const struct store_secret *s = store_after(r->call.o->ctx.store, name);
                cleanup_free char *text = s ? entry(r, s) : NULL;

                if (!s)
                        return true;
                name = store_name(s);
                if (!text)
                        continue;
                if (r->done++ > 0)
                        buf_char(&r->body, ',');
                buf_str(&r->body, text);
        }
        mem_free(r->last);
        r->last = mem_strdup(name);
        return !store_after(r->call.o->ctx.store, name);
}
