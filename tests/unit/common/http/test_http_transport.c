/* tests/unit/common/http/test_http_transport.c: what holds for HTTP whatever lies below it: each test runs over TCP, UNIX sockets and TLS. */
#include <poll.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>
#include <sys/ioctl.h>
#include <sys/socket.h>
#include <unistd.h>

#include <cmocka.h>
#include <openssl/ssl.h>

#include "common/clock.h"
#include "common/http/server/http_hello.h"
#include "common/mem.h"
#include "tests/unit/support/support_clock.h"
#include "tests/unit/support/support_http.h"

#define GET(path) "GET " path " HTTP/1.1\r\nHost: a\r\n\r\n"
#define HELLO     "\r\n\r\nhello\n"
#define POST      "POST /echo HTTP/1.1\r\nHost: a\r\nContent-Length: 7\r\n\r\nbody=%02u"

static unsigned count(const struct http_client_raw *c, const char *text)
{
        unsigned n = 0;
        const char *p = buf_text(&c->received), *end = p + c->received.len;

        while ((p = memmem(p, (size_t)(end - p), text, strlen(text)))) {
                p += strlen(text);
                n++;
        }
        return n;
}

static void pipeline(struct http_client_raw *c, const char *request, unsigned n)
{
        cleanup_buf struct buf b = BUF_INIT;

        for (unsigned i = 0; i < n; i++)
                buf_str(&b, request);
        raw_send_bytes(c, b.data, b.len);
}

static void reset(struct http_client_raw *c)
{
        struct linger now = {1, 0};

        assert_int_equal(setsockopt(c->fd, SOL_SOCKET, SO_LINGER, &now, sizeof(now)), 0);
        raw_close(c);
}

/* --- pipelines --- */

static void long_pipelines_are_answered_whole(void **state)
{
        static const unsigned lengths[] = {1, 2, 300, 975, 5000};
        struct http_scene *s = *state;

        http_scene_start(s, s->transport);
        for (size_t i = 0; i < array_len(lengths); i++) {
                struct http_client_raw *c = http_scene_client(s);

                pipeline(c, GET("/api/v1/notes/and-so-on"), lengths[i]);
                wait_for(s, count(c, HELLO) == lengths[i]);
                raw_close(c);
        }
}

static void long_pipelines_of_bodies_are_answered_whole(void **state)
{
        struct http_scene *s = *state;
        struct http_client_raw *c;
        cleanup_buf struct buf b = BUF_INIT;
        unsigned n = 0, at = 0;

        http_scene_start(s, s->transport);
        c = http_scene_client(s);
        while (b.len < 150000)
                buf_printf(&b, POST, n++ % 100);
        raw_send_bytes(c, b.data, b.len);
        wait_for(s, count(c, "\r\n\r\nbody=") == n);
        for (const char *p = c->received.data; (p = strstr(p, "body=")); p += 7, at++)
                assert_int_equal((p[5] - '0') * 10 + p[6] - '0', at % 100);
}

/* Each answer comes later than its request, from the loop: what the transport has read ahead is gone on with nevertheless. */
static void pipelines_of_slow_answers_go_on(void **state)
{
        struct http_scene *s = *state;
        struct http_client_raw *c;

        http_scene_start(s, s->transport);
        c = http_scene_client(s);
        pipeline(c, GET("/later"), 400);
        for (unsigned i = 0; i < 400; i++) {
                wait_for(s, s->held);
                http_reply(s->held, 200, "text/plain", "late\n", 5);
                s->held = NULL;
        }
        wait_for(s, count(c, "late\n") == 400);
        http_scene_assert_at_rest(s);
}

static void a_pipeline_that_is_left_alone_leaves_the_server_at_rest(void **state)
{
        struct http_scene *s = *state;
        struct http_client_raw *other;
        unsigned asked = 0;

        http_scene_start(s, s->transport);
        other = http_scene_client(s);
        for (unsigned ending = 0; ending < 3; ending++) {
                struct http_client_raw *c = http_scene_client(s);

                raw_send(c, GET("/later"));
                wait_for(s, s->held);
                pipeline(c, GET("/x"), 975);
                http_scene_assert_at_rest(s); /* it waits for its answer, with more behind */
                if (ending == 0)
                        raw_close(c);
                else if (ending == 1)
                        reset(c);
                else
                        raw_shut(c);
                for (unsigned i = 0; i < 10; i++) { /* not one more answer alone */
                        raw_send(other, GET("/x"));
                        asked++;
                        wait_for(s, count(other, HELLO) == asked);
                }
                http_scene_assert_at_rest(s);
                if (s->held)
                        http_reply(s->held, 200, "text/plain", "late\n", 5);
                s->held = NULL;
                if (ending == 2)
                        wait_for(s, c->closed && count(c, HELLO) == 975);
                wait_for(s, http_server_conns(s->server) == 1);
                raw_close(c);
        }
}

