/* tests/sim/test_state_as_cache.c: saved state never gives a worse result than a fresh start, and the agent does not give up. */
#include <sys/stat.h>

#include "agent/config/config_flags.h"
#include "tests/sim/world.h"
#include "tests/sim/world_outputs.h"
#include "tests/sim/world_runner.h"

static int setup(void **state)
{
        memset(programs, 0, sizeof(programs));
        config_flags_set(&(struct config_flags){0});
        return world_setup(state);
}

#define SECRET_ID "auth/approle/role/child/secret-id"
#define CHILD_ID  TEMPLATE("out", "{{ (secret `" SECRET_ID "` ``).Data.secret_id }}", "")

static void move(const char *from, const char *to)
{
        cleanup_free char *a = mem_printf("%s/%s", world.dir, from), *b = mem_printf("%s/%s", world.dir, to);

        assert_int_equal(rename(a, b), 0);
}

/* Permissions would not stop a test that runs as root, so a directory takes the place of the lock file. */
static void set_state_writable(bool is_writable)
{
        cleanup_free char *lock = mem_printf("%s/state/lock", world.dir);

        assert_int_equal(remove(lock), 0);
        if (!is_writable)
                assert_int_equal(mkdir(lock, 0700), 0);
}

static void assert_restart_adopts_everything(void)
{
        unsigned leases = world.leases, logins = world.logins;

        restart();
        assert_int_equal(world.leases, leases);
        assert_int_equal(world.logins, logins);
}

/* The configuration must have been written by configure(). */
static void run_once(void)
{
        world.exit_after_auth = true;
        world_start();
        world_run_for(5);
        assert_false(world.running);
        assert_int_equal(world.exit_code, 0);
}

static void rule_10_deleted_state_is_saved_again_whole(void **state)
{
        configure(SECRET("") TEMPLATE("out", USER, COMMAND("a"))
                          TEMPLATE("admin", "{{ (secret `database/creds/admin`).Data.username }}", ""));
        move("state", "elsewhere");
        programs['a'].exit_code = 1;
        rotate("db");
        assert_file("out", "u3");
        assert_restart_adopts_everything();
        world_run_for(120);
        assert_int_equal(world_live(), 3);
        (void)state;
}

static void rule_10_state_that_was_deleted_unnoticed_is_saved_at_shutdown(void **state)
{
        configure(SECRET(FILE_BLOCK("out")));
        move("state", "elsewhere");
        world_signal(SIGTERM);
        world_run_for(5);
        assert_false(world.running);
        world_start();
        world_run_for(5);
        assert_int_equal(world.leases, 1);
        assert_int_equal(world.logins, 1);
        (void)state;
}

static void rule_10_leases_are_replaced_while_the_state_cannot_be_written(void **state)
{
        world.lease_s = world.max_s = 100;
        configure(SECRET(FILE_BLOCK("out")));
        set_state_writable(false);
        for (int i = 0; i < 500; i++) {
                world_run_for(1);
                assert_non_null(world_served("db"));
        }
        rotate("db");
        set_state_writable(true);
        world_run_for(6);
        assert_restart_adopts_everything();
        (void)state;
}

static void rule_10_secret_that_returns_while_the_state_cannot_be_written_leaves_no_lease(void **state)
{
        configure(SECRET(FILE_BLOCK("out")));
        set_state_writable(false);
        configure(TEMPLATE("other", KV, ""));
        configure(SECRET(FILE_BLOCK("out")));
        assert_only_the_last_lease_remains();
        (void)state;
}

/* Five runs also exceed the mint budget, which must not delay any of them. */
static void rule_10_one_shot_run_does_not_reuse_a_lease_that_cannot_be_renewed(void **state)
{
        world.leases_not_renewable = true;
        configure(TEMPLATE("out", USER, ""));
        world_kill();
        for (int i = 0; i < 5; i++)
                run_once();
        assert_file("out", "u6");
        (void)state;
}

static void rule_10_one_shot_run_reuses_a_lease_only_outside_compatibility_mode(void **state)
{
        configure(TEMPLATE("out", USER, ""));
        world_kill();
        run_once();
        assert_file("out", "u1");
        config_flags_set(&(struct config_flags){.compat = true});
        run_once();
        assert_file("out", "u2");
        (void)state;
}

