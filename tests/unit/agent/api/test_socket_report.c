/* tests/unit/agent/api/test_socket_report.c: an answer about many secrets keeps no other caller waiting, and is whole whatever happens meanwhile. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#include <cmocka.h>

#include "agent/api/socket_report.h"
#include "common/loop/loop.h"
#include "common/mem.h"
#include "common/metrics/metrics.h"
#include "tests/unit/support/support_socket.h"

#define REQUEST(call) "GET /agent/v1/" call " HTTP/1.1\r\nHost: localhost\r\n"
#define LAST(call)    REQUEST(call) "Connection: close\r\n\r\n"

static const char *const lists[] = {LAST("secrets"), LAST("status"), LAST("explain")};

/* A report becomes late only when a test moves this clock. */
static uint64_t now_usec = 1000 * USEC_PER_SEC;

uint64_t __wrap_clock_monotonic_usec(void);
uint64_t __wrap_clock_monotonic_usec(void)
{
        return now_usec;
}

static void add_secrets(struct world *w, size_t up_to)
{
        while (w->secrets_len < up_to) {
                cleanup_free char *name = mem_printf("s%03zu", w->secrets_len);

                world_add(w, name, name, geteuid());
        }
}

static int send_new(struct world *w, const char *request)
{
        int fd = client_connect(w);

        client_send(fd, request);
        return fd;
}

static char *receive_all(struct world *w, int fd)
{
        struct buf in = BUF_INIT;

        client_receive(w, fd, &in, NULL);
        close(fd);
        assert_int_equal(answer_status(buf_text(&in)), 200);
        return buf_take(&in);
}

/* So many, in order, none twice. */
static void assert_lists(struct world *w, int fd, size_t len)
{
        cleanup_free char *answer = receive_all(w, fd);
        cleanup_json json_t *body = answer_json(answer);
        json_t *secrets = json_object_get(body, "secrets"), *item;
        const char *last = "";
        size_t i;

        assert_true(json_is_array(secrets));
        assert_int_equal(json_array_size(secrets), len);
        json_array_foreach (secrets, i, item) {
                assert_true(strcmp(last, json_str(item, "name")) < 0);
                last = json_str(item, "name");
        }
}

/* Return: the caller's socket, when one piece of its answer is built. */
static int begin(struct world *w, const char *request)
{
        int fd = send_new(w, request);

        w->described = 0;
        w->stops_at_describe = true;
        assert_int_equal(loop_run(w->loop), 0);
        w->stops_at_describe = false;
        assert_int_equal(w->described, SOCKET_REPORT_SECRETS);
        return fd;
}

static void lists_are_whole_around_the_end_of_a_piece(void **state)
{
        static const size_t lens[] = {
                0, 1, SOCKET_REPORT_SECRETS - 1, SOCKET_REPORT_SECRETS, SOCKET_REPORT_SECRETS + 1, SECRETS_MAX};
        struct world *w = *state;

        for (size_t i = 0; i < array_len(lens); i++) {
                int fds[array_len(lists)];

                add_secrets(w, lens[i]);
                for (size_t k = 0; k < array_len(lists); k++)
                        fds[k] = send_new(w, lists[k]);
                for (size_t k = 0; k < array_len(lists); k++)
                        assert_lists(w, fds[k], lens[i]);
        }
}

static void rights_count_in_each_piece(void **state)
{
        struct world *w = *state;
        int fd;

        if (!can_change_user())
                skip();
        add_secrets(w, SECRETS_MAX);
        w->allows[150].uid = w->allows[250].uid = NOBODY;
        fd = client_connect_as(w, NOBODY);
        client_send(fd, LAST("secrets"));
        assert_lists(w, fd, 2);
}

static void secrets_come_and_go_between_two_pieces(void **state)
{
        struct world *w = *state;
        int fd;

        add_secrets(w, 250);
        fd = begin(w, LAST("status"));
        store_remove(w->store, store_find(w->store, "s099")); /* where it stopped */
        store_remove(w->store, store_find(w->store, "s100"));
        store_remove(w->store, store_find(w->store, "s101"));
        world_add(w, "a", "a", 0);
        world_add(w, "z", "z", 0);
        assert_lists(w, fd, 250 - 2 + 1);
}

static void explaining_one_looks_at_no_other(void **state)
{
        struct world *w = *state;

        add_secrets(w, SECRETS_MAX);
        assert_lists(w, send_new(w, LAST("explain/s200")), 1);
        assert_int_equal(w->described, 1);
}

static void callers_may_close_while_they_wait(void **state)
{
        struct world *w = *state;
        int fd;

        add_secrets(w, SECRETS_MAX);
        close(begin(w, LAST("explain?uid=1&groups=2,3")));
        for (unsigned i = 0; i < 5; i++) /* these wait behind each other */
                close(send_new(w, LAST("status")));
        fd = send_new(w, LAST("status"));
        assert_int_equal(shutdown(fd, SHUT_WR), 0); /* as netcat does */
        assert_lists(w, fd, SECRETS_MAX);
}