/* --- how a byte stream may be cut --- */

static void requests_in_any_cuts(void **state)
{
        static const char request[] = GET("/x") "POST /echo HTTP/1.1\r\nHost: a\r\nTransfer-Encoding: chunked\r\n\r\n"
                                                "3\r\nabc\r\n0\r\n\r\n" GET("/x");
        struct http_scene *s = *state;

        http_scene_start(s, s->transport);
        for (size_t step = 1; step < sizeof(request); step += 7) {
                struct http_client_raw *c = http_scene_client(s);

                for (size_t done = 0; done < sizeof(request) - 1; done += step) {
                        size_t left = sizeof(request) - 1 - done;

                        raw_send_bytes(c, request + done, left < step ? left : step);
                        http_scene_turn(s);
                }
                wait_for(s, count(c, HELLO) == 2 && raw_has(c, "\r\n\r\nabcHTTP/1.1 200"));
                raw_close(c);
        }
}

/* --- ends --- */

/* The client has said all that it will, and reads on: it gets all of a long answer, however slowly it reads. */
static void half_closed_client_gets_all_of_a_long_answer(void **state)
{
        struct http_scene *s = *state;
        struct http_client_raw *c;

        s->limits.request_usec = 10 * USEC_PER_SEC;
        http_scene_start(s, s->transport);
        c = http_scene_client(s);
        c->paused = true;
        raw_send(c, GET("/big"));
        wait_for(s, s->requests == 1);
        raw_shut(c);
        for (unsigned i = 0; i < 20; i++)
                http_scene_turn(s);
        c->paused = false;
        wait_for(s, c->closed || c->reset);
        assert_true(c->closed);
        assert_true(c->received.len > HTTP_SCENE_BIG);
}

static void client_that_resets_amid_its_answer_is_gone_at_once(void **state)
{
        struct http_scene *s = *state;
        struct http_client_raw *c;

        http_scene_start(s, s->transport);
        c = http_scene_client(s);
        c->paused = true;
        raw_send(c, GET("/big"));
        wait_for(s, s->requests == 1);
        http_scene_turn(s);
        assert_int_equal(http_server_conns(s->server), 1);
        reset(c);
        for (unsigned i = 0; i < 100 && http_server_conns(s->server) > 0; i++)
                http_scene_turn(s);
        assert_int_equal(http_server_conns(s->server), 0);
}

static void client_that_resets_behind_its_request_is_gone_at_once(void **state)
{
        struct http_scene *s = *state;

        http_scene_start(s, s->transport);
        for (unsigned i = 0; i < 6; i++) {
                struct http_client_raw *c = http_scene_client(s);

                raw_send(c, "GET ");
                for (unsigned k = 0; k < 20; k++)
                        http_scene_turn(s);
                if (i & 1)
                        pipeline(c, GET("/later"), 1 + i);
                else
                        raw_send(c, "/later HTTP/1.1\r\nHost: a\r\n\r\n");
                if (i > 2)
                        wait_for(s, s->held || s->requests > 0 || i > 3);
                reset(c);
                s->requests = 0;
        }
        for (unsigned i = 0; i < 200 && (http_server_conns(s->server) > 0 || s->accepted < 6); i++)
                http_scene_turn(s);
        assert_int_equal(s->accepted, 6);
        assert_int_equal(http_server_conns(s->server), 0);
}

