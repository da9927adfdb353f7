/* tests/verify/fuzz/fuzz_lk_streams.c: what the agent's socket sends to its clients: the same answer and the same events however the bytes are cut. */
#include <string.h>

#include "common/client/lk_members.h"
#include "common/client/lk_reply.h"
#include "common/client/lk_stream.h"
#include "tests/verify/fuzz/fuzz.h"

#define EVENT_MAX 512

struct seen {
        unsigned heads, bodies, events;
        size_t body_len;
        uint64_t sum;
        int end;
};

static void add(struct seen *s, const char *bytes, size_t len)
{
        for (size_t i = 0; i < len; i++)
                s->sum = (s->sum ^ (unsigned char)bytes[i]) * UINT64_C(1099511628211);
}

static void on_head(struct seen *s, int status)
{
        must(status >= 200 && status <= 999 && s->heads == 0);
        s->heads++;
        s->sum += (unsigned)status;
}

static void on_body(struct seen *s, const char *bytes, size_t len)
{
        must(s->heads == 1 && len > 0);
        s->body_len += len;
        add(s, bytes, len);
}

static void on_event(struct seen *s, const struct lk_stream *stream)
{
        must(stream->data.len <= EVENT_MAX && *stream->type != '\0');
        s->events++;
        add(s, stream->type, strlen(stream->type) + 1);
        add(s, stream->id, strlen(stream->id) + 1);
        add(s, stream->data.p, stream->data.len);
}

static int feed_reply(struct lk_reply *r, const char *bytes, size_t len, struct seen *s)
{
        for (;;) {
                const char *piece;
                size_t used, piece_len;
                int step = lk_reply_next(r, bytes, len, &used, &piece, &piece_len);

                if (step != LK_REPLY_HEAD && step != LK_REPLY_BODY)
                        return step;
                must(used <= len);
                bytes += used;
                len -= used;
                if (step == LK_REPLY_HEAD)
                        on_head(s, r->status);
                else
                        on_body(s, piece, piece_len);
        }
}

static struct seen read_reply(const char *bytes, size_t size, size_t step)
{
        struct lk_reply r = {0};
        struct seen s = {0};

        for (size_t at = 0; at < size && s.end == LK_REPLY_MORE; at += step)
                s.end = feed_reply(&r, bytes + at, size - at < step ? size - at : step, &s);
        if (s.end == LK_REPLY_MORE)
                s.end = lk_reply_end(&r);
        must(s.end == LK_REPLY_DONE || s.end < 0);
        return s;
}

static int feed_stream(struct lk_stream *stream, const char *bytes, size_t len, struct seen *s)
{
        for (;;) {
                size_t used;
                int r = lk_stream_next(stream, bytes, len, &used);

                must(used <= len);
                if (r != 1)
                        return r;
                bytes += used;
                len -= used;
                on_event(s, stream);
        }
}

static struct seen read_events(const char *bytes, size_t size, size_t step)
{
        struct lk_stream stream = {.line.max = EVENT_MAX, .data.max = EVENT_MAX};
        struct seen s = {0};

        for (size_t at = 0; at < size && s.end == 0; at += step)
                s.end = feed_stream(&stream, bytes + at, size - at < step ? size - at : step, &s);
        lk_stream_done(&stream);
        return s;
}

static void read_members(const char *bytes, size_t size)
{
        struct lk_members m;

        if (lk_members_read(&m, bytes, size) < 0)
                return;
        for (size_t i = 0; i < m.len; i++)
                must(m.items[i].text[m.items[i].len] == '\0' && m.items[i].text >= m.bytes);
        lk_members_done(&m);
}

static void must_be_same(const struct seen *a, const struct seen *b)
{
        must(a->end == b->end && a->heads == b->heads);
        if (a->end >= 0) /* what came before an error may depend on where it was met */
                must(a->body_len == b->body_len && a->events == b->events && a->sum == b->sum);
}

/* The first byte is the size of the pieces. */
int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
        struct seen whole, cut;
        const char *bytes;
        size_t step;

        if (size < 1)
                return 0;
        step = 1 + data[0] % 16;
        bytes = (const char *)data + 1;
        size--;
        whole = read_reply(bytes, size, size + 1);
        cut = read_reply(bytes, size, step);
        must_be_same(&whole, &cut);
        whole = read_events(bytes, size, size + 1);
        cut = read_events(bytes, size, step);
        must_be_same(&whole, &cut);
        read_members(bytes, size);
        return 0;
}