static void compatible_one_shot_run_succeeds_although_its_command_fails(void **state)
{
        configure(TEMPLATE("out", KV, COMMAND("a") ON_CHANGE("b")));
        world_kill();
        world.content = 1;
        programs['a'].exit_code = 1;
        config_flags_set(&(struct config_flags){.compat = true});
        run_once();
        assert_file("out", "1");
        assert_int_equal(programs['b'].runs, 1);
        (void)state;
}

static void rule_11_value_with_a_lifetime_is_requested_again_near_its_end(void **state)
{
        world.lease_s = 86400;
        configure(CHILD_ID);
        world_run_for(20000);
        restart();
        configure(CHILD_ID);
        world_run_to(52000);
        assert_int_equal(world_asked(SECRET_ID), 1);
        world_run_to(63000);
        assert_int_equal(world_asked(SECRET_ID), 2);
        (void)state;
}

static void rule_11_refresh_of_a_block_also_applies_to_a_value_with_a_lifetime(void **state)
{
        world.lease_s = 86400;
        configure("secret \"id\" {\n path = \"" SECRET_ID
                  "\"\n parameters { }\n refresh = \"10m\"\n file \"@/out\" { }\n}\n");
        world_run_for(700);
        assert_int_equal(world_asked(SECRET_ID), 2);
        (void)state;
}

static void rule_11_restart_in_compatibility_mode_gets_a_new_secret_id(void **state)
{
        config_flags_set(&(struct config_flags){.compat = true});
        configure(CHILD_ID);
        restart();
        assert_file("out", "s2");
        (void)state;
}

static void rule_4_refused_mint_is_retried_when_the_lease_expires(void **state)
{
        world.lease_s = world.max_s = 3000;
        configure(SECRET(FILE_BLOCK("out")));
        world_at(DB)->status = 400;
        world_run_to(3000.5);
        world_at(DB)->status = 0;
        world_run_for(16);
        assert_file("out", "u2");
        (void)state;
}

static void rule_2_lease_is_renewed_after_a_shorter_renewal_while_it_cannot_be_replaced(void **state)
{
        world.lease_s = 600;
        configure(SECRET(FILE_BLOCK("out")));
        world.lease_s = 300;
        world_at(DB)->status = 403;
        world_run_for(2000);
        assert_true(first_lease_lives());
        assert_non_null(world_served("db"));
        (void)state;
}

static void rule_10_slow_one_shot_run_leaves_the_leases_of_earlier_runs_alone(void **state)
{
        config_flags_set(&(struct config_flags){.compat = true});
        configure(TEMPLATE("out", USER, COMMAND("a") "command_timeout = \"5m\"\n"));
        world_kill();
        run_once();
        programs['a'].takes_s = 100;
        world_start();
        world_run_for(110);
        assert_false(world.running);
        programs['a'].takes_s = 0;
        world.exit_after_auth = false;
        world_start();
        world_run_for(120);
        assert_int_equal(world.leases, 3);
        assert_int_equal(world_live(), 3);
        (void)state;
}

#define world_test(name) cmocka_unit_test_setup_teardown(name, setup, world_teardown)

int main(void)
{
        const struct CMUnitTest tests[] = {
                world_test(rule_10_deleted_state_is_saved_again_whole),
                world_test(rule_10_state_that_was_deleted_unnoticed_is_saved_at_shutdown),
                world_test(rule_10_leases_are_replaced_while_the_state_cannot_be_written),
                world_test(rule_10_secret_that_returns_while_the_state_cannot_be_written_leaves_no_lease),
                world_test(rule_10_one_shot_run_does_not_reuse_a_lease_that_cannot_be_renewed),
                world_test(rule_10_one_shot_run_reuses_a_lease_only_outside_compatibility_mode),
                world_test(rule_10_slow_one_shot_run_leaves_the_leases_of_earlier_runs_alone),
                world_test(compatible_one_shot_run_succeeds_although_its_command_fails),
                world_test(rule_11_value_with_a_lifetime_is_requested_again_near_its_end),
                world_test(rule_11_refresh_of_a_block_also_applies_to_a_value_with_a_lifetime),
                world_test(rule_11_restart_in_compatibility_mode_gets_a_new_secret_id),
                world_test(rule_4_refused_mint_is_retried_when_the_lease_expires),
                world_test(rule_2_lease_is_renewed_after_a_shorter_renewal_while_it_cannot_be_replaced),
        };

        return cmocka_run_group_tests(tests, NULL, NULL);
}
