/* common/http/server/http_conn.c: see http_conn.h. The steps of the files below return what they came to; what follows is decided here. */
#include "common/http/server/http_conn.h"

#include <errno.h>
#include <string.h>

#include "common/clock.h"
#include "common/http/server/http_answer.h"
#include "common/http/server/http_held.h"
#include "common/http/server/http_opening.h"
#include "common/http/server/http_receive.h"
#include "common/http/server/http_share.h"
#include "common/http/server/http_state.h"
#include "common/http/server/http_upload.h"
#include "common/log.h"
#include "common/loop/loop.h"
#include "common/mem.h"
#include "common/secret.h"
#include "common/sys/unixsock.h"

#define LINGER_MAX   ((size_t)1 << 20) /* of a body that is refused: who is cut off while sending may never read why */
#define REQUESTS_MAX 32                /* of one connection before others get their turn */
#define UPLOAD_READS 32                /* likewise */
#define DRAIN_USEC   USEC_PER_SEC      /* while draining: how long a next request is waited for */

/* --- requests and their answers --- */

/* What the request is, and so how its answer ends, stays: a stream may still be ended, or refused. */
static void tell_gone(struct http_conn *c)
{
        struct http_request *r = &c->request;

        if (!r->open)
                return;
        r->open = false;
        if (r->on_gone)
                r->on_gone(r, r->on_gone_arg);
}

/* Frees what the answered one held. */
static void reset_request(struct http_request *r)
{
        for (size_t i = 0; i < r->joined_len; i++)
                mem_free(r->joined[i]);
        r->joined = mem_free(r->joined);
        r->joined_len = 0;
        if (r->extra.len)
                buf_reset(&r->extra);
        r->total_len = 0;
        r->on_gone = NULL;
        r->close = r->bodiless = r->raw_stream = r->holds_budget = false;
}

void conn_refuse(struct http_conn *c, int status, const char *detail)
{
        const struct http_handler *h = &c->server->handler;
        const char *type = "text/plain; charset=utf-8";
        cleanup_free char *body = NULL;

        if (c->state == CONN_DOOMED)
                return;
        if (log_enabled(LOG_LEVEL_DEBUG))
                log_debug("http: request refused: %d %s", status, detail);
        tell_gone(c);
        reset_request(&c->request);
        if (status == 503)
                buf_str(&c->request.extra, "Retry-After: 1\r\n");
        if (h->refusal)
                body = h->refusal(c, status, detail, &type, c->server->arg);
        if (!body)
                body = mem_printf("%s\n", detail);
        c->request.close = true;
        c->request.bodiless = receive_is_head(c);
        c->request_usec = clock_boottime_usec();
        answer_whole(c, status, type, &(struct iovec){body, strlen(body)}, 1, true);
        conn_answered(c);
}

/* Is the request that is being answered the last one? A peer that shut its sending side may have pipelined more before. */
bool conn_ends(const struct http_conn *c)
{
        const struct http_request *r = &c->request;

        if (r->close || !r->head.keep_alive || c->server->draining)
                return true;
        return c->eof && !receive_has_more(c);
}

/* In two steps: the peer may be sending, and a close with bytes unread would reset the connection, past the last answer. */
static void close_orderly(struct http_conn *c)
{
        if (c->eof) {
                state_doom(c, "its last request was answered");
                return;
        }
        state_set(c, CONN_LINGER);
        io_shut(&c->io);
        io_want_read(&c->io, true);
}

static void next_request(struct http_conn *c)
{
        bool last = conn_ends(c);

        receive_use_up(c);
        reset_request(&c->request);
        if (last) {
                close_orderly(c);
                return;
        }
        state_set(c, CONN_IDLE);
        io_want_read(&c->io, true);
        if (!c->in_advance && (c->in.end > c->in.start || io_pending(&c->io)))
                state_go_on_later(c);
}

void conn_answered(struct http_conn *c)
{
        c->request.open = false;
        upload_drop(c);
        if (c->state == CONN_DOOMED)
                return;
        if (io_unsent(&c->io) == 0) {
                next_request(c);
                return;
        }
        state_set(c, CONN_FLUSH);
        io_want_read(&c->io, false);
}

void conn_end_stream(struct http_conn *c)
{
        c->request_usec = clock_boottime_usec(); /* what is unsent has the time of an answer that begins now */
        answer_end_stream(c);
        conn_answered(c);
}

