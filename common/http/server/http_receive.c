/* common/http/server/http_receive.c: see http_receive.h. */
#include "common/http/server/http_receive.h"

#include <errno.h>
#include <string.h>

#include "common/clock.h"
#include "common/http/server/http_answer.h"
#include "common/http/server/http_held.h"
#include "common/http/server/http_state.h"
#include "common/http/server/http_upload.h"
#include "common/mem.h"
#include "common/secret.h"

#define IN_KEEP    ((size_t)4 << 10) /* a larger buffer is not kept between requests */
#define WINDOW_MAX ((size_t)64 << 10)

void receive_drop(struct http_conn *c)
{
        if (c->in.bytes)
                secret_wipe(c->in.bytes, c->in.cap); /* a client may have sent a token where none was asked for */
        mem_free(c->in.bytes);
        c->in = (struct conn_in){0};
        state_count_held(c);
}

static void resize(struct http_conn *c, size_t cap)
{
        struct conn_in *in = &c->in;
        char *bytes = mem_new(cap);

        if (in->bytes) {
                memcpy(bytes, in->bytes, in->end);
                secret_wipe(in->bytes, in->cap);
                mem_free(in->bytes);
        }
        in->bytes = bytes;
        in->cap = cap;
        state_count_held(c);
}

/* An upload passes through the input buffer, which grows with it but stays a small fraction of its size. */
static void widen_for_upload(struct http_conn *c)
{
        size_t window = IN_FIRST + secret_len(c->request.upload) / 16;

        if (window > WINDOW_MAX)
                window = WINDOW_MAX;
        if (c->in.cap - c->in.end < window / 2)
                resize(c, c->in.end + window);
}

/* Return: false: there is none for so much from all clients together. */
static bool make_room(struct http_conn *c)
{
        struct conn_in *in = &c->in;
        size_t body_max = c->state == CONN_BODY ? c->request.body_max : c->server->limits.body_max;
        size_t most = c->server->limits.head_max + body_max + IN_FIRST;
        size_t cap;

        if (in->start > 0) { /* offsets count from start: nobody holds a pointer while we receive */
                memmove(in->bytes, in->bytes + in->start, in->end - in->start);
                in->end -= in->start;
                in->start = 0;
        }
        if (in->end < in->cap)
                return true;
        if (in->cap > 0 && !held_has_room(c))
                return false;
        cap = in->cap ? in->cap * 2 : IN_FIRST;
        if (cap > most)
                cap = in->cap < most ? most : in->cap + IN_FIRST;
        resize(c, cap);
        return true;
}

ssize_t receive_fill(struct http_conn *c)
{
        ssize_t n;

        if (c->request.upload)
                widen_for_upload(c);
        if (c->in.end == c->in.cap && !make_room(c))
                return -ENOBUFS;
        n = io_read(&c->io, c->in.bytes + c->in.end, c->in.cap - c->in.end);
        state_count_held(c);
        if (n > 0) {
                c->in.end += (size_t)n;
                state_heard(c);
        }
        return n;
}

static void begin_request(struct http_conn *c)
{
        if (c->state != CONN_IDLE)
                return;
        c->request.start_usec = clock_monotonic_usec();
        c->request_usec = clock_boottime_usec();
        state_set(c, CONN_HEAD);
}

/*
 * RFC 9112 2.2: clients end a body with an empty line or some, which ask for nothing: an answer would be taken for the next one's.
 * No request can hide in them, and the connection stays idle. Return: is there more?
 */
static bool skip_empty_lines(struct http_conn *c)
{
        while (c->state == CONN_IDLE && c->in.start < c->in.end) {
                const char *p = c->in.bytes + c->in.start;
                size_t len = *p == '\r' ? 2 : 1;

                if (c->in.end - c->in.start < len)
                        return false;
                if (p[len - 1] != '\n')
                        return true;
                c->in.start += len;
        }
        return c->in.start < c->in.end;
}

/* Method, path, query and fields become strings where they lie: what stood behind each is parsed and not needed any more. */
static void end_strings(char *bytes, const struct http_head *h)
{
        bytes[h->method.off + h->method.len] = '\0';
        bytes[h->path.off + h->path.len] = '\0';
        bytes[h->query.off + h->query.len] = '\0';
        for (unsigned i = 0; i < h->fields_len; i++) {
                bytes[h->fields[i].name.off + h->fields[i].name.len] = '\0';
                bytes[h->fields[i].value.off + h->fields[i].value.len] = '\0';
        }
}

static bool is_hand_written(const struct http_conn *c)
{
        const struct http_server *s = c->server;
        const char *start = s->handler.hand_written ? s->handler.hand_written(c, s->arg) : NULL;

        return start && c->in.end - c->in.start >= strlen(start) &&
               memcmp(c->in.bytes + c->in.start, start, strlen(start)) == 0;
}

/* Turns each bare LF of the head into CR LF, so that the parser needs no lenient mode. The head begins with a method. */
static void add_carriage_returns(struct http_conn *c)
{
        for (size_t at = c->scan_pos; at < c->in.end - c->in.start && at < c->server->limits.head_max; at++) {
                char *head = c->in.bytes + c->in.start;

                if (head[at] != '\n')
                        continue;
                if (head[at - 1] != '\r') {
                        if (!make_room(c))
                                return;
                        head = c->in.bytes + c->in.start;
                        memmove(head + at + 1, head + at, c->in.end - c->in.start - at);
                        head[at++] = '\r';
                        c->in.end++;
                }
                if (head[at - 2] == '\n')
                        return;
        }
}

static enum http_scan read_head(struct http_conn *c, struct http_fault *fault)
{
        const struct http_limits *l = &c->server->limits;
        struct http_request *r = &c->request;
        bool is_by_hand = is_hand_written(c);
        enum http_scan got;

