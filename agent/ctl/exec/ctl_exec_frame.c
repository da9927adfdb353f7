/* agent/ctl/exec/ctl_exec_frame.c: follows both directions of a relayed connection, to find the pauses between HTTP/1.1 exchanges. Pure. */
#include "agent/ctl/exec/ctl_exec_relay.h"

#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include "common/parse.h"

#define REQUEST_END " HTTP/1.1\r"
#define VERSION     "HTTP/1."
#define OPENING_MAX UINT16_MAX
#define STATUS_AT   9 /* in "HTTP/1.1 200" */

/*
 * The functions that return bool give false for anything that a peer could frame differently. That costs little: the connection
 * just stays with its process.
 */

/* The text begins with a capital letter, which rules out most lines without a call. */
static bool starts_with(const struct exec_frame *f, const char *text)
{
        return (f->line[0] & ~('a' - 'A')) == text[0] && strncasecmp(f->line, text, strlen(text)) == 0;
}

static bool is_between(const struct exec_frame *f)
{
        return f->state == FRAME_START && f->len == 0 && f->skip == 0;
}

static bool read_request_line(struct exec_dialog *d, struct exec_frame *f)
{
        bool is_pipelined = d->awaits_response || !is_between(&d->frames[EXEC_PROGRAM]);

        d->awaits_response = true;
        d->may_omit_body = false;
        d->is_head = strncmp(f->line, "HEAD ", 5) == 0;
        return !is_pipelined && !starts_with(f, "CONNECT ") && memcmp(f->tail, REQUEST_END, sizeof(f->tail)) == 0;
}

static bool read_status_line(const struct exec_dialog *d, struct exec_frame *f)
{
        return d->awaits_response && starts_with(f, "HTTP/1.1 ") &&
               parse_u64(f->line + STATUS_AT, 3, 999, &f->status) == 0 && f->status != 101;
}

static bool read_field(struct exec_dialog *d, struct exec_frame *f)
{
        const char *value = f->line + strcspn(f->line, ":");
        bool is_whole = f->len < sizeof(f->line), is_first = !f->has_len && !f->is_chunked;

        value += strspn(value, ": \t");
        if (starts_with(f, "Content-Length")) {
                f->has_len = true;
                return is_whole && is_first && starts_with(f, "Content-Length:") &&
                       parse_u64(value, strlen(value), INT64_MAX, &f->body_len) == 0;
        }
        if (starts_with(f, "Transfer-Encoding")) {
                f->is_chunked = true;
                return is_whole && is_first && starts_with(f, "Transfer-Encoding:") &&
                       strcasecmp(value, "chunked") == 0;
        }
        if (starts_with(f, "Connection:")) /* After "close", the client may wait for the end of the stream. */
                return is_whole && !strcasestr(value, "close");
        d->may_omit_body = d->may_omit_body || starts_with(f, "Expect");
        return f->line[0] > ' ';
}

static bool end_head(struct exec_dialog *d, struct exec_frame *f)
{
        const struct exec_frame *request = &d->frames[EXEC_CLIENT];
        bool is_response = f == &d->frames[EXEC_PROGRAM];

        f->state = FRAME_START;
        if (is_response && f->status < 200)
                return true;
        if (is_response) {
                d->awaits_response = false;
                /* After an early response, any other client sends the rest of its body, or disconnects. */
                if (request->state == FRAME_FIELDS || (d->may_omit_body && !is_between(request)))
                        return false;
                /* After an early error, the program discards the rest. */
                d->is_accepted_early = !is_between(request) && f->status < 400;
                if (d->is_head || f->status == 204 || f->status == 304)
                        return true;
        }
        f->state = f->is_chunked ? FRAME_SIZE : FRAME_START;
        f->skip = f->body_len;
        return !is_response || f->has_len || f->is_chunked;
}

static bool read_size(struct exec_frame *f)
{
        size_t digits = strspn(f->line, "0123456789abcdefABCDEF");

        f->skip = strtoull(f->line, NULL, 16);
        f->state = f->skip ? FRAME_CHUNK_END : FRAME_TRAILERS;
        return digits > 0 && digits <= 16 && (f->line[digits] == '\0' || f->line[digits] == ';');
}

static bool read_line(struct exec_dialog *d, struct exec_frame *f)
{
        switch (f->state) {
        case FRAME_START:
                f->state = FRAME_FIELDS;
                f->has_len = f->is_chunked = false;
                f->body_len = 0;
                return f == &d->frames[EXEC_CLIENT] ? read_request_line(d, f) : read_status_line(d, f);
        case FRAME_FIELDS: return f->len ? read_field(d, f) : end_head(d, f);
        case FRAME_SIZE: return read_size(f);
        case FRAME_CHUNK_END: f->state = FRAME_SIZE; return f->len == 0;
        default: f->state = f->len ? FRAME_TRAILERS : FRAME_START; return true;
        }
}