static void hand_over(struct http_conn *c)
{
        struct http_server *s = c->server;
        struct http_request *r = &c->request;
        const char *method = c->in.bytes + c->in.start + r->head.method.off;

        r->bodiless = strcmp(method, "HEAD") == 0;
        r->raw_stream = r->head.minor == 0;
        r->close = c->is_kept && c->rank != HTTP_RANK_KEPT;
        if (!share_allows(c, r)) {
                conn_refuse(c, 503, "too many connections");
                return;
        }
        r->open = true;
        state_set(c, CONN_BUSY);
        s->handler.on_request(r, s->arg);
}

/* --- input --- */

static bool is_receiving(const struct http_conn *c)
{
        return c->state == CONN_IDLE || c->state == CONN_HEAD || c->state == CONN_BODY;
}

/* Return: did any bytes come? */
static bool fill(struct http_conn *c)
{
        ssize_t n = receive_fill(c);

        if (n == -ENOBUFS) {
                conn_refuse(c, 503, "too much request data is being received at once");
        } else if (n == 0) {
                c->eof = true;
                state_doom(c, c->state == CONN_IDLE ? "the peer closed it" : "the peer closed it during a request");
        } else if (n < 0 && n != -EAGAIN) {
                state_doom(c, "receiving failed");
        }
        return n > 0;
}

static bool may_read_on(const struct http_conn *c, unsigned reads)
{
        return is_receiving(c) && !upload_waits(c) &&
               (io_pending(&c->io) || (c->request.upload && reads < UPLOAD_READS));
}

void conn_advance(struct http_conn *c)
{
        unsigned requests = 0, reads = 0;

        c->in_advance = true;
        while (is_receiving(c) && requests < REQUESTS_MAX) {
                struct http_fault fault = {0};
                enum http_scan got = receive_request(c, &fault);

                if (got == HTTP_SCAN_WHOLE)
                        hand_over(c);
                else if (got == HTTP_SCAN_REFUSED)
                        conn_refuse(c, fault.status, fault.detail);
                else if (!may_read_on(c, reads++) || !fill(c))
                        break;
                requests += got == HTTP_SCAN_WHOLE;
        }
        c->in_advance = false;
        if (is_receiving(c) && requests == REQUESTS_MAX)
                state_go_on_later(c);
}

/* While the handler has the request: what a client pipelines stays where it is, and an end is noticed. */
static void watch_peer(struct http_conn *c)
{
        int r = io_peek(&c->io);

        state_count_held(c);
        if (r == -EAGAIN)
                return;
        if (r < 0) {
                state_doom(c, "the peer went away");
                return;
        }
        io_want_read(&c->io, false);
        if (r > 0)
                return;
        c->eof = true; /* a half-closed peer (shutdown(2) after the request) still gets its answer, but no stream */
        if (c->state == CONN_STREAM)
                state_doom(c, "the peer closed it");
}

static void drop_lingering(struct http_conn *c)
{
        const struct http_limits *l = &c->server->limits;
        size_t until = l->discard_max ? c->lingered_len + LINGER_MAX : LINGER_MAX;
        uint64_t end_usec = c->request_usec + l->receive_usec;
        char dropped[16384];
        ssize_t n;

        do {
                n = io_drop(&c->io, dropped, sizeof(dropped));
                if (n > 0)
                        c->lingered_len += (size_t)n;
        } while (n > 0 && c->lingered_len < until);
        secret_wipe(dropped, sizeof(dropped));
        if ((n > 0 || n == -EAGAIN) && c->lingered_len < l->discard_max)
                state_set_deadline(c, end_usec > c->deadline_usec ? end_usec : c->deadline_usec);
        else if (n != -EAGAIN || l->discard_max > 0)
                state_doom(c, n == 0 ? "the peer closed it too" : "the linger timeout expired");
}

static void on_readable(struct http_conn *c)
{
        switch (c->state) {
        case CONN_IDLE:
        case CONN_HEAD:
        case CONN_BODY:
                if (!c->is_ready && fill(c)) /* else what is there comes first: the buffer stays bounded */
                        conn_advance(c);
                break;
        case CONN_BUSY:
        case CONN_STREAM: watch_peer(c); break;
        case CONN_FLUSH: break; /* it is not read from; that the peer went away is told by sending */
        case CONN_LINGER: drop_lingering(c); break;
        case CONN_DOOMED: break;
        }
}

/* --- events --- */

/* Return: is it open now? */
static bool open_further(struct http_conn *c)
{
        int r = opening_go_on(c);

        state_count_held(c);
        if (r < 0 && r != -EAGAIN)
                state_doom(c, "the handshake failed");
        (void)held_has_room(c);
        return r == 0 && c->state != CONN_DOOMED;
}

