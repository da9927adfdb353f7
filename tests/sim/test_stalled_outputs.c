/* tests/sim/test_stalled_outputs.c: outputs that wait for a secret or an action, and the settings that shorten the wait. */
#include "agent/config/config_flags.h"
#include "tests/sim/world.h"
#include "tests/sim/world_outputs.h"
#include "tests/sim/world_runner.h"

#define VARIABLE(name, text) "env_template \"" name "\" { contents = \"" text "\" }\n"

static struct program *const action = &programs['a'];

static int setup(void **state)
{
        int r = world_setup(state);

        config_flags_set(&(struct config_flags){0});
        world.lease_s = world.max_s = 600;
        *action = (struct program){0};
        return r;
}

/* The database is down until its lease has expired, and then the KV value changes. */
static void lose_the_lease(const char *config)
{
        configure(config);
        world_at(DB)->status = 500;
        world_run_for(590);
        assert_int_equal(count_warnings("is waiting for"), 0);
        world_run_for(20);
        assert_null(world_served(DB));
        world.content = 7;
        world_run_for(REFRESH_S);
}

static void repair_the_database(void)
{
        world_at(DB)->status = 0;
        world_run_for(60);
        assert_int_equal(count_warnings("is waiting for"), 0);
}

static void status_names_a_template_that_an_expired_secret_holds_back(void **state)
{
        lose_the_lease(TEMPLATE("out", "{{ with secret `" DB "` }}" KV "{{ end }}", "") TEMPLATE("kv", KV, ""));
        assert_file("out", "0");
        assert_file("kv", "7");
        assert_int_equal(count_warnings("is waiting for"), 1);
        assert_int_equal(count_warnings("/out is waiting for " DB), 1);
        restart(); /* The template now stops before it has asked for its second secret. */
        assert_int_equal(count_warnings("/out is waiting for " DB), 1);
        repair_the_database();
        assert_file("out", "7");
        (void)state;
}

static void program_outlives_an_expired_secret_and_is_named_once(void **state)
{
        lose_the_lease(VARIABLE("A", USER) VARIABLE("B", USER) VARIABLE("C", KV) "exec {\n" COMMAND("a") "}\n");
        assert_true(world.running);
        assert_int_equal(action->runs, 1);
        assert_int_equal(count_warnings("the exec program is waiting for " DB), 1);
        repair_the_database();
        assert_int_equal(action->runs, 2);
        (void)state;
}

static void included_file_of_an_expired_secret_holds_nothing_back(void **state)
{
        lose_the_lease(TEMPLATE("user", USER, "") TEMPLATE("out", "{{ with file `@/user` }}" KV "{{ end }}", ""));
        assert_file("out", "7");
        assert_int_equal(count_warnings("/out is waiting for"), 0);
        (void)state;
}

/* An earlier retry would restart a service that is still starting. */
static void short_timeout_brings_the_retry_forward_to_three_timeouts_later(void **state)
{
        action->times_out = true;
        configure(TEMPLATE("out", KV, "on_change { exec = [\"a\"]  timeout = \"5s\" }\n"));
        action->times_out = false;
        world_run_to(19);
        assert_int_equal(action->runs, 1);
        world_run_to(22);
        assert_int_equal(action->runs, 2);
        assert_string_equal(health(), "ok");
        (void)state;
}

static void short_interval_restores_the_file_of_a_failing_command_and_reload_runs_it(void **state)
{
        unsigned runs;

        config_flags_set(&(struct config_flags){.compat = true});
        action->exit_code = 1;
        configure("template_config { static_secret_render_interval = \"10s\" }\n" TEMPLATE("out", KV, COMMAND("a")));
        world_run_for(3600);
        for (runs = action->runs; action->runs == runs;)
                world_run_for(10);
        world_run_for(60);
        delete_file("out");
        world_run_for(15);
        assert_file("out", "0");
        assert_int_equal(action->runs, runs + 1);
        action->exit_code = 0;
        world_signal(SIGHUP);
        world_run_for(2);
        assert_int_equal(action->runs, runs + 2);
        (void)state;
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, world_teardown)

int main(void)
{
        const struct CMUnitTest tests[] = {
                TEST(status_names_a_template_that_an_expired_secret_holds_back),
                TEST(program_outlives_an_expired_secret_and_is_named_once),
                TEST(included_file_of_an_expired_secret_holds_nothing_back),
                TEST(short_timeout_brings_the_retry_forward_to_three_timeouts_later),
                TEST(short_interval_restores_the_file_of_a_failing_command_and_reload_runs_it),
        };

        return cmocka_run_group_tests(tests, NULL, NULL);
}