static bool read_byte(struct exec_dialog *d, struct exec_frame *f, char c)
{
        bool is_known;

        if (c == '\0' || (c == '\n') != (f->tail[sizeof(f->tail) - 1] == '\r'))
                return false;
        if (c != '\n') {
                memmove(f->tail, f->tail + 1, sizeof(f->tail) - 1);
                f->tail[sizeof(f->tail) - 1] = c;
                if (f->len < sizeof(f->line) - 1 && c != '\r')
                        f->line[f->len] = c;
                f->len++;
                return true;
        }
        f->len--;
        is_known = read_line(d, f);
        f->len = 0;
        memset(f->line, 0, sizeof(f->line));
        memset(f->tail, 0, sizeof(f->tail));
        return is_known;
}

/* Does what read_byte() would for a run of ordinary bytes, but much faster. Return: how many it has taken. */
static size_t read_run(struct exec_frame *f, const char *bytes, size_t len)
{
        size_t n = 0, room = f->len < sizeof(f->line) ? sizeof(f->line) - 1 - f->len : 0;

        while (n < len && (unsigned char)bytes[n] > '\r')
                n++;
        if (n < sizeof(f->tail) || f->tail[sizeof(f->tail) - 1] == '\r')
                return 0;
        if (room)
                memcpy(f->line + f->len, bytes, n < room ? n : room);
        memcpy(f->tail, bytes + n - sizeof(f->tail), sizeof(f->tail));
        f->len += n;
        return n;
}

/* It does not depend on the framing, so it also finds a request behind a PROXY header, or one in FastCGI or uwsgi. */
static void search_opening(struct exec_dialog *d, int from, const char *bytes, size_t len)
{
        if (from == EXEC_PROGRAM && len > 0)
                d->searched = OPENING_MAX;
        for (size_t i = 0; i < len && !d->is_http && d->searched < OPENING_MAX; i++, d->searched++) {
                d->matched = bytes[i] == VERSION[d->matched] ? d->matched + 1 : bytes[i] == VERSION[0];
                d->is_http = d->matched == strlen(VERSION);
        }
}

void exec_dialog_follow(struct exec_dialog *d, int from, const char *bytes, size_t len)
{
        struct exec_frame *f = &d->frames[from];

        d->has_begun = true;
        d->has_responded = d->has_responded || from == EXEC_PROGRAM;
        search_opening(d, from, bytes, len);
        for (size_t at = 0; at < len && !d->is_pinned;) {
                size_t skipped = f->skip < len - at ? (size_t)f->skip : len - at;

                f->skip -= skipped;
                at += skipped;
                at += read_run(f, bytes + at, len - at);
                if (at < len)
                        d->is_pinned = !read_byte(d, f, bytes[at++]);
        }
        if (d->is_pinned && d->is_http)
                exec_pinned_follow(&d->pinned, from == EXEC_PROGRAM, bytes, len);
}

/* A response that has begun without a length may be an endless stream. */
bool exec_dialog_will_end(const struct exec_dialog *d)
{
        const struct exec_frame *response = &d->frames[EXEC_PROGRAM];

        if (d->is_pinned)
                return exec_pinned_will_end(&d->pinned);
        return d->awaits_response || (response->state == FRAME_START && response->skip > 0);
}

/*
 * A server may time out on an incomplete request. Without the framing, only the first request is known to be one, but a client
 * whose later request is dropped must open a new connection.
 */
bool exec_dialog_is_unanswered(const struct exec_dialog *d)
{
        if (d->is_pinned)
                return d->is_http && !d->has_responded;
        return d->awaits_response && is_between(&d->frames[EXEC_CLIENT]);
}

bool exec_dialog_is_idle(const struct exec_dialog *d)
{
        return !d->is_pinned && !d->awaits_response && !d->is_accepted_early && is_between(&d->frames[EXEC_CLIENT]) &&
               is_between(&d->frames[EXEC_PROGRAM]);
}

size_t exec_dialog_status_len(const struct exec_dialog *d, const char *bytes, size_t len)
{
        const char *end = memmem(bytes, len, "\r\n", 2);

        if (d->is_pinned || !d->awaits_response || !is_between(&d->frames[EXEC_PROGRAM]))
                return 0;
        if (!end || end - bytes <= STATUS_AT || memcmp(bytes, "HTTP/1.1 ", STATUS_AT) != 0 || bytes[STATUS_AT] == '1')
                return 0;
        return (size_t)(end - bytes) + 2;
}

/* The framing stops at HTTP/1.0 and at "Connection: close", so this does not use it. A wrong guess costs only one check. */
bool exec_frame_is_server_error(const char *bytes, size_t len)
{
        return len > STATUS_AT && memcmp(bytes, VERSION, strlen(VERSION)) == 0 && bytes[STATUS_AT] == '5';
}