static void on_writable(struct http_conn *c)
{
        int r = io_flush(&c->io);

        state_count_held(c);
        if (r < 0)
                state_doom(c, "sending failed");
        else if (r > 0 && c->state == CONN_FLUSH)
                next_request(c);
}

static void on_ready(int fd, unsigned what, void *arg)
{
        struct http_conn *c = arg;

        (void)fd;
        if (!c->io.is_open) {
                if (!open_further(c))
                        return;
                what = LOOP_WRITE | (io_pending(&c->io) ? LOOP_READ : 0);
        }
        if (io_may_write(&c->io, what))
                on_writable(c);
        if (io_may_read(&c->io, what))
                on_readable(c);
}

void conn_go_on(struct http_conn *c)
{
        on_ready(c->io.transport.fd, 0, c);
}

static void on_timer(void *arg)
{
        struct http_conn *c = arg;

        if (clock_boottime_usec() < c->deadline_usec) {
                loop_timer_at(c->timer, c->deadline_usec);
                return;
        }
        switch (c->state) {
        case CONN_IDLE: state_doom(c, "idle for too long"); break;
        case CONN_HEAD:
        case CONN_BODY:
                if (upload_waits(c))
                        conn_refuse(c, 503,
                                    "the request waited 30 s for buffer space; try again, or raise max_buffer_bytes");
                else
                        conn_refuse(c, 408, "the request took too long to arrive");
                break;
        case CONN_BUSY: conn_refuse(c, 503, "the request took too long to answer"); break;
        case CONN_FLUSH: state_doom(c, "the response was not read in time"); break;
        default: state_doom(c, "the linger timeout expired"); break;
        }
}

/* --- birth and death --- */

struct http_conn *conn_new(struct http_server *s, int fd, const struct http_tls *tls, struct peer *peer,
                           enum http_rank rank, bool is_kept)
{
        struct http_conn *c = mem_new(sizeof(*c));

        c->server = s;
        io_init(&c->io, fd, tls);
        c->peer = peer;
        c->user = peer ? tally_ref(&s->users, peer->uid, "") : NULL;
        c->fresh = true;
        c->rank = rank;
        c->is_kept = is_kept;
        c->request_usec = clock_boottime_usec();
        c->timer = loop_timer_new(s->loop, on_timer, c);
        c->state = CONN_IDLE;
        state_set(c, CONN_IDLE);
        return c;
}

void conn_start(struct http_conn *c)
{
        c->accepted = true;
        if (c->state != CONN_DOOMED) /* by on_accept */
                io_watch(&c->io, c->server->loop, on_ready, c);
}

void conn_turn_away(struct http_conn *c, int status)
{
        struct http_server *s = c->server;
        const char *advice = s->handler.advice_when_full ? s->handler.advice_when_full(c->rank) : NULL;
        cleanup_free char *detail = advice ? mem_printf("too many connections; %s", advice) : NULL;

        if (detail && c->peer && state_may_say(&s->refused_said_usec))
                log_warn("refusing a client with uid %u: %s", (unsigned)c->peer->uid, detail);
        io_watch(&c->io, s->loop, on_ready, c);
        conn_refuse(c, status, detail ? detail : "too many connections");
}

void conn_free(struct http_conn *c)
{
        struct http_server *s = c->server;

        state_doom(c, "the server is shutting down"); /* whatever the callbacks below still say to it is ignored */
        tell_gone(c);
        if (c->accepted && s->handler.on_close)
                s->handler.on_close(c, s->arg);
        state_leave(c);
        tally_unref(c->user);
        io_close(&c->io);
        loop_timer_free(c->timer);
        reset_request(&c->request);
        buf_done(&c->request.extra);
        upload_drop(c);
        receive_drop(c);
        if (c->peer)
                peer_done(c->peer);
        mem_free(c->peer);
        mem_free(c);
}

void conn_drain(struct http_conn *c)
{
        if (c->state == CONN_STREAM) {
                tell_gone(c);
                conn_end_stream(c);
                return;
        }
        if (c->state != CONN_IDLE)
                return; /* closes after its answer */
        on_readable(c); /* a request that is here already is still answered */
        if (c->state != CONN_IDLE)
                return;
        /* A client that keeps its connection may be sending right now: cut off, it could not know whether that was done. */
        state_set_deadline(c, clock_boottime_usec() + DRAIN_USEC);
}