static void a_stranger_is_not_ahead_of_an_operator(void **state)
{
        struct world *w = *state;
        int fds[40], last = -1;
        char byte;

        if (!can_change_user())
                skip();
        add_secrets(w, SECRETS_MAX);
        for (size_t i = 0; i < array_len(fds); i++) {
                fds[i] = last = client_connect_as(w, NOBODY);
                client_send(last, LAST("secrets"));
        }
        close(begin(w, LAST("status")));
        assert_int_equal(recv(last, &byte, 1, MSG_DONTWAIT | MSG_PEEK), -1);
        for (size_t i = 0; i < array_len(fds); i++)
                assert_lists(w, fds[i], 0);
}

static void long_turns_do_not_delay_a_report_for_ever(void **state)
{
        struct world *w = *state;
        int fd;

        add_secrets(w, SECRETS_MAX);
        fd = begin(w, LAST("status"));
        now_usec += SOCKET_REPORT_LATE_USEC + 1;
        w->stops_at_describe = true;
        assert_int_equal(loop_run(w->loop), 0);
        assert_int_equal(w->described, SECRETS_MAX);
        assert_lists(w, fd, SECRETS_MAX);
}

/* Else a user could make each turn long by asking more often than can be answered. */
static void a_report_is_not_late_for_waiting_behind_others(void **state)
{
        struct world *w = *state;
        int fds[2];

        add_secrets(w, SECRETS_MAX);
        for (size_t i = 0; i < array_len(fds); i++)
                fds[i] = send_new(w, LAST("status"));
        w->stops_at_describe = true;
        while (w->described < 2 * SOCKET_REPORT_SECRETS) /* both have been read by then */
                assert_int_equal(loop_run(w->loop), 0);
        now_usec += SOCKET_REPORT_LATE_USEC + 1;
        while (w->described <= SECRETS_MAX)
                assert_int_equal(loop_run(w->loop), 0);
        assert_int_equal(w->described, SECRETS_MAX + SOCKET_REPORT_SECRETS);
        w->stops_at_describe = false;
        for (size_t i = 0; i < array_len(fds); i++)
                assert_lists(w, fds[i], SECRETS_MAX);
}

static void pipelined_reports_are_answered_in_order(void **state)
{
        struct world *w = *state;
        cleanup_free char *both = NULL;
        const char *second;

        add_secrets(w, SECRETS_MAX);
        both = receive_all(w, send_new(w, REQUEST("status") "\r\n" LAST("secrets")));
        second = strstr(both, "{\"name\":\"s299\"}]}HTTP/1.1 200");
        assert_non_null(second);
        assert_non_null(strstr(second, "{\"name\":\"s299\",\"kind\""));
}

static void the_end_amid_a_report_sends_no_half(void **state)
{
        struct world *w = *state;
        char byte;
        int fd;

        add_secrets(w, SECRETS_MAX);
        fd = begin(w, LAST("explain?uid=1&groups=2,3"));
        world_stop(w);
        world_turn(w);
        assert_int_equal(read(fd, &byte, 1), 0);
        close(fd);
}

static void many_rows(struct metric_rows *rows, void *arg)
{
        struct world *w = arg;

        for (unsigned i = 0; i < METRICS_PIECE_SAMPLES; i++)
                metric_row(rows, i, "s000");
        if (w->described++ == 0)
                loop_stop(w->loop);
}

static void metrics_are_cut_between_large_families(void **state)
{
        struct world *w = *state;
        cleanup_free char *answer = NULL;
        int fd = send_new(w, LAST("metrics"));

        metrics_add_rows(w->metrics, METRIC_GAUGE, "first", "Many.", "secret", many_rows, w);
        metrics_add_rows(w->metrics, METRIC_GAUGE, "second", "Many.", "secret", many_rows, w);
        assert_int_equal(loop_run(w->loop), 0);
        assert_int_equal(w->described, 1);
        answer = receive_all(w, fd);
        assert_int_equal(w->described, 2);
        assert_non_null(strstr(answer, "\nfirst{secret=\"s000\"} 0\n"));
        assert_non_null(strstr(answer, "\nsecond{secret=\"s000\"} 0\n"));
}

#define T(name) cmocka_unit_test_setup_teardown(name, world_new, world_free)

int main(void)
{
        const struct CMUnitTest tests[] = {
                T(lists_are_whole_around_the_end_of_a_piece), T(rights_count_in_each_piece),
                T(secrets_come_and_go_between_two_pieces),    T(explaining_one_looks_at_no_other),
                T(callers_may_close_while_they_wait),         T(a_stranger_is_not_ahead_of_an_operator),
                T(long_turns_do_not_delay_a_report_for_ever), T(a_report_is_not_late_for_waiting_behind_others),
                T(pipelined_reports_are_answered_in_order),   T(the_end_amid_a_report_sends_no_half),
                T(metrics_are_cut_between_large_families),
        };

        return cmocka_run_group_tests_name("socket_report", tests, NULL, NULL);
}