static void last_answer_arrives_though_more_is_on_its_way(void **state)
{
        static const char *const requests[] = {
                "GET /x HTTP/1.1\r\nHost: a\r\nConnection: close\r\n\r\n",
                "GET /x HTTP/1.0\r\n\r\n",
                GET("/last"),
        };
        struct http_scene *s = *state;
        char more[20000];

        memset(more, 'x', sizeof(more));
        http_scene_start(s, s->transport);
        for (size_t i = 0; i < array_len(requests); i++) {
                struct http_client_raw *c = http_scene_client(s);

                c->paused = true;
                raw_send(c, requests[i]);
                wait_for(s, s->requests == i + 1);
                raw_send_bytes(c, more, sizeof(more)); /* unread, it would turn the close into a reset */
                for (unsigned k = 0; k < 5; k++)
                        http_scene_turn(s);
                raw_send_bytes(c, more, sizeof(more));
                c->paused = false;
                wait_for(s, c->closed || c->reset);
                assert_true(raw_has(c, i == 2 ? "\r\n\r\nlast\n" : HELLO));
                assert_false(c->reset);
                raw_close(c);
        }
}

/* --- between two requests --- */

static void stray_empty_lines_are_no_request(void **state)
{
        static const char *const strays[] = {"\r\n", "\r", "\r\n\r\n", "\n", "\r\n\r\n\n\r\n\r"};
        struct http_scene *s = *state;

        s->limits.receive_usec = 100 * USEC_PER_MSEC;
        s->limits.idle_usec = 300 * USEC_PER_MSEC;
        http_scene_start(s, s->transport);
        for (size_t i = 0; i < array_len(strays); i++) {
                struct http_client_raw *c = http_scene_client(s);

                raw_send(c, "POST /echo HTTP/1.1\r\nHost: a\r\nContent-Length: 5\r\n\r\nhello");
                raw_send(c, strays[i]);
                wait_for(s, raw_has(c, "\r\n\r\nhello"));
                http_scene_pass(s, 150 * USEC_PER_MSEC);
                assert_int_equal(count(c, "HTTP/1.1 "), 1);
                raw_send(c, strays[i][strlen(strays[i]) - 1] == '\r' ? "\n" GET("/x") : GET("/x"));
                wait_for(s, count(c, HELLO) == 1);
                http_scene_pass(s, s->limits.idle_usec);
                wait_for(s, c->closed); /* idle, without a word */
                assert_false(raw_has(c, "408"));
                raw_close(c);
        }
}

/* The last answer says so, though empty lines came behind its request. */
static void stray_empty_lines_before_the_end_are_no_request(void **state)
{
        struct http_scene *s = *state;
        struct http_client_raw *c;

        http_scene_start(s, s->transport);
        c = http_scene_client(s);
        raw_send(c, GET("/later") "\r\n\r\n\n");
        raw_shut(c);
        wait_for(s, s->held);
        for (unsigned i = 0; i < 5; i++)
                http_scene_turn(s);
        http_reply(s->held, 200, "text/plain", "late\n", 5);
        s->held = NULL;
        wait_for(s, c->closed);
        assert_true(raw_has(c, "late\n"));
        if (s->transport != OVER_TLS) /* over TLS the end stands behind bytes that are not read before the answer */
                assert_true(raw_has(c, "Connection: close\r\n"));
}

/* --- streams that are drained --- */

static void on_drained(void *arg)
{
        ((struct http_scene *)arg)->drained++;
}

static void stop(struct http_scene *s)
{
        for (size_t i = 0; i < HTTP_SCENE_CLIENTS; i++)
                raw_close(&s->clients[i]);
        s->server = http_server_free(s->server);
        s->gone = 0;
}

/* However it is framed a stream ends as what it is: with a last chunk where there were chunks, else with nothing. */
static void drained_streams_end_as_what_they_are(void **state)
{
        static const struct {
                const char *request, *end;
        } rows[] = {
                {"GET /stream HTTP/1.1\r\nHost: a\r\n\r\n", "5\r\nwords\r\n0\r\n\r\n"},
                {"GET /stream HTTP/1.0\r\n\r\n", "\r\n\r\nwords"},
                {"HEAD /stream HTTP/1.1\r\nHost: a\r\n\r\n", "\r\nTransfer-Encoding: chunked\r\n\r\n"},
                {"HEAD /stream HTTP/1.0\r\n\r\n", "\r\nConnection: close\r\n\r\n"},
        };
        struct http_scene *s = *state;

        for (size_t i = 0; i < array_len(rows); i++) {
                struct http_client_raw *c;
                size_t len = strlen(rows[i].end);

                http_scene_start(s, s->transport);
                c = http_scene_client(s);
                raw_send(c, rows[i].request);
                wait_for(s, s->held);
                http_stream_write(s->held, "words", 5);
                http_server_drain(s->server, on_drained, s);
                s->held = NULL;
                wait_for(s, c->closed);
                assert_true(c->received.len > len);
                assert_memory_equal(c->received.data + c->received.len - len, rows[i].end, len);
                assert_int_equal(s->gone, 1);
                stop(s);
        }
}

