/* tests/unit/agent/ctl/test_ctl_exec_frame.c: when -relay may take a connection away from its process. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <string.h>

#include <cmocka.h>

#include "agent/ctl/exec/ctl_exec_relay.h"

#define GET     "GET / HTTP/1.1\r\nHost: a\r\n\r\n"
#define POST    "POST / HTTP/1.1\r\n"
#define STATUS  "HTTP/1.1 200 OK\r\n"
#define DENIED  "HTTP/1.1 401 \r\n"
#define OK      STATUS "Content-Length: 2\r\n\r\nok"
#define CHUNKED "Transfer-Encoding: chunked\r\n\r\n5;a=b\r\n0\r\n\r\n\r\n0\r\nT: 1\r\n\r\n"

typedef const char *const turns[5]; /* The client speaks first. */

/* Return: how often it was idle after a piece. */
static unsigned follow(struct exec_dialog *d, turns texts, size_t piece)
{
        unsigned pauses = 0;

        for (int i = 0; texts[i]; i++) {
                for (size_t at = 0, len = strlen(texts[i]); at < len; at += piece) {
                        exec_dialog_follow(d, i % 2, texts[i] + at, len - at < piece ? len - at : piece);
                        pauses += exec_dialog_is_idle(d);
                }
        }
        return pauses;
}

static void exchange_is_idle_only_at_its_end(void **state)
{
        static turns cases[] = {
                {GET, OK},
                {GET, STATUS CHUNKED},
                {POST CHUNKED, OK},
                {POST "content-length:27\r\n\r\n" GET, OK},
                {POST "Expect: 100-continue\r\nContent-Length: 1\r\n\r\n", "HTTP/1.1 100 Continue\r\n\r\n", "x", OK},
                {POST "Content-Length: 27\r\n\r\n", DENIED "Content-Length: 0\r\n\r\n", GET},
                {POST "Transfer-Encoding: chunked\r\n\r\n", DENIED CHUNKED, "0\r\n\r\n"},
                {POST "Content-Length: 1\r\n\r\n", OK, "x" GET, OK},
                {GET, "HTTP/1.1 103 Early Hints\r\nLink: </a>\r\n\r\n" OK},
                {"HEAD / HTTP/1.1\r\n\r\n", STATUS "Content-Length: 9\r\n\r\n"},
                {GET, "HTTP/1.1 204 \r\n\r\n"},
                {GET, "HTTP/1.1 304 \r\nTransfer-Encoding: chunked\r\n\r\n"},
                {"GET /a-path-that-is-longer-than-what-is-kept-of-a-line HTTP/1.1\r\nConnection: upgrade\r\n\r\n", OK},
        };

        (void)state;
        for (size_t i = 0; i < sizeof(cases) / sizeof(*cases); i++) {
                struct exec_dialog d = {0};

                for (size_t piece = 1; piece < 100; piece++) {
                        assert_int_equal(follow(&d, cases[i], piece), 1);
                        assert_true(exec_dialog_is_idle(&d));
                }
        }
}

static void anything_else_is_never_idle(void **state)
{
        static turns cases[] = {
                {GET GET, OK OK},
                {GET, STATUS "Content-Length: 2\r\n\r\no", GET, "k" OK},
                {GET, STATUS "\r\nuntil the end"},
                {GET, STATUS "Connection: Close\r\nContent-Length: 0\r\n\r\n"},
                {GET, "HTTP/1.0 200 OK\r\nContent-Length: 0\r\n\r\n"},
                {GET, "HTTP/1.1 101 Switching Protocols\r\n\r\n", GET, OK},
                {"GET / HTTP/1.0\r\n\r\n", OK},
                {"GET / HTTP/1.1\n\n", OK},
                {"CONNECT a:1 HTTP/1.1\r\n\r\n", OK},
                {"PROXY TCP4 192.0.2.1 192.0.2.2 1 2\r\n" GET, OK},
                {"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n", OK},
                {POST "Expect: 100-continue\r\nContent-Length: 27\r\n\r\n", OK, GET, OK},
                {POST "Content-Length: 27\r\n\r\n", OK, GET},
                {POST "Expect: 100-continue\r\nContent-Length: 27\r\n\r\n", DENIED CHUNKED, GET},
                {POST, DENIED CHUNKED, "Expect: 100-continue\r\n\r\n"},
                {POST "Content-Length: 0\r\n" CHUNKED, OK},
                {POST "Content-Length: 0\r\nContent-Length: 0\r\n\r\n", OK},
                {POST "Content-Length : 0\r\n\r\n", OK},
                {POST "Transfer-Encoding: gzip, chunked\r\n\r\n0\r\n\r\n", OK},
                {POST "A: b\r\n c\r\n\r\n", OK},
                {"", "220 ready\r\n", GET, OK},
        };

        (void)state;
        for (size_t i = 0; i < sizeof(cases) / sizeof(*cases); i++) {
                for (size_t piece = 1; piece < 100; piece++)
                        assert_int_equal(follow(&(struct exec_dialog){0}, cases[i], piece), 0);
        }
}

static void later_payload_does_not_make_a_connection_plain_http(void **state)
{
        static turns texts = {"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n", "settings", GET};
        struct exec_dialog d = {0};

        (void)state;
        follow(&d, texts, 3);
        assert_false(d.is_http);
}

static size_t status_len(turns before, const char *next)
{
        struct exec_dialog d = {0};

        (void)follow(&d, before, 100);
        return exec_dialog_status_len(&d, next, strlen(next));
}

/* The relay adds a field after that line, so a wrong match would corrupt a response. */
static void only_the_status_line_of_a_final_response_is_found(void **state)
{
        assert_int_equal(status_len((turns){GET}, OK), strlen(STATUS));
        assert_int_equal(status_len((turns){GET, "HTTP/1.1 100 Continue\r\n\r\n"}, OK), strlen(STATUS));
        assert_int_equal(status_len((turns){GET}, "HTTP/1.1 101 Switching Protocols\r\n\r\n"), 0);
        assert_int_equal(status_len((turns){GET}, "HTTP/1.1 200 O"), 0);
        assert_int_equal(status_len((turns){GET}, "HTTP/1.0 200 OK\r\n"), 0);
        assert_int_equal(status_len((turns){GET, STATUS "Content-Length: 99\r\n\r\n"}, OK), 0);
        assert_int_equal(status_len((turns){GET, STATUS "\r\n"}, OK), 0);
        assert_int_equal(status_len((turns){GET GET}, OK), 0);
        assert_int_equal(status_len((turns){NULL}, OK), 0);
        (void)state;
}

static void server_error_is_recognised_in_both_versions(void **state)
{
        assert_true(exec_frame_is_server_error("HTTP/1.0 500", 12));
        assert_true(exec_frame_is_server_error("HTTP/1.1 503", 12));
        assert_false(exec_frame_is_server_error("HTTP/1.1 503", 9));
        assert_false(exec_frame_is_server_error("HTTP/1.1 405", 12));
        assert_false(exec_frame_is_server_error("the body 500", 12));
        (void)state;
}

int main(void)
{
        const struct CMUnitTest tests[] = {
                cmocka_unit_test(only_the_status_line_of_a_final_response_is_found),
                cmocka_unit_test(server_error_is_recognised_in_both_versions),
                cmocka_unit_test(exchange_is_idle_only_at_its_end),
                cmocka_unit_test(anything_else_is_never_idle),
                cmocka_unit_test(later_payload_does_not_make_a_connection_plain_http),
        };

        return cmocka_run_group_tests(tests, NULL, NULL);
}
