/* tests/unit/agent/ctl/test_ctl_exec_pinned.c: which requests an old process is waited for, also on connections that cannot move. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <string.h>

#include <cmocka.h>

#include "agent/ctl/exec/ctl_exec_relay.h"
#include "common/mem.h"

#define GET    "GET / HTTP/1.1\r\nHost: a\r\n\r\n"
#define STATUS "HTTP/1.1 200 OK\r\n"
#define BEGUN  "content-length: 4\r\n\r\nab"

typedef const char *const turns[5]; /* The client speaks first. */

static const char *const requests[] = {GET, "GET / HTTP/1.0\r\n\r\n", "GET / HTTP/1.1\r\nConnection: close\r\n\r\n",
                                       "PROXY TCP4 192.0.2.1 192.0.2.2 1 2\r\n" GET};

static bool will_end(turns texts)
{
        struct exec_dialog d = {0};

        for (int i = 0; texts[i]; i++)
                exec_dialog_follow(&d, i % 2, texts[i], strlen(texts[i]));
        return exec_dialog_will_end(&d);
}

#define WILL_END(...) will_end((turns){__VA_ARGS__})

static void response_that_has_not_begun_or_has_a_length_is_waited_for(void **state)
{
        (void)state;
        for (size_t i = 0; i < array_len(requests); i++) {
                assert_true(WILL_END(requests[i]));
                assert_true(WILL_END(requests[i], "HTTP/1.1 100 Continue\r\n\r\n"));
                assert_true(WILL_END(requests[i], STATUS BEGUN));
                assert_true(WILL_END(requests[i], STATUS "Connection: close\r\n" BEGUN, "", "c"));
                assert_true(WILL_END(requests[i], "HTTP/1.0 200 OK\r\n" BEGUN));
                assert_true(WILL_END(requests[i], STATUS BEGUN "cd", GET));
        }
}

static void finished_response_or_stream_is_not_waited_for(void **state)
{
        (void)state;
        for (size_t i = 0; i < array_len(requests); i++) {
                assert_false(WILL_END(requests[i], STATUS BEGUN, "", "cd"));
                assert_false(WILL_END(requests[i], STATUS "\r\nContent-Length: 99\r\n\r\n"));
                assert_false(WILL_END(requests[i], STATUS "Transfer-Encoding: chunked\r\n\r\n5\r\nab"));
                assert_false(WILL_END(requests[i], "HTTP/1.1 101 Switching Protocols\r\n\r\n", "ping"));
        }
        assert_false(WILL_END("PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n"));
        assert_false(WILL_END("\x16\x03\x01"));
}

int main(void)
{
        const struct CMUnitTest tests[] = {
                cmocka_unit_test(response_that_has_not_begun_or_has_a_length_is_waited_for),
                cmocka_unit_test(finished_response_or_stream_is_not_waited_for),
        };

        return cmocka_run_group_tests(tests, NULL, NULL);
}