/* --- handshakes --- */

static size_t real_hello(unsigned char *bytes, size_t cap)
{
        SSL_CTX *ctx = SSL_CTX_new(TLS_client_method());
        SSL *ssl = SSL_new(ctx);
        BIO *bio = BIO_new(BIO_s_mem());
        int len;

        SSL_set_bio(ssl, BIO_new(BIO_s_mem()), bio);
        assert_int_equal(SSL_connect(ssl), -1);
        len = BIO_read(bio, bytes, (int)cap);
        SSL_free(ssl);
        SSL_CTX_free(ctx);
        assert_true(len > 100);
        return (size_t)len;
}

/* Its handshake is under way: the server's first words are there, and it has not been closed. */
static bool shakes(int fd)
{
        struct pollfd p = {.fd = fd, .events = POLLRDHUP};
        int waiting = 0;

        return ioctl(fd, FIONREAD, &waiting) == 0 && waiting > 0 && poll(&p, 1, 0) == 0;
}

/* 256 at most shake hands at once. More have said their ClientHello and nothing more: others get their turn in spite of them. */
static void handshakes_that_are_left_make_way(void **state)
{
        enum { LEFT = 300, SHAKING_MAX = 256 };
        struct http_scene *s = *state;
        unsigned char hello[4096];
        size_t len = real_hello(hello, sizeof(hello)), most = 0;
        struct http_client_raw *c[3];
        int fds[LEFT];

        s->limits.conns_max = LEFT + 10;
        s->limits.receive_usec = 120 * USEC_PER_SEC; /* their own end is far away */
        http_scene_start(s, OVER_TLS);
        for (size_t i = 0; i < LEFT; i++) {
                struct http_client_raw *left;

                s->transport = OVER_TCP; /* what the client speaks */
                left = http_scene_client(s);
                raw_send_bytes(left, hello, len);
                fds[i] = dup(left->fd);
                assert_true(fds[i] >= 0);
                raw_close(left);
                http_scene_turn(s);
        }
        s->transport = OVER_TLS;
        wait_for(s, s->accepted == LEFT);
        for (unsigned turn = 0; turn < 20; turn++) {
                size_t shaking = 0;

                for (size_t i = 0; i < LEFT; i++)
                        shaking += shakes(fds[i]);
                most = shaking > most ? shaking : most;
                http_scene_turn(s);
        }
        assert_int_equal(most, SHAKING_MAX);
        for (size_t i = 0; i < array_len(c); i++) {
                c[i] = http_scene_client(s);
                raw_send(c[i], GET("/x"));
                wait_for(s, count(c[i], HELLO) == 1);
        }
        for (size_t i = 0; i < LEFT; i++)
                close(fds[i]);
        wait_for(s, http_server_conns(s->server) == array_len(c));
        http_scene_assert_at_rest(s);
}

/* --- who makes way --- */

static bool is_vital(const struct http_request *r, void *arg)
{
        (void)arg;
        return strcmp(http_request_path(r), "/healthz") == 0;
}

/* All places are held by clients that read nothing: health is answered at once, and others as soon as that is seen. */
static void clients_that_read_nothing_make_way(void **state)
{
        struct http_scene *s = *state;
        struct http_client_raw *deaf[5], *slow, *c;

        s->limits.conns_max = 6;
        s->limits.conns_kept = 1;
        s->limits.evict_idle = true;
        s->is_vital = is_vital;
        http_scene_start(s, s->transport);
        slow = http_scene_client(s);
        slow->paused = true;
        raw_send(slow, GET("/big"));
        wait_for(s, s->requests == 1); /* It is the oldest, so only its progress protects it. */
        for (size_t i = 0; i < array_len(deaf); i++) {
                deaf[i] = http_scene_client(s);
                deaf[i]->paused = true;
                raw_send(deaf[i], GET("/big"));
        }
        wait_for(s, s->requests == 6);
        c = http_scene_client(s);
        raw_send(c, GET("/healthz"));
        wait_for(s, raw_has(c, HELLO));
        raw_close(c);
        for (unsigned i = 0; i < 4; i++) {
                stepped_pass(s->loop, 500 * USEC_PER_MSEC);
                /* A UNIX socket shows progress only when one of the kernel's buffers has been read completely. */
                for (unsigned k = 0; k < (s->transport == OVER_UNIX ? 4 : 1); k++)
                        raw_read_some(slow);
        }
        for (size_t i = 0; i < array_len(deaf); i++) { /* each newcomer takes the place of a deaf one */
                c = http_scene_client(s);
                raw_send(c, GET("/later"));
                wait_for(s, s->held);
                http_reply(s->held, 200, "text/plain", "late\n", 5);
                s->held = NULL;
                wait_for(s, raw_has(c, "late\n"));
                raw_send(c, GET("/big")); /* and keeps it */
                c->paused = true;
                wait_for(s, strcmp(s->last_path, "/big") == 0);
        }
        assert_int_equal(http_server_conns(s->server), 6);
        slow->paused = false;
        wait_for(s, slow->received.len > HTTP_SCENE_BIG);
}

