/* common/http/server/http_answer.c: see http_answer.h. */
#include "common/http/server/http_answer.h"

#include <errno.h>
#include <stdio.h>
#include <string.h>
#include <time.h>

#include "common/http/server/http_held.h"
#include "common/http/server/http_progress.h"
#include "common/http/server/http_state.h"
#include "common/http/server/http_status.h"
#include "common/parse.h"
#include "common/secret.h"

#define TYPE_MAX 200

static const char crlf[] = "\r\n";

/* --- the way out --- */

static void send_parts(struct http_conn *c, struct iovec *iov, int n)
{
        int r;

        if (c->state == CONN_DOOMED)
                return;
        r = io_write(&c->io, iov, n, c->request.answer);
        state_count_held(c);
        if (r < 0)
                state_doom(c, r == -ENOMEM ? "out of memory" : "sending failed");
        if (r <= 0)
                return;
        progress_look(c);
        if (secret_is_watched(c->request.answer))
                progress_watch_budget(c);
        held_trim(c);
}

static void send_text(struct http_conn *c, const char *text)
{
        send_parts(c, &(struct iovec){(void *)(uintptr_t)text, strlen(text)}, 1);
}

/* --- heads --- */

struct head { /* large enough for all that is written into it below */
        char bytes[512 + TYPE_MAX];
        size_t len;
};

static void add(struct head *h, const char *text, size_t len)
{
        memcpy(h->bytes + h->len, text, len);
        h->len += len;
}

static void add_str(struct head *h, const char *text)
{
        add(h, text, strlen(text));
}

static void add_number(struct head *h, size_t n)
{
        h->len += parse_u64_write(n, h->bytes + h->len);
}

/* RFC 9110 5.6.7, once a second. By hand: strftime() speaks the locale's language. */
static const char *date(struct http_server *s)
{
        static const char days[7][4] = {"Sun", "Mon", "Tue", "Wed", "Thu", "Fri", "Sat"};
        static const char months[12][4] = {"Jan", "Feb", "Mar", "Apr", "May", "Jun",
                                           "Jul", "Aug", "Sep", "Oct", "Nov", "Dec"};
        time_t now = time(NULL);
        struct tm tm;

        if (now == s->date_sec || !gmtime_r(&now, &tm))
                return s->date;
        s->date_sec = now;
        (void)snprintf(s->date, sizeof(s->date), "%s, %02u %s %04u %02u:%02u:%02u GMT", days[(unsigned)tm.tm_wday % 7],
                       (unsigned)tm.tm_mday % 100, months[(unsigned)tm.tm_mon % 12],
                       (unsigned)(tm.tm_year + 1900) % 10000, (unsigned)tm.tm_hour % 100, (unsigned)tm.tm_min % 100,
                       (unsigned)tm.tm_sec % 100);
        return s->date;
}

static void begin_head(struct http_conn *c, struct head *h, int status, const char *type)
{
        const char *text = http_status_text(status);

        h->len = 0;
        add_str(h, "HTTP/1.1 ");
        add_number(h, (size_t)status);
        add_str(h, " ");
        add_str(h, text);
        add_str(h, "\r\nDate: ");
        add_str(h, date(c->server));
        if (type && strlen(type) <= TYPE_MAX) {
                add_str(h, "\r\nContent-Type: ");
                add_str(h, type);
        }
        add_str(h, "\r\n");
}

/* The head, the handler's own fields, and the body: one system call, nothing copied unless the kernel's buffer is full. */
static void send_head(struct http_conn *c, struct head *h, const struct iovec *body, int parts)
{
        const struct buf *extra = &c->request.extra;
        struct iovec iov[3 + ANSWER_PARTS_MAX];
        int n = 0;

        if (extra->len == 0)
                add_str(h, "\r\n");
        iov[n++] = (struct iovec){h->bytes, h->len};
        if (extra->len) {
                iov[n++] = (struct iovec){extra->data, extra->len};
                iov[n++] = (struct iovec){(void *)(uintptr_t)crlf, 2};
        }
        for (int i = 0; i < parts; i++)
                if (body[i].iov_len)
                        iov[n++] = body[i];
        send_parts(c, iov, n);
}

size_t answer_len(const struct iovec *body, int parts)
{
        size_t len = 0;

        for (int i = 0; i < parts; i++)
                len += body[i].iov_len;
        return len;
}

void answer_whole(struct http_conn *c, int status, const char *type, const struct iovec *body, int parts, bool close)
{
        struct head h;
        bool none = status == 204 || status == 304; /* RFC 9110 6.4.1, 8.6: neither body nor length */

        begin_head(c, &h, status, none ? NULL : type);
        if (!none) {
                add_str(&h, "Content-Length: ");
                add_number(&h, answer_len(body, parts));
                add_str(&h, "\r\n");
        }
        if (close)
                add_str(&h, "Connection: close\r\n");
        send_head(c, &h, body, none || c->request.bodiless ? 0 : parts);
}

void answer_begin_stream(struct http_conn *c, int status, const char *type, bool close)
{
        struct head h;

        begin_head(c, &h, status, type);
        if (!c->request.raw_stream)
                add_str(&h, "Transfer-Encoding: chunked\r\n");
        if (close)
                add_str(&h, "Connection: close\r\n");
        send_head(c, &h, NULL, 0);
}

/* --- what follows a head, or goes before it --- */

void answer_piece(struct http_conn *c, const struct iovec *body, int parts)
{
        char size[20];
        int size_len = snprintf(size, sizeof(size), "%zx\r\n", answer_len(body, parts));
        struct iovec iov[2 + ANSWER_PARTS_MAX] = {{size, (size_t)size_len}};

        memcpy(iov + 1, body, (size_t)parts * sizeof(*body));
        iov[1 + parts] = (struct iovec){(void *)(uintptr_t)crlf, 2};
        if (c->request.raw_stream)
                send_parts(c, iov + 1, parts);
        else
                send_parts(c, iov, parts + 2);
}

void answer_end_stream(struct http_conn *c)
{
        if (!c->request.raw_stream && !c->request.bodiless)
                send_text(c, "0\r\n\r\n");
}

void answer_continue(struct http_conn *c)
{
        send_text(c, "HTTP/1.1 100 Continue\r\n\r\n");
}
