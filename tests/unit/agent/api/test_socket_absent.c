/* tests/unit/agent/api/test_socket_absent.c: which processes count as an `exec` that has not reconnected. The test plays the peer. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <sys/prctl.h>
#include <unistd.h>

#include <cmocka.h>

#include "agent/api/socket_absent.h"
#include "common/clock.h"
#include "common/sys/pidfd.h"
#include "common/sys/unixsock.h"

static struct peer self;

static int become_exec(void **state)
{
        (void)state;
        self = (struct peer){.uid = 7, .pid = getpid(), .pidfd = pidfd_new(getpid())};
        return prctl(PR_SET_NAME, "leasekeeper");
}

static int close_peer(void **state)
{
        (void)state;
        return close(self.pidfd);
}

/* Return: new: the record that a stop saves while this consumer is connected. */
static json_t *record_of(const struct peer *peer, const char *consumer)
{
        struct socket_absent *a = socket_absent_new(NULL);
        json_t *record = json_object();
        bool has_entries;

        socket_absent_add(a, peer, consumer);
        has_entries = socket_absent_pack(a, record);
        assert_int_equal(has_entries, json_object_size(record));
        socket_absent_free(a);
        return record;
}

static size_t count(const struct socket_absent *a, const json_t *refused)
{
        cleanup_json json_t *list = json_array();

        socket_absent_unfinished(a, refused, list);
        return json_array_size(list);
}

static size_t count_after_start(json_t *record) /* Steals the record. */
{
        struct socket_absent *a = socket_absent_new(record);
        size_t len = count(a, NULL);

        socket_absent_free(a);
        json_decref(record);
        return len;
}

static void entry_ends_only_with_the_same_user_and_consumer(void **state)
{
        cleanup_json json_t *record = record_of(&self, "exec-a"), *refused = json_pack("{s:b}", "7/exec-a", 1);
        struct socket_absent *a = socket_absent_new(record);

        (void)state;
        socket_absent_remove(a, &(struct peer){.uid = 8}, "exec-a");
        socket_absent_remove(a, &self, "exec-b");
        socket_absent_remove(a, &self, NULL);
        assert_int_equal(count(a, refused), 0);
        assert_int_equal(count(a, NULL), 1);
        socket_absent_remove(a, &self, "exec-a");
        assert_int_equal(count(a, NULL), 0);
        socket_absent_free(a);
}

static void libraries_forwarders_and_unseen_processes_are_ignored(void **state)
{
        (void)state;
        assert_int_equal(count_after_start(record_of(&self, "exec-a")), 1);
        assert_int_equal(count_after_start(record_of(&self, "app")), 0);
        assert_int_equal(count_after_start(record_of(&self, NULL)), 0);
        assert_int_equal(count_after_start(record_of(&(struct peer){.pidfd = -1}, "exec-a")), 0);
        assert_int_equal(count_after_start(record_of(&(struct peer){.pid = getpid(), .pidfd = -1}, "exec-a")), 0);
        assert_int_equal(prctl(PR_SET_NAME, "socat"), 0);
        assert_int_equal(count_after_start(record_of(&self, "exec-a")), 0);
}

static void reused_pid_is_ignored_and_not_saved_again(void **state)
{
        cleanup_json json_t *record = record_of(&self, "exec-a"), *next = json_object();
        json_t *processes = json_object_get(json_object_get(record, "absent"), clock_boot_id());
        json_t *start = json_array_get(json_object_get(processes, "7/exec-a"), 1);
        struct socket_absent *a;

        (void)state;
        assert_int_equal(json_integer_set(start, json_integer_value(start) - 1), 0);
        a = socket_absent_new(record);
        assert_int_equal(count(a, NULL), 0);
        assert_false(socket_absent_pack(a, next));
        socket_absent_free(a);
}

static void record_of_another_boot_or_shape_is_ignored(void **state)
{
        cleanup_json json_t *record = record_of(&self, "exec-a");
        json_t *processes = json_object_get(json_object_get(record, "absent"), clock_boot_id());

        (void)state;
        assert_int_equal(count_after_start(json_pack("{s:{s:O}}", "absent", clock_boot_id(), processes)), 1);
        assert_int_equal(count_after_start(json_pack("{s:{s:O}}", "absent", "another boot", processes)), 0);
        assert_int_equal(count_after_start(json_pack("{s:[]}", "ended")), 0);
        assert_int_equal(count_after_start(json_pack("{s:{s:[]}}", "absent", clock_boot_id())), 0);
        assert_int_equal(count_after_start(json_pack("{s:{s:{s:s}}}", "absent", clock_boot_id(), "7/exec-a", "")), 0);
}

static void list_is_limited(void **state)
{
        struct socket_absent *a = socket_absent_new(NULL);
        char consumer[32];

        (void)state;
        for (int i = 0; i < 2001; i++) {
                (void)snprintf(consumer, sizeof(consumer), "exec-%d", i);
                socket_absent_add(a, &self, consumer);
        }
        assert_int_equal(count(a, NULL), 2000);
        socket_absent_free(a);
}

#define T(name) cmocka_unit_test_setup_teardown(name, become_exec, close_peer)

int main(void)
{
        const struct CMUnitTest tests[] = {
                T(entry_ends_only_with_the_same_user_and_consumer),
                T(libraries_forwarders_and_unseen_processes_are_ignored),
                T(reused_pid_is_ignored_and_not_saved_again),
                T(record_of_another_boot_or_shape_is_ignored),
                T(list_is_limited),
        };

        return cmocka_run_group_tests(tests, NULL, NULL);
}
