/* agent/ctl/ctl_http.c: calls to the agent's socket, blocking, with time limits; nothing that was read stays behind. */
#include "agent/ctl/ctl.h"

#include <errno.h>
#include <poll.h>
#include <string.h>
#include <time.h>

#include "common/client/lk_conn.h"
#include "common/client/lk_stream.h"
#include "common/clock.h"
#include "common/mem.h"
#include "common/secret.h"

#define CALL_TIMEOUT_S   20
#define NOTIFY_TIMEOUT_S 1
#define STREAM_TIMEOUT_S 45 /* the agent says something every 15 s */
#define CONNECT_TRIES    50
#define CONNECT_PAUSE_MS 100

typedef int (*bytes_fn)(const char *bytes, size_t len, void *arg); /* 0; 1: enough; -errno */

static int open_conn(struct lk_conn *c, const char *socket, const char *method, const char *path)
{
        const struct timespec pause = {.tv_nsec = CONNECT_PAUSE_MS * 1000000L};
        cleanup_free char *text = mem_printf("%s %s HTTP/1.1\r\nHost: localhost\r\nUser-Agent: leasekeeper/%s\r\n"
                                             "Accept: */*\r\nConnection: close\r\n%s\r\n",
                                             method, path, LEASEKEEPER_VERSION,
                                             strcmp(method, "POST") == 0 ? "Content-Length: 0\r\n" : "");

        /* A full queue of the listener shows as -EAGAIN: it is emptied many times a second. */
        for (int tries = 0;; tries++) {
                int err = lk_conn_open(c, socket, text, strlen(text));

                if (err != -EAGAIN || tries == CONNECT_TRIES)
                        return err;
                nanosleep(&pause, NULL);
        }
}

/* Until the agent goes on. */
static int wait_for(struct lk_conn *c, int timeout_s)
{
        struct pollfd p = {.fd = c->fd, .events = lk_conn_is_sending(c) ? POLLIN | POLLOUT : POLLIN};
        int r;

        do
                r = poll(&p, 1, timeout_s * 1000);
        while (r < 0 && errno == EINTR);
        return r < 0 ? -errno : r == 0 ? -ETIMEDOUT : 0;
}

/* Up to the head, or through the body. Return: the lk_reply_step that it came to; -errno. */
static int go_on(struct lk_conn *c, int timeout_s, bytes_fn fn, void *arg, bool *ret_enough)
{
        for (;;) {
                int step = lk_conn_next(c), r = 0;

                if (step == LK_REPLY_MORE)
                        r = wait_for(c, timeout_s);
                else if (step == LK_REPLY_BODY)
                        r = fn(c->piece, c->piece_len, arg);
                else
                        return step;
                if (r == 1)
                        *ret_enough = true;
                if (r != 0)
                        return r < 0 ? r : LK_REPLY_DONE;
        }
}

static int keep(const char *bytes, size_t len, void *arg)
{
        return secret_append(arg, bytes, len);
}

/* What follows the head, whole. */
static int read_reply(struct lk_conn *c, struct ctl_reply *ret_reply)
{
        struct secret *body = secret_new(CTL_BODY_MAX);
        bool enough;
        int r = go_on(c, CALL_TIMEOUT_S, keep, body, &enough);

        if (r < 0) {
                secret_free(body);
                return r == -ECONNRESET ? -EPROTO : r;
        }
        *ret_reply = (struct ctl_reply){c->reply.status, body,
                                        c->reply.retry_after[0] ? mem_strdup(c->reply.retry_after) : NULL};
        return 0;
}

static int read_head(struct lk_conn *c, int timeout_s)
{
        bool enough;
        int r = go_on(c, timeout_s, keep, NULL, &enough);

        return r == LK_REPLY_HEAD ? 0 : r == -ECONNRESET ? -EPROTO : r < 0 ? r : -EPROTO;
}

/**
 * ctl_call() - one request, one answer
 * @socket:    the agent's
 * @method:    "GET" or "POST" (without a body)
 * @path:      with its query, percent-encoded
 * @ret_reply: ctl_reply_done() it
 *
 * Return: 0, whatever the status; -ETIMEDOUT, -EPROTO, -EMSGSIZE, other -errno.
 */
int ctl_call(const char *socket, const char *method, const char *path, struct ctl_reply *ret_reply)
{
        struct lk_conn c = LK_CONN_CLOSED;
        int err = open_conn(&c, socket, method, path);

        if (err == 0)
                err = read_head(&c, CALL_TIMEOUT_S);
        if (err == 0)
                err = read_reply(&c, ret_reply);
        lk_conn_close(&c);
        return err;
}

int ctl_notify(const char *socket, const char *path, const char *json)
{
        cleanup_free char *text = mem_printf("POST %s HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n"
                                             "Content-Type: application/json\r\nContent-Length: %zu\r\n\r\n%s",
                                             path, strlen(json), json);
        struct lk_conn c = LK_CONN_CLOSED;
        int err = lk_conn_open(&c, socket, text, strlen(text));

        if (err == 0)
                err = read_head(&c, NOTIFY_TIMEOUT_S);
        lk_conn_close(&c);
        return err;
}

/**
 * ctl_reply_done() - wipes and frees
 * @r: may be all zero
 */
void ctl_reply_done(struct ctl_reply *r)
{
        r->body = secret_free(r->body);
        r->retry_after = mem_free(r->retry_after);
}

/* --- streams --- */

struct events {
        struct lk_stream stream;
        ctl_event_fn fn;
        void *arg;
};

static int split_events(const char *bytes, size_t len, void *arg)
{
        struct events *e = arg;

        for (size_t used; len > 0; bytes += used, len -= used) {
                int r = lk_stream_next(&e->stream, bytes, len, &used);

                if (r < 0)
                        return r;
                if (r == 1 && !e->fn(e->stream.type, e->stream.data.p, e->stream.data.len, e->arg))
                        return 1;
        }
        return 0;
}

/**
 * ctl_stream() - a request whose answer has no end
 * @socket:      the agent's
 * @path:        with its query, percent-encoded
 * @fn:          gets each event
 * @arg:         for fn
 * @ret_refusal: filled where the answer is no 200; status 0 otherwise; ctl_reply_done() it
 *
 * Return: 0: fn has had enough, or a refusal; -EPIPE: the agent ended the stream; else as ctl_call().
 */
int ctl_stream(const char *socket, const char *path, ctl_event_fn fn, void *arg, struct ctl_reply *ret_refusal)
{
        struct events events = {.stream = {.line.max = CTL_BODY_MAX, .data.max = CTL_BODY_MAX}, .fn = fn, .arg = arg};
        struct lk_conn c = LK_CONN_CLOSED;
        bool enough = false;
        int err = open_conn(&c, socket, "GET", path);

        *ret_refusal = (struct ctl_reply){0};
        if (err == 0)
                err = read_head(&c, STREAM_TIMEOUT_S);
        if (err == 0 && c.reply.status != 200) {
                err = read_reply(&c, ret_refusal);
        } else if (err == 0) {
                err = go_on(&c, STREAM_TIMEOUT_S, split_events, &events, &enough);
                err = enough ? 0 : err >= 0 || err == -EPROTO || err == -ECONNRESET ? -EPIPE : err;
        }
        lk_stream_done(&events.stream);
        lk_conn_close(&c);
        return err;
}

json_t *ctl_reply_json(const struct ctl_reply *r)
{
        char error[128];

        return secret_len(r->body) ? json_read(secret_bytes(r->body), secret_len(r->body), error, sizeof(error)) : NULL;
}
