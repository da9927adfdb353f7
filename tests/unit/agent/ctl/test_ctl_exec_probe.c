/* tests/unit/agent/ctl/test_ctl_exec_probe.c: how the check of -overlap reads a response. The test plays the program. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <string.h>
#include <unistd.h>

#include <cmocka.h>

#include "agent/ctl/exec/ctl_exec_relay.h"
#include "common/clock.h"
#include "common/mem.h"

#define HINTS "HTTP/1.1 103 Early Hints\r\nLink: </a.css>; rel=preload\r\n\r\n"

static struct exec_probe probe;
static int program;

static void begin_check(void)
{
        char request[512];
        int fds[2];

        assert_int_equal(socketpair(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK, 0, fds), 0);
        probe = (struct exec_probe){.poll = {.fd = fds[0], .events = POLLOUT}, .due_usec = USEC_NEVER};
        program = fds[1];
        exec_probe_run(&probe, "/");
        assert_true(read(program, request, sizeof(request)) > 0);
}

static void respond(const char *text)
{
        assert_int_equal(send(program, text, strlen(text), MSG_NOSIGNAL), strlen(text));
        exec_probe_run(&probe, "/");
}

static bool is_half_closed(void)
{
        char byte;

        return read(program, &byte, 1) == 0;
}

static enum exec_readiness end_check(void)
{
        close(program);
        exec_probe_run(&probe, "/");
        return probe.readiness;
}

static void final_status_counts(void **state)
{
        static const struct {
                const char *response;
                enum exec_readiness readiness;
        } cases[] = {
                {HINTS "HTTP/1.1 200 OK\r\n\r\n", EXEC_PASSING},
                {HINTS HINTS "HTTP/1.1 204 \r\nConnection: close\r\n\r\n", EXEC_PASSING},
                {HINTS "HTTP/1.1 500 \r\nContent-Length: 0\r\n\r\nHTTP/1.1 200 OK\r\n\r\n", EXEC_DECLINING},
                {HINTS, EXEC_DECLINING},
                {"HTTP/1.1 101 \r\n\r\nHTTP/1.1 200 OK\r\n\r\n", EXEC_DECLINING},
                {"HTTP/1.0 200 OK\n\n", EXEC_PASSING},
        };

        for (size_t i = 0; i < array_len(cases); i++) {
                begin_check();
                respond(cases[i].response);
                assert_int_equal(end_check(), cases[i].readiness);
        }
        (void)state;
}

/* An earlier end would make some programs cancel the request. */
static void connection_is_half_closed_only_after_the_whole_response(void **state)
{
        begin_check();
        respond(HINTS);
        assert_false(is_half_closed());
        respond("HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\no");
        assert_false(is_half_closed());
        respond("k");
        assert_true(is_half_closed());
        assert_int_equal(end_check(), EXEC_PASSING);
        (void)state;
}

static void body_after_204_causes_no_broken_pipe(void **state)
{
        begin_check();
        respond("HTTP/1.1 204 \r\n\r\n");
        respond("o");
        respond("k");
        assert_int_equal(end_check(), EXEC_PASSING);
        (void)state;
}

int main(void)
{
        const struct CMUnitTest tests[] = {
                cmocka_unit_test(final_status_counts),
                cmocka_unit_test(connection_is_half_closed_only_after_the_whole_response),
                cmocka_unit_test(body_after_204_causes_no_broken_pipe),
        };

        return cmocka_run_group_tests(tests, NULL, NULL);
}