/* On a kept place what is no question of health is refused, and the place is soon free again. */
static void kept_places_are_for_vital_requests(void **state)
{
        struct http_scene *s = *state;
        struct http_client_raw *busy, *c;

        s->limits.conns_max = 1;
        s->limits.conns_kept = 1;
        s->is_vital = is_vital;
        http_scene_start(s, s->transport);
        busy = http_scene_client(s);
        raw_send(busy, GET("/later"));
        wait_for(s, s->held);
        c = http_scene_client(s);
        raw_send(c, GET("/x"));
        wait_for(s, c->closed);
        assert_true(raw_has(c, "HTTP/1.1 503 "));
        raw_close(c);
        c = http_scene_client(s); /* says nothing, for two seconds at most */
        wait_for(s, http_server_conns(s->server) == 2);
        http_scene_pass(s, 2 * USEC_PER_SEC);
        wait_for(s, c->closed);
        raw_close(c);
        c = http_scene_client(s);
        raw_send(c, GET("/healthz"));
        wait_for(s, c->closed);
        assert_true(raw_has(c, HELLO));
        http_reply(s->held, 200, "text/plain", "late\n", 5);
        s->held = NULL;
        wait_for(s, raw_has(busy, "late\n"));
}

/* --- ClientHello --- */

/* Return: what all the bytes together came to, cut into pieces of `step`. */
static enum hello_scan scan(const unsigned char *bytes, size_t len, size_t step)
{
        struct http_hello h = {0};
        enum hello_scan got = HELLO_MORE;

        for (size_t done = 0; done < len && got == HELLO_MORE; done += step)
                got = http_hello_feed(&h, bytes + done, len - done < step ? len - done : step);
        return got;
}

static void a_client_hello_is_found_in_any_cuts(void **state)
{
        unsigned char bytes[4096], records[4096 * 6];
        size_t len = real_hello(bytes, sizeof(bytes)), out;

        (void)state;
        for (size_t step = 1; step <= len; step++) {
                assert_int_equal(scan(bytes, len, step), HELLO_WHOLE);
                assert_int_equal(scan(bytes, len - 1, step), HELLO_MORE);
                out = 0;
                for (size_t done = 5; done < len; done += step) { /* the same message in records of `step` */
                        size_t part = len - done < step ? len - done : step;
                        const unsigned char header[] = {22, 3, 1, (unsigned char)(part >> 8), (unsigned char)part};

                        memcpy(records + out, header, 5);
                        memcpy(records + out + 5, bytes + done, part);
                        out += 5 + part;
                }
                assert_int_equal(scan(records, out, 1), HELLO_WHOLE);
                assert_int_equal(scan(records, out - 1, out), HELLO_MORE);
        }
}

