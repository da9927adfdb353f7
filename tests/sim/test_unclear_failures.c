/* tests/sim/test_unclear_failures.c: the back-off after a failure that may be an outage or a wrong role. */
#include <signal.h>

#include "tests/sim/world.h"
#include "tests/sim/world_outputs.h"

#define REFUSED "1 error occurred: * Error 1044 (42000): Access denied for user 'vault'@'%' to database 'notes'"

static void start_with(const char *error)
{
        world.token_s = 1e8;
        world_at(DB)->status = 500;
        world_at(DB)->error = error;
        configure(SECRET(FILE_BLOCK("out")));
}

static void expect_repair_within(double seconds)
{
        world_at(DB)->status = 0;
        world_run_for(seconds);
        assert_non_null(world_served("db"));
}

static void early_repair_is_noticed_as_after_an_outage(void **state)
{
        start_with(REFUSED);
        world_run_for(100);
        expect_repair_within(16);
        (void)state;
}

static void wrong_role_is_tried_less_and_less_often(void **state)
{
        start_with(REFUSED);
        world_run_for(3600);
        assert_in_range(world_asked(DB), 90, 170);
        world_run_to(86400);
        assert_in_range(world_asked(DB), 500, 900);
        expect_repair_within(301);
        (void)state;
}

static void earlier_outage_does_not_lengthen_the_wait(void **state)
{
        start_with("dial tcp: connection refused");
        world_run_for(7200);
        world_at(DB)->error = REFUSED;
        world_run_for(20);
        expect_repair_within(22);
        (void)state;
}

static void rotation_shortens_the_wait_but_makes_no_attempt(void **state)
{
        unsigned before;

        start_with(REFUSED);
        world_run_for(30000);
        before = world_asked(DB);
        for (int i = 0; i < 300; i++) {
                assert_int_equal(world_rotate("db"), 429);
                world_run_for(1.01);
        }
        assert_in_range(world_asked(DB) - before, 17, 21);
        expect_repair_within(301);
        (void)state;
}

static void reload_shortens_the_wait(void **state)
{
        start_with(REFUSED);
        world_run_for(30000);
        for (unsigned before = world_asked(DB); world.running && world_asked(DB) == before;)
                world_run_for(1);
        world_run_for(1);
        world_signal(SIGHUP);
        expect_repair_within(16);
        (void)state;
}

static unsigned attempts_in(double seconds)
{
        unsigned before = world_asked(DB);

        world_run_for(seconds);
        return world_asked(DB) - before;
}

static void rule_4_only_refused_statements_lengthen_the_wait(void **state)
{
        static const char *const refused[] = {
                "Error 1044: denied",
                "Error 1064: syntax",
                "Error 1142: denied",
                "Error 1045 (28000): Access denied for user 'vault'@'%'",
                "Error 1698 (28000): Access denied for user 'vault'@'10.%'",
                "Error 1046 (3D000): No database selected",
                "Error 1133 (28000): no matching row",
                "Error 3619 (HY000): Illegal privilege level",
                "Error 1141 (42000): no such grant",
                "Error 1227 (42000): you need the RELOAD privilege(s)",
        };
        static const char *const passing[] = {
                "Error 1045 (28000): Access denied for user 'vault'@'10.0.0.1'",
                "Error 1227 (42000): you need the CREATE USER privilege(s)",
                "Error 1040 (42000): Too many connections",
                "Error 1203 (42000): max_user_connections",
                "Error 1226 (42000): max_user_connections",
                "Error 1461 (42000): max_prepared_stmt_count",
                "Error 1049 (42000): Unknown database",
                "Error 1305 (42000): PROCEDURE does not exist",
                "Error 1959 (OP000): Invalid role specification",
                "Error 1290 (HY000): --read-only",
                "Error 1047 (08S01): WSREP has not yet prepared node",
        };

        start_with(REFUSED);
        world_run_for(30000);
        for (size_t i = 0; i < array_len(refused); i++) {
                world_at(DB)->error = refused[i];
                assert_in_range(attempts_in(3600), 12, 60);
        }
        for (size_t i = 0; i < array_len(passing); i++) {
                world_at(DB)->error = passing[i];
                assert_true(attempts_in(3600) > 300);
        }
        (void)state;
}

/* TROUBLESHOOTING.md gives this number of leftover users. */
static void missing_table_keeps_the_short_wait_all_day(void **state)
{
        start_with("Error 1146 (42S02): Table 'notes.notes' doesn't exist");
        assert_in_range(attempts_in(86400), 11000, 12000);
        expect_repair_within(16);
        (void)state;
}

static void start_with_400(const char *engine)
{
        world.database_type = engine;
        world_at(DB)->status = 400;
        configure(SECRET(FILE_BLOCK("out")));
}

static void backend_outage_is_not_a_refusal(void **state)
{
        start_with_400("gcp");
        for (int i = 0; i < 6; i++)
                assert_true(attempts_in(16) > 0);
        expect_repair_within(16);
        (void)state;
}

static void other_engines_400_is_a_refusal(void **state)
{
        start_with_400("database");
        assert_in_range(attempts_in(3600), 12, 60);
        (void)state;
}

/* Vault creates an IAM user before it attaches the policy, so each attempt leaves one behind. */
static void refusal_by_aws_itself_is_not_an_outage(void **state)
{
        world_at(DB)->error = "Error attaching user policy: NoSuchEntity: Policy does not exist. status code: 404";
        start_with_400("aws");
        assert_in_range(attempts_in(3600), 12, 60);
        world_at(DB)->error = "Error creating IAM user: ServiceUnavailable: status code: 503";
        world_run_for(301);
        assert_true(attempts_in(200) >= 5);
        expect_repair_within(301);
        (void)state;
}

/* A restore of the database cures this error while applications wait. */
static void missing_table_keeps_the_short_wait(void **state)
{
        start_with("Error 1146 (42S02): Table 'notes.notes' doesn't exist");
        world_run_for(7200);
        assert_true(attempts_in(600) >= 40);
        (void)state;
}

static void wait_shrinks_as_the_current_version_nears_its_expiry(void **state)
{
        world.token_s = world.token_max_s = 1e8;
        world.lease_s = world.max_s = 86400;
        configure(SECRET(FILE_BLOCK("out")));
        world_at(DB)->status = 500;
        world_at(DB)->error = REFUSED;
        assert_int_equal(world_rotate("db"), 202);
        world_run_for(world.lease[0].end_s - world.now_s - 20);
        assert_true(first_lease_lives());
        expect_repair_within(19);
        assert_int_equal(world.leases, 2);
        (void)state;
}

#define world_test(f) cmocka_unit_test_setup_teardown(f, world_setup, world_teardown)

int main(void)
{
        const struct CMUnitTest tests[] = {
                world_test(early_repair_is_noticed_as_after_an_outage),
                world_test(wrong_role_is_tried_less_and_less_often),
                world_test(earlier_outage_does_not_lengthen_the_wait),
                world_test(rotation_shortens_the_wait_but_makes_no_attempt),
                world_test(reload_shortens_the_wait),
                world_test(rule_4_only_refused_statements_lengthen_the_wait),
                world_test(backend_outage_is_not_a_refusal),
                world_test(other_engines_400_is_a_refusal),
                world_test(refusal_by_aws_itself_is_not_an_outage),
                world_test(missing_table_keeps_the_short_wait),
                world_test(wait_shrinks_as_the_current_version_nears_its_expiry),
                world_test(missing_table_keeps_the_short_wait_all_day),
        };

        return cmocka_run_group_tests(tests, NULL, NULL);
}
