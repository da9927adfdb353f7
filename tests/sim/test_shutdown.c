/* tests/sim/test_shutdown.c: the phases of the shutdown and their deadlines (LEASES.md, rule 16). */
#include <setjmp.h>
#include <signal.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#include "agent/store/store.h"
#include "common/mem.h"
#include "tests/sim/world.h"

#define DB           "database/creds/notes"
#define REVOKE_TOKEN "auth/token/revoke-self"

/* Sends SIGTERM one second after the start. */
static void start_and_stop(const char *on_stop, bool has_consumer)
{
        cleanup_free char *config = mem_printf(
                "on_stop = \"%s\"\nsecret \"db\" { path = \"" DB "\"  file \"%s/db\" { } }", on_stop, world.dir);

        world_config(config);
        world_start();
        world_run_for(1);
        assert_int_equal(world_live(), 1);
        if (has_consumer)
                store_count_watcher(world_store(), true);
        world_signal(SIGTERM);
}

static void assert_exits_after(double seconds, unsigned live_leases)
{
        world_run_for(seconds - 0.2);
        assert_true(world.running);
        world_run_for(0.4);
        assert_false(world.running);
        assert_int_equal(world.exit_code, 0);
        assert_int_equal(world_live(), live_leases);
}

static void rule_16_draining_ends_with_the_last_response(void **state)
{
        world_at(DB)->back_s = 2;
        start_and_stop("keep", false);
        assert_exits_after(1, 1);
        (void)state;
}

static void rule_16_each_phase_has_its_own_deadline(void **state)
{
        world_at(DB)->back_s = 30;
        world_at(REVOKE_TOKEN)->there_s = 30;
        start_and_stop("revoke", true);
        assert_exits_after(3 + 5 + 3, 1);
        (void)state;
}

static void rule_16_second_signal_changes_nothing(void **state)
{
        start_and_stop("revoke", true);
        world_run_for(2);
        world_signal(SIGTERM);
        assert_exits_after(3, 0);
        (void)state;
}

static void rule_16_late_response_does_not_change_the_wait_for_consumers(void **state)
{
        world_at(DB)->back_s = 4.5;
        start_and_stop("auto", false);
        assert_exits_after(3 + 1, 0);
        assert_int_equal(world_asked(REVOKE_TOKEN), 1);
        (void)state;
}

static void rule_16_auto_keeps_the_lease_of_a_consumer_that_reconnects(void **state)
{
        start_and_stop("auto", false);
        world_run_for(0.8);
        store_count_watcher(world_store(), true);
        assert_exits_after(2.2, 1);
        (void)state;
}

static void rule_16_auto_waits_a_whole_second_after_the_last_consumer(void **state)
{
        start_and_stop("auto", true);
        world_run_for(2.8);
        store_count_watcher(world_store(), false);
        assert_exits_after(1, 0);
        (void)state;
}

/* A batch token cannot be revoked, so its lease is revoked by itself. */
static void rule_16_revoking_ends_with_the_last_response(void **state)
{
        world.token_batch = true;
        world_at("sys/leases/revoke")->back_s = 2;
        start_and_stop("revoke", false);
        assert_exits_after(2, 0);
        (void)state;
}

static void rule_16_revoking_a_lease_times_out(void **state)
{
        world.token_batch = true;
        world_at("sys/leases/revoke")->there_s = 30;
        start_and_stop("revoke", false);
        assert_exits_after(3, 1);
        (void)state;
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, world_setup, world_teardown)

int main(void)
{
        const struct CMUnitTest tests[] = {
                TEST(rule_16_draining_ends_with_the_last_response),
                TEST(rule_16_each_phase_has_its_own_deadline),
                TEST(rule_16_second_signal_changes_nothing),
                TEST(rule_16_late_response_does_not_change_the_wait_for_consumers),
                TEST(rule_16_auto_keeps_the_lease_of_a_consumer_that_reconnects),
                TEST(rule_16_auto_waits_a_whole_second_after_the_last_consumer),
                TEST(rule_16_revoking_ends_with_the_last_response),
                TEST(rule_16_revoking_a_lease_times_out),
        };

        return cmocka_run_group_tests(tests, NULL, NULL);
}