static void a_client_hello_that_announces_too_much_is_refused(void **state)
{
        static const struct {
                unsigned char bytes[24];
                size_t len;
                enum hello_scan got;
        } rows[] = {
                {{22, 3, 1, 0, 39, 1, 1, 0xff, 0xb8}, 9, HELLO_REFUSED},              /* 131,000 */
                {{22, 3, 1, 0x40, 0, 1, 0xff, 0xff, 0xff}, 9, HELLO_REFUSED},         /* 16 MiB */
                {{22, 3, 1, 0x40, 0, 1, 0, 0x40, 1}, 9, HELLO_REFUSED},               /* one more than is taken */
                {{22, 3, 1, 0x40, 0, 1, 0, 0x40, 0}, 9, HELLO_MORE},                  /* as much as is taken */
                {{22, 3, 1, 0, 1, 1, 22, 3, 1, 0, 4, 1, 1, 0, 0}, 14, HELLO_REFUSED}, /* its header in two records */
                {{20, 3, 3, 0, 1, 1, 22, 3, 1, 0, 39, 1, 1, 0xff, 0xb8}, 15, HELLO_REFUSED}, /* behind another record */
                {{22, 3, 1, 0, 6, 1, 0, 0, 2, 'a', 'b', 22, 3, 1, 0, 9, 1, 1, 0, 0},
                 20,
                 HELLO_REFUSED}, /* a second one */
                {{22, 3, 1, 0, 6, 1, 0, 0, 2, 'a', 'b', 22, 3, 1, 0, 9, 16, 1, 0, 0},
                 20,
                 HELLO_WHOLE},                      /* another message */
                {{22, 3, 1, 0, 0}, 5, HELLO_WHOLE}, /* OpenSSL says what is wrong */
                {{'G', 'E', 'T', ' '}, 4, HELLO_WHOLE},
                {{21, 3, 1, 0, 2, 1, 0}, 7, HELLO_WHOLE},
        };

        (void)state;
        for (size_t i = 0; i < array_len(rows); i++) {
                struct http_hello h = {0};
                enum hello_scan got = http_hello_feed(&h, rows[i].bytes, rows[i].len);

                if (got != rows[i].got)
                        fail_msg("row %zu: %d", i, (int)got);
                got = HELLO_MORE;
                h = (struct http_hello){0};
                for (size_t k = 0; k < rows[i].len && got != HELLO_REFUSED; k++)
                        got = http_hello_feed(&h, rows[i].bytes + k, 1);
                assert_int_equal(got, rows[i].got);
        }
}

static void what_is_no_client_hello_is_closed_and_costs_nothing(void **state)
{
        static const struct {
                const char *bytes;
                size_t len;
        } rows[] = {
                {GET("/x"), sizeof(GET("/x")) - 1},
                {"\x16\x03\x01\x00\x27\x01\x01\xff\xb8", 9},
                {"\x16\x03\x01\x00\x05\x01\x00\x00\x01x", 10},
                {"\x15\x03\x01\x00\x02\x01\x00", 7},
                {"\x00\x00\x00\x00\x00\x00", 6},
        };
        struct http_scene *s = *state;

        http_scene_start(s, OVER_TLS);
        for (size_t i = 0; i < array_len(rows); i++) {
                struct http_client_raw *c;

                s->transport = OVER_TCP; /* what the client speaks */
                c = http_scene_client(s);
                raw_send_bytes(c, rows[i].bytes, rows[i].len);
                wait_for(s, s->closed == i + 1);
                raw_close(c);
        }
        assert_int_equal(s->requests, 0);
        assert_int_equal(http_server_conns(s->server), 0);
        http_scene_assert_at_rest(s);
}

int main(void)
{
        const struct CMUnitTest tests[] = {
                HTTP_TEST(long_pipelines_are_answered_whole),
                HTTP_TEST(long_pipelines_of_bodies_are_answered_whole),
                HTTP_TEST(pipelines_of_slow_answers_go_on),
                HTTP_TEST(a_pipeline_that_is_left_alone_leaves_the_server_at_rest),
                HTTP_TEST(requests_in_any_cuts),
                HTTP_TEST(half_closed_client_gets_all_of_a_long_answer),
                HTTP_TEST(client_that_resets_amid_its_answer_is_gone_at_once),
                HTTP_TEST(client_that_resets_behind_its_request_is_gone_at_once),
                HTTP_TEST(last_answer_arrives_though_more_is_on_its_way),
                HTTP_TEST(stray_empty_lines_are_no_request),
                HTTP_TEST(stray_empty_lines_before_the_end_are_no_request),
                HTTP_TEST(drained_streams_end_as_what_they_are),
                HTTP_TEST_OVER(tls, handshakes_that_are_left_make_way),
                HTTP_TEST(clients_that_read_nothing_make_way),
                HTTP_TEST(kept_places_are_for_vital_requests),
                cmocka_unit_test(a_client_hello_is_found_in_any_cuts),
                cmocka_unit_test(a_client_hello_that_announces_too_much_is_refused),
                HTTP_TEST_OVER(tls, what_is_no_client_hello_is_closed_and_costs_nothing),
        };

        return cmocka_run_group_tests(tests, NULL, NULL);
}
