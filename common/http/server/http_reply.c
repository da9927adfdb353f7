/* common/http/server/http_reply.c: what a handler can answer: whole answers and streams. */
#include "common/http/server/http_server.h"

#include <string.h>

#include "common/http/server/http_answer.h"
#include "common/http/server/http_conn.h"
#include "common/http/server/http_state.h"
#include "common/log.h"
#include "common/secret.h"

/* A reference needs two buffer blocks of its own, so a shorter secret takes less memory as a copy. */
#define SHARED_PIECE_MIN 4096

/* May this request be answered now, from this state? Not that of a doomed connection, which may not know it yet. */
static bool may_answer(const struct http_request *r, enum conn_state state)
{
        const struct http_conn *c = request_conn(r);

        if (r->open && c->state == state)
                return true;
        if (!r->open || c->state != CONN_DOOMED)
                log_error("http: a request was answered twice, or after it was closed");
        return false;
}

/* An answer that nobody will get. There is no on_gone either. */
static void drop_answer(struct http_request *r)
{
        if (request_conn(r)->state == CONN_DOOMED)
                r->open = false;
}

void http_reply_header(struct http_request *r, const char *name, const char *value)
{
        for (const char *p = value; *p; p++) {
                if (((unsigned char)*p >= ' ' && *p != 0x7f) || *p == '\t')
                        continue;
                log_error("http: header field %s contains a control character and is omitted", name);
                return;
        }
        buf_str(&r->extra, name);
        buf_add(&r->extra, ": ", 2);
        buf_str(&r->extra, value);
        buf_add(&r->extra, "\r\n", 2);
}

void http_reply_close(struct http_request *r)
{
        r->close = true;
}

static struct iovec part(const void *bytes, size_t len)
{
        return (struct iovec){(void *)(uintptr_t)bytes, len};
}

static void reply(struct http_request *r, int status, const char *type, const struct iovec *body, int parts)
{
        struct http_conn *c = request_conn(r);

        if (!may_answer(r, CONN_BUSY)) {
                drop_answer(r);
                return;
        }
        answer_whole(c, status, type, body, parts, conn_ends(c));
        conn_answered(c);
}

void http_reply(struct http_request *r, int status, const char *type, const void *body, size_t len)
{
        struct iovec whole = part(body, len);

        reply(r, status, type, &whole, 1);
}

void http_reply_secret(struct http_request *r, int status, const char *type, const char *before,
                       const struct secret *secret, const char *after)
{
        struct iovec body[ANSWER_PARTS_MAX] = {part(before, strlen(before)),
                                               part(secret_bytes(secret), secret_len(secret)),
                                               part(after, strlen(after))};

        r->answer = secret;
        reply(r, status, type, body, ANSWER_PARTS_MAX);
        r->answer = NULL;
}

void http_stream_begin(struct http_request *r, int status, const char *type)
{
        struct http_conn *c = request_conn(r);

        if (!may_answer(r, CONN_BUSY))
                return;
        if (r->raw_stream)
                r->close = true; /* HTTP/1.0: the end of the connection is the end of the body */
        state_set(c, CONN_STREAM);
        answer_begin_stream(c, status, type, conn_ends(c));
        if (c->eof)
                state_doom(c, "the peer closed it");
}

static void write_piece(struct http_request *r, const struct iovec *body, int parts)
{
        struct http_conn *c = request_conn(r);
        size_t len = answer_len(body, parts);

        if (len == 0 || !may_answer(r, CONN_STREAM) || r->bodiless)
                return;
        if (io_unsent(&c->io) == 0)
                c->oversized_len = 0;
        /* One piece always fits, however long, and does not count against the pieces that follow while it drains. */
        if (io_unsent(&c->io) > c->server->limits.unsent_max + c->oversized_len) {
                state_doom(c, "the peer does not read its stream");
                return;
        }
        if (len > c->server->limits.unsent_max && len > c->oversized_len)
                c->oversized_len = len;
        answer_piece(c, body, parts);
}

void http_stream_write(struct http_request *r, const void *bytes, size_t len)
{
        struct iovec whole = part(bytes, len);

        write_piece(r, &whole, 1);
}

void http_stream_write_secret(struct http_request *r, const char *before, const struct secret *secret,
                              const char *after)
{
        struct iovec body[ANSWER_PARTS_MAX] = {part(before, strlen(before)),
                                               part(secret_bytes(secret), secret_len(secret)),
                                               part(after, strlen(after))};

        r->answer = secret_len(secret) >= SHARED_PIECE_MIN ? secret : NULL;
        write_piece(r, body, ANSWER_PARTS_MAX);
        r->answer = NULL;
}

void http_stream_end(struct http_request *r)
{
        struct http_conn *c = request_conn(r);

        if (may_answer(r, CONN_STREAM))
                conn_end_stream(c);
        else
                drop_answer(r);
}

size_t http_stream_unsent(const struct http_request *r)
{
        return io_unsent(&request_conn(r)->io);
}
