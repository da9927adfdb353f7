/* tests/sim/test_missing_destination.c: in compatibility mode, only a destination that somebody has deleted asks for new secrets. */
#include "agent/config/config_flags.h"
#include "tests/sim/world.h"
#include "tests/sim/world_outputs.h"
#include "tests/sim/world_runner.h"

static int setup(void **state)
{
        int r = world_setup(state);

        memset(programs, 0, sizeof(programs));
        config_flags_set(&(struct config_flags){.compat = true});
        world.lease_s = 3600;
        world.max_s = world.token_s = world.token_max_s = 86400;
        return r;
}

static void *consume_file(const struct program *p)
{
        (void)p;
        delete_file("out");
        return NULL;
}

static void assert_deletion_rotates(void)
{
        unsigned leases = world.leases;

        delete_file("out");
        restart();
        assert_int_equal(world.leases, leases + 1);
}

static void deleted_destination_gets_a_new_lease(void **state)
{
        configure(TEMPLATE("out", USER, COMMAND("a")));
        restart();
        assert_int_equal(world.leases, 1);
        assert_deletion_rotates();
        world_run_for(120); /* The first lease is revoked. */
        assert_deletion_rotates();
        assert_file("out", "u3");
        (void)state;
}

static void pending_command_waits_for_its_deleted_destination(void **state)
{
        unsigned runs;

        programs['a'].exit_code = 1;
        configure(TEMPLATE("out", USER, COMMAND("a")));
        world_kill();
        delete_file("out");
        programs['a'].exit_code = 0;
        runs = programs['a'].runs;
        world_at(DB)->denied_tokens = 1;
        world.policy = "wider";
        world_at("auth/approle/login")->back_s = 3;
        world_start();
        world_run_for(2);
        assert_int_equal(programs['a'].runs, runs);
        world_run_for(2);
        assert_file("out", "u2");
        assert_int_equal(programs['a'].runs, runs + 1);
        (void)state;
}

static void destination_that_cannot_be_rendered_holds_up_no_other_command(void **state)
{
        unsigned runs;

        programs['a'].exit_code = 1;
        configure(TEMPLATE("out", USER, COMMAND("a")) TEMPLATE("other", "text", COMMAND("a")));
        world_kill();
        delete_file("out");
        programs['a'].exit_code = 0;
        runs = programs['a'].runs;
        world_at("kv/a")->denied_tokens = array_len(world.token);
        configure(TEMPLATE("out", USER KV, COMMAND("a")) TEMPLATE("other", "text", COMMAND("a")));
        world_run_for(600);
        assert_int_equal(programs['a'].runs, runs + 1);
        assert_string_not_equal(health(), "ok");
        world_at("kv/a")->denied_tokens = 0;
        world_run_for(600);
        assert_int_equal(programs['a'].runs, runs + 2);
        assert_string_equal(health(), "ok");
        (void)state;
}

static void new_destination_shares_the_saved_lease(void **state)
{
        configure(TEMPLATE("first", USER, ""));
        world_kill();
        configure(TEMPLATE("first", USER, "") TEMPLATE("out", USER, ""));
        world_run_for(10);
        assert_file("out", "u1");
        assert_int_equal(world.leases, 1);
        assert_deletion_rotates();
        (void)state;
}

static void destination_that_its_command_removed_keeps_its_lease(void **state)
{
        programs['a'].on_begin = consume_file;
        configure(TEMPLATE("out", USER, COMMAND("a")));
        restart();
        programs['a'].on_begin = NULL;
        restart();
        assert_int_equal(world.leases, 1);
        assert_deletion_rotates(); /* The last run of the command left the file. */
        (void)state;
}

static void destination_that_an_interrupted_command_removed_keeps_its_lease(void **state)
{
        programs['a'] = (struct program){.on_begin = consume_file, .takes_s = 20};
        configure(TEMPLATE("out", USER, COMMAND("a")));
        restart();
        assert_int_equal(world.leases, 1);
        (void)state;
}

static void record_of_an_older_release_shows_that_the_destination_was_written(void **state)
{
        config_flags_set(&(struct config_flags){0}); /* This mode saves the same members as release 0.6.0. */
        configure(TEMPLATE("out", USER, ""));
        world_kill();
        config_flags_set(&(struct config_flags){.compat = true});
        delete_file("out");
        configure(TEMPLATE("out", USER, ""));
        assert_file("out", "u2");
        (void)state;
}

#define world_test(name) cmocka_unit_test_setup_teardown(name, setup, world_teardown)

int main(void)
{
        const struct CMUnitTest tests[] = {
                world_test(deleted_destination_gets_a_new_lease),
                world_test(pending_command_waits_for_its_deleted_destination),
                world_test(destination_that_cannot_be_rendered_holds_up_no_other_command),
                world_test(new_destination_shares_the_saved_lease),
                world_test(destination_that_its_command_removed_keeps_its_lease),
                world_test(destination_that_an_interrupted_command_removed_keeps_its_lease),
                world_test(record_of_an_older_release_shows_that_the_destination_was_written),
        };

        return cmocka_run_group_tests(tests, NULL, NULL);
}
