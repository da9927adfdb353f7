/* tests/sim/test_unknown_readers.c: starts after which the agent does not know yet who uses a lease. */
#include "agent/config/config_flags.h"
#include "agent/store/store.h"
#include "common/clock.h"
#include "common/sys/unixsock.h"
#include "tests/sim/world.h"
#include "tests/sim/world_outputs.h"
#include "tests/sim/world_runner.h"

#define RESTARTED TEMPLATE("idle", KV, "") TEMPLATE("out", USER, COMMAND("a"))
#define CLOSED    TEMPLATE("idle", KV, "") TEMPLATE("out", USER, COMMAND("a") "perm = \"0600\"\n")

static int setup(void **state)
{
        memset(programs, 0, sizeof(programs));
        config_flags_set(&(struct config_flags){.compat = true});
        return world_setup(state);
}

/* Another template keeps the secret's version, so that only the pending run can be the reason for the command. */
static void pending_command_of_a_closed_template_runs_after_the_correction(void **state)
{
        configure(RESTARTED TEMPLATE("other", USER, ""));
        programs['a'].exit_code = 1;
        rotate(DB);
        world_kill();
        programs['a'] = (struct program){0};
        configure(CLOSED TEMPLATE("other", USER, ""));
        restart();
        assert_int_equal(programs['a'].runs, 0);
        configure(RESTARTED TEMPLATE("other", USER, ""));
        world_run_for(100);
        assert_file("out", "u2");
        assert_int_equal(programs['a'].runs, 1);
        restart();
        assert_int_equal(programs['a'].runs, 1);
        (void)state;
}

static void rotated_lease_is_revoked_although_its_template_was_closed_meanwhile(void **state)
{
        configure(RESTARTED);
        rotate(DB);
        world_kill();
        configure(CLOSED);
        world_kill();
        configure(RESTARTED);
        world_run_for(100);
        assert_false(first_lease_lives());
        assert_true(world_lease_lives(&world.lease[1]));
        (void)state;
}

/* The replacement waits for the grace period of the lease before, so nothing else saves the secret. */
static void new_identity_still_replaces_the_lease_after_a_restart(void **state)
{
        world.other_role_id = "other";
        configure(TEMPLATE("out", USER, ""));
        rotate(DB);
        world_file("role-id", "other");
        configure(TEMPLATE("out", USER, ""));
        restart();
        world_run_for(120);
        assert_file("out", "u3");
        assert_false(first_lease_lives());
        assert_true(world_is_left_to_expire(&world.lease[1]));
        (void)state;
}

static void keep_for_a_minute(uint64_t version)
{
        const struct peer peer = {.uid = 1, .pidfd = -1};

        for (int i = 0; i < 4; i++) {
                assert_null(store_keep(world_store(), store_find(world_store(), "db"), &peer, "job", version,
                                       clock_boottime_usec()));
                world_run_for(15);
        }
}

/* Holds are not saved. A lease that is forgotten before its consumer asks again would end with its replaced token. */
static void rule_3_kept_lease_is_not_evicted_just_after_a_restart(void **state)
{
        static const char config[] =
                "secret \"db\" {\n path = \"" DB "\"\n mint_burst = 20\n allow { user = \"1\" }\n}\n"
                "listener \"unix\" { address = \"@/sock\" }\n";
        uint64_t version;

        world.other_role_id = "other";
        world_at("sys/leases/revoke")->status = 403;
        configure(config);
        version = world_served("db")->number;
        assert_int_equal(store_give(world_store(), store_find(world_store(), "db"), 1, "job"), 0);
        keep_for_a_minute(version);
        world_file("role-id", "other");
        configure(config);
        keep_for_a_minute(version);
        while (world.leases < 5) {
                rotate("db");
                keep_for_a_minute(version);
        }
        world_kill();
        configure(config);
        for (int i = 0; i < 3 && world.leases == 5; i++) {
                world_reject("db");
                world_run_for(2);
        }
        assert_int_equal(world.leases, 6);
        assert_true(first_lease_lives());
        keep_for_a_minute(version);
        assert_true(first_lease_lives());
        (void)state;
}

int main(void)
{
        const struct CMUnitTest tests[] = {
                cmocka_unit_test_setup_teardown(pending_command_of_a_closed_template_runs_after_the_correction, setup,
                                                world_teardown),
                cmocka_unit_test_setup_teardown(rotated_lease_is_revoked_although_its_template_was_closed_meanwhile,
                                                setup, world_teardown),
                cmocka_unit_test_setup_teardown(new_identity_still_replaces_the_lease_after_a_restart, setup,
                                                world_teardown),
                cmocka_unit_test_setup_teardown(rule_3_kept_lease_is_not_evicted_just_after_a_restart, setup,
                                                world_teardown),
        };

        return cmocka_run_group_tests(tests, NULL, NULL);
}
