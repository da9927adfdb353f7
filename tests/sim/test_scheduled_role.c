/* tests/sim/test_scheduled_role.c: how soon the agent follows a static role that has a rotation_schedule, and what that costs. */
#include "agent/store/store.h"
#include "tests/sim/world.h"
#include "tests/sim/world_outputs.h"

#define ROLE     "database/static-creds/scheduled"
#define OTHER    "database/static-creds/other"
#define PERIOD_S 7200
#define BLOCK(path, more)                                                                                              \
        "secret \"x\" { path = \"" path "\" " more " file \"@/x\" { format = \"raw\"  field = \"password\" } }\n"

static double origin_s; /* world.now_s at the time that world_run_to() calls 0. */

/* As in Vault, the ttl is rounded, and counts down to the next scheduled time whether or not the password has changed. */
static int read_role(const char *method, const char *path, const json_t *body, json_t **ret_body)
{
        long long now_msec = (long long)((world.now_s - origin_s) * 1000), period_msec = PERIOD_S * 1000LL;
        int ttl = (int)((period_msec - now_msec % period_msec + 500) / 1000);

        (void)method;
        (void)body;
        if (strcmp(path, ROLE) != 0 && strcmp(path, OTHER) != 0)
                return 0;
        *ret_body = json_pack("{s:s, s:s, s:{s:s, s:o, s:s, s:i}}", "request_id", "r", "lease_id", "", "data",
                              "username", path, "password", json_sprintf("p%u", world.content), "rotation_schedule",
                              "0 */2 * * *", "ttl", ttl);
        return 200;
}

static void start_at(double start_s, const char *config)
{
        world.engine = read_role;
        world.token_s = world.token_max_s = 1e8;
        origin_s = world.now_s;
        world.now_s += start_s;
        configure(config);
}

static void assert_follows(double rotation_s, double within_s)
{
        cleanup_free char *password = mem_printf("p%u", world.content + 1);

        world_run_to(rotation_s);
        world.content++;
        world_run_for(within_s);
        assert_file("x", password);
}

static void begin_again(void **state)
{
        world_kill();
        world_teardown(state);
        world_setup(state);
}

/* Vault may be slow to work through its queue, or unable to reach the database. */
static void rule_11_start_before_an_overdue_change_waits_no_longer_than_it_has_run(void **state)
{
        static const double delays_s[] = {4, 9, 15, 45, 100, 250};

        for (size_t i = 0; i < array_len(delays_s); i++) {
                start_at(PERIOD_S + 0.2, BLOCK(ROLE, ""));
                assert_follows(PERIOD_S + delays_s[i], delays_s[i]);
                begin_again(state);
        }
}

static void rule_11_restart_before_an_overdue_change_repeats_the_read(void **state)
{
        start_at(PERIOD_S - 1000, BLOCK(ROLE, ""));
        world_run_to(PERIOD_S + 1);
        restart();
        assert_follows(world.now_s - origin_s + 1, 10);
        (void)state;
}

static void rule_11_new_path_before_an_overdue_change_repeats_the_read(void **state)
{
        start_at(PERIOD_S - 1000, BLOCK(OTHER, ""));
        world_run_to(PERIOD_S + 1);
        configure(BLOCK(ROLE, ""));
        assert_follows(world.now_s - origin_s + 1, 10);
        (void)state;
}

/* The last read before the scheduled time may have been rounded up. */
static void rule_11_read_just_after_the_scheduled_time_keeps_expecting_the_change(void **state)
{
        for (unsigned tenths = 0; tenths < 10; tenths++) {
                start_at(PERIOD_S - 1000 + tenths / 10.0, BLOCK(ROLE, ""));
                world_run_to(PERIOD_S - 10 + tenths / 10.0);
                assert_int_equal(world_rotate("x"), 202);
                world_run_to(PERIOD_S + 0.05);
                assert_int_equal(world_rotate("x"), 202);
                assert_follows(PERIOD_S + 4, 1.5);
                begin_again(state);
        }
}

static void rule_11_overdue_change_is_followed_within_a_minute(void **state)
{
        start_at(PERIOD_S - 1000, BLOCK(ROLE, ""));
        assert_follows(PERIOD_S + 1800, 61);
        (void)state;
}

static void rule_11_change_after_a_missed_window_is_followed_within_a_second(void **state)
{
        for (unsigned late_s = 2; late_s < 18; late_s += 3) {
                start_at(PERIOD_S - 1000, BLOCK(ROLE, ""));
                assert_follows(2 * PERIOD_S + late_s, 1.5);
                begin_again(state);
        }
}

static void rule_11_repeated_reads_end_at_refresh(void **state)
{
        uint64_t number;
        unsigned reads;

        start_at(100, BLOCK(ROLE, ""));
        number = world_served("x")->number;
        world_run_to(100 + 400);
        reads = world_asked(ROLE);
        assert_in_range(reads, 7, 8);
        world_run_for(3000);
        assert_in_range(world_asked(ROLE) - reads, 9, 12);
        assert_int_equal(world_served("x")->number, number);
        (void)state;
}

static void rule_11_role_with_a_period_is_read_once(void **state)
{
        world.rotation_s = world.now_s + PERIOD_S;
        configure("secret \"x\" { path = \"database/static-creds/fixed\"  file \"@/x\" { } }\n");
        world_run_for(250);
        assert_int_equal(world_asked("database/static-creds/fixed"), 1);
        (void)state;
}

#define T(test) cmocka_unit_test_setup_teardown(test, world_setup, world_teardown)

int main(void)
{
        const struct CMUnitTest tests[] = {
                T(rule_11_start_before_an_overdue_change_waits_no_longer_than_it_has_run),
                T(rule_11_restart_before_an_overdue_change_repeats_the_read),
                T(rule_11_new_path_before_an_overdue_change_repeats_the_read),
                T(rule_11_read_just_after_the_scheduled_time_keeps_expecting_the_change),
                T(rule_11_overdue_change_is_followed_within_a_minute),
                T(rule_11_change_after_a_missed_window_is_followed_within_a_second),
                T(rule_11_repeated_reads_end_at_refresh),
                T(rule_11_role_with_a_period_is_read_once),
        };

        return cmocka_run_group_tests(tests, NULL, NULL);
}