        if (is_by_hand)
                add_carriage_returns(c);
        got = http_scan_head(c->in.bytes + c->in.start, c->in.end - c->in.start, l->target_max, l->head_max,
                             &c->scan_pos, &r->head_len, fault);
        if (got != HTTP_SCAN_WHOLE)
                return got;
        if (!http_parse_head(c->in.bytes + c->in.start, r->head_len, &r->head, fault))
                return HTTP_SCAN_REFUSED;
        if (is_by_hand)
                r->head.keep_alive = false;
        if (r->head.target.len > l->target_max) {
                *fault = (struct http_fault){414, "the request target is too long"};
                return HTTP_SCAN_REFUSED;
        }
        end_strings(c->in.bytes + c->in.start, &r->head);
        r->body_max = l->body_max;
        if (c->server->handler.body_max &&
            (r->head.chunked || r->head.length > l->body_max || upload_is_needed(c, (size_t)r->head.length)))
                r->body_max = c->server->handler.body_max(r, c->server->arg);
        if (r->head.length > r->body_max) {
                *fault = (struct http_fault){413, "the request's body is too large"};
                return HTTP_SCAN_REFUSED;
        }
        r->body_len = 0;
        r->total_len = r->head_len;
        c->chunked = (struct http_chunked){0};
        state_set(c, CONN_BODY);
        return HTTP_SCAN_WHOLE;
}

/* The decoded body grows right behind the head; what is not decoded yet follows it. */
static enum http_scan read_chunks(struct http_conn *c, struct http_fault *fault)
{
        struct http_request *r = &c->request;
        char *body = c->in.bytes + c->in.start + r->head_len, *end = c->in.bytes + c->in.end;
        char *out = body + r->body_len;
        size_t used, made;
        enum http_scan got = http_chunked_feed(&c->chunked, out, (size_t)(end - out), out,
                                               r->body_max - r->body_len - secret_len(r->upload), &used, &made, fault);

        if (got == HTTP_SCAN_REFUSED)
                return got;
        memmove(out + made, out + used, (size_t)(end - out) - used);
        c->in.end -= used - made;
        r->body_len += made;
        r->total_len = r->head_len + r->body_len;
        return got;
}

static void say_continue(struct http_conn *c)
{
        if (!c->request.head.expect_continue || c->said_continue)
                return;
        c->said_continue = true;
        answer_continue(c);
}

static enum http_scan read_upload(struct http_conn *c, size_t have, struct http_fault *fault)
{
        struct http_request *r = &c->request;
        size_t missing = (size_t)r->head.length - secret_len(r->upload);
        enum http_scan got = have < missing ? HTTP_SCAN_MORE : HTTP_SCAN_WHOLE;

        if (r->head.chunked)
                got = read_chunks(c, fault);
        else
                r->body_len = have < missing ? have : missing;
        upload_take(c, r->body_len);
        if (got == HTTP_SCAN_WHOLE)
                upload_finish(c);
        return got;
}

static enum http_scan read_body(struct http_conn *c, struct http_fault *fault)
{
        struct http_request *r = &c->request;
        size_t have = c->in.end - c->in.start - r->head_len;
        size_t len = r->head.chunked ? secret_len(r->upload) + have : (size_t)r->head.length;
        const struct http_limits *l = &c->server->limits;
        enum http_scan got;

        if (r->upload || (r->body_max > l->body_max && upload_is_needed(c, len))) {
                if (!upload_reserve(c, len))
                        return HTTP_SCAN_MORE;
                got = read_upload(c, have, fault);
        } else if (r->head.chunked) {
                got = read_chunks(c, fault);
        } else {
                r->body_len = (size_t)r->head.length;
                r->total_len = r->head_len + r->body_len;
                got = have < r->body_len ? HTTP_SCAN_MORE : HTTP_SCAN_WHOLE;
        }
        if (got == HTTP_SCAN_MORE && have == 0) /* RFC 9110 10.1.1: not where the body has begun to come already */
                say_continue(c);
        return got;
}

enum http_scan receive_request(struct http_conn *c, struct http_fault *fault)
{
        enum http_scan got;

        if (c->state != CONN_BODY) {
                if (!skip_empty_lines(c))
                        return HTTP_SCAN_MORE; /* idle, not slow: nothing of a request has come */
                begin_request(c);
                got = read_head(c, fault);
                if (got != HTTP_SCAN_WHOLE)
                        return got;
        }
        return read_body(c, fault);
}

/* --- once it is answered --- */

/* Empty lines are nothing. */
bool receive_has_more(const struct http_conn *c)
{
        size_t pos = c->in.start + c->request.total_len;

        while (pos < c->in.end && (c->in.bytes[pos] == '\r' || c->in.bytes[pos] == '\n'))
                pos++;
        return pos < c->in.end;
}

/* Its first bytes tell, as they came or ended by a NUL since. */
bool receive_is_head(const struct http_conn *c)
{
        const char *method;

        if (c->in.end - c->in.start <= 4)
                return false;
        method = c->in.bytes + c->in.start;
        return memcmp(method, "HEAD", 4) == 0 && (method[4] == ' ' || method[4] == '\0');
}

void receive_use_up(struct http_conn *c)
{
        c->in.start += c->request.total_len;
        secret_wipe(c->in.bytes, c->in.start < c->in.end ? c->in.start : c->in.cap);
        c->scan_pos = 0;
        c->fresh = c->said_continue = false;
        if (c->in.start < c->in.end)
                return;
        c->in.start = c->in.end = 0;
        if (c->in.cap > IN_KEEP)
                receive_drop(c);
}
