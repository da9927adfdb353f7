/* tests/sim/test_retry_time.c: how long a one-shot run outlasts the outage of a database or another backend. */
#include "agent/config/config_flags.h"
#include "tests/sim/world.h"
#include "tests/sim/world_outputs.h"

static int teardown(void **state)
{
        config_flags_set(&(struct config_flags){0});
        return world_teardown(state);
}

static void start(bool is_compat, int num_retries, int status)
{
        cleanup_free char *block =
                mem_printf("template { destination = \"%s/out\" contents = \"" USER "\" }\n", world.dir);
        cleanup_free char *plain = NULL, *config = NULL;

        config_flags_set(&(struct config_flags){.compat = is_compat});
        world.exit_after_auth = true;
        world_at(DB)->status = status;
        world_config(block);
        plain = world_read("agent.hcl");
        config = mem_printf("vault { retry { num_retries = %d } %s", num_retries, plain + strlen("vault {"));
        world_file("agent.hcl", config);
        world_start();
}

static void assert_exit_between(double from_s, double to_s, int exit_code)
{
        world_run_for(from_s);
        assert_true(world.running);
        if (exit_code == 0)
                world_at(DB)->status = 0;
        world_run_for(to_s - from_s);
        assert_false(world.running);
        assert_int_equal(world.exit_code, exit_code);
}

static void init_container_outlasts_a_database_outage(void **state)
{
        start(true, 12, 500);
        assert_exit_between(280, 297, 0);
        (void)state;
}

static void init_container_gives_up_after_five_minutes(void **state)
{
        start(true, 1000, 500);
        assert_exit_between(299, 305, 1);
        (void)state;
}

/* Vault Agent's ten pauses add up to 183.75 s, and ours to at most 105 s. */
static void fewer_retries_last_as_long_as_those_of_vault_agent(void **state)
{
        start(true, 10, 500);
        assert_exit_between(183, 188, 1);
        (void)state;
}

static void no_retry_means_no_wait(void **state)
{
        start(true, -1, 500);
        world_run_for(3);
        assert_false(world.running);
        (void)state;
}

static void native_mode_counts_only_the_attempts(void **state)
{
        start(false, 12, 500);
        assert_exit_between(13, 140, 1);
        (void)state;
}

static void init_container_notices_the_end_of_an_aws_outage(void **state)
{
        world.database_type = "aws";
        start(true, 12, 400);
        assert_exit_between(100, 116, 0);
        assert_true(world_asked(DB) >= 10);
        (void)state;
}

/* With the short back-off, twelve retries would take at most 135 s. */
static void run_that_counts_attempts_outlasts_an_aws_outage(void **state)
{
        world.database_type = "aws";
        start(false, 12, 400);
        assert_exit_between(200, 305, 1);
        (void)state;
}

#define world_test(f) cmocka_unit_test_setup_teardown(f, world_setup, teardown)

int main(void)
{
        const struct CMUnitTest tests[] = {
                world_test(init_container_outlasts_a_database_outage),
                world_test(init_container_gives_up_after_five_minutes),
                world_test(fewer_retries_last_as_long_as_those_of_vault_agent),
                world_test(no_retry_means_no_wait),
                world_test(native_mode_counts_only_the_attempts),
                world_test(init_container_notices_the_end_of_an_aws_outage),
                world_test(run_that_counts_attempts_outlasts_an_aws_outage),
        };

        return cmocka_run_group_tests(tests, NULL, NULL);
}
