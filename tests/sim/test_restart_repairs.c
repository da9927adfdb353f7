/* tests/sim/test_restart_repairs.c: a restart replaces a saved secret that no longer works, and keeps every other one. */
#include "agent/config/config_flags.h"
#include "agent/store/store.h"
#include "tests/sim/world.h"
#include "tests/sim/world_outputs.h"
#include "tests/sim/world_pki.h"

#define RENEW  "sys/leases/renew"
#define LOOKUP "sys/leases/lookup"
#define OTHER  "{{ (secret `database/creds/other`).Data.username }}"
#define SSH    "{{ (secret `" SSH_SIGN "` `public_key=k`).Data.serial_number }}"

/* These are the errors of Vault's PostgreSQL plugin. */
#define FAILED        "failed to renew entry: resp: (*logical.Response)(nil) err: 1 error occurred:\n\t* "
#define NO_ROLE(name) FAILED "ERROR: role \"" name "\" does not exist (SQLSTATE 42704)\n\n"
#define NO_DATABASE   FAILED "failed to connect to `user=postgres database=postgres`: connection refused\n\n"

static int setup(void **state)
{
        int r = world_setup(state);

        config_flags_set(&(struct config_flags){0});
        world.lease_s = 3600;
        world.max_s = world.token_s = world.token_max_s = 86400;
        return r;
}

static void refuse_renewals(int status, const char *error)
{
        world_at(RENEW)->status = status;
        world_at(RENEW)->error = error;
}

static void assert_first_version_is_healthy(void)
{
        assert_file("out", "u1");
        assert_false(world_served("db")->stale);
        assert_int_equal(world.leases, 1);
        assert_int_equal(world.logins, 1);
}

static void rule_10_restart_renews_a_saved_lease_once(void **state)
{
        configure(SECRET(FILE_BLOCK("out")));
        restart();
        assert_int_equal(world_asked(RENEW), 1);
        assert_int_equal(world_asked(LOOKUP), 0);
        world_run_for(1500);
        assert_int_equal(world_asked(RENEW), 1);
        assert_first_version_is_healthy();
        (void)state;
}

static void rule_10_lease_that_is_not_renewable_is_looked_up(void **state)
{
        world.leases_not_renewable = true;
        configure(SECRET(FILE_BLOCK("out")));
        restart();
        assert_int_equal(world_asked(RENEW), 0);
        assert_int_equal(world_asked(LOOKUP), 1);
        assert_first_version_is_healthy();
        (void)state;
}

static void rule_10_dropped_user_is_replaced_even_at_the_maximum_ttl(void **state)
{
        world.max_s = world.lease_s;
        configure(SECRET(FILE_BLOCK("out")));
        restart();
        assert_first_version_is_healthy();
        refuse_renewals(400, NO_ROLE("u1"));
        restart();
        assert_file("out", "u2");
        assert_only_the_last_lease_remains();
        (void)state;
}

static void rule_10_one_shot_run_does_not_write_a_dropped_user(void **state)
{
        configure(SECRET(FILE_BLOCK("out")));
        refuse_renewals(400, NO_ROLE("u1"));
        world_kill();
        delete_file("out");
        world.exit_after_auth = true;
        world_at(DB)->status = 500;
        world_start();
        world_run_for(2);
        assert_file("out", "(missing)");
        world_at(DB)->status = 0;
        world_run_for(20);
        assert_file("out", "u2");
        (void)state;
}

static void rule_4_dropped_user_is_stale_until_it_can_be_replaced(void **state)
{
        configure(SECRET(FILE_BLOCK("out")));
        refuse_renewals(400, NO_ROLE("u1"));
        world_at(DB)->status = 500;
        world_run_to(2600);
        assert_true(world_served("db")->stale);
        world_at(DB)->status = 0;
        world_run_for(60);
        assert_file("out", "u2");
        assert_int_equal(world.leases, 2);
        (void)state;
}

static void rule_10_any_other_failed_renewal_falls_back_to_a_lookup(void **state)
{
        static const struct world_path failures[] = {{.status = 400, .error = NO_DATABASE},
                                                     {.status = 400, .error = NO_ROLE("readers")},
                                                     {.status = 403, .error = "permission denied"}};

        configure(SECRET(FILE_BLOCK("out")));
        for (size_t i = 0; i < array_len(failures); i++) {
                refuse_renewals(failures[i].status, failures[i].error);
                restart();
                assert_int_equal(world_asked(RENEW), i + 1);
                assert_int_equal(world_asked(LOOKUP), i + 1);
                assert_first_version_is_healthy();
        }
        (void)state;
}

static void rule_10_renewal_that_keeps_failing_falls_back_to_a_lookup(void **state)
{
        world.lease_s = 36000;
        configure(SECRET("verify = \"3h\"\n" FILE_BLOCK("out"))); /* No regular lookup falls into the hour below. */
        refuse_renewals(500, "plugin is shut down");
        restart();
        world_run_for(3600);
        assert_int_equal(world_asked(RENEW), 12);
        assert_int_equal(world_asked(LOOKUP), 2); /* One follows the first failure, and tells only the expiry. */
        assert_first_version_is_healthy();
        (void)state;
}

static void rule_10_revoked_lease_is_replaced_if_the_policy_forbids_lookups(void **state)
{
        world_at(LOOKUP)->status = 403;
        configure(SECRET(FILE_BLOCK("out")));
        refuse_renewals(400, NO_DATABASE);
        restart();
        assert_first_version_is_healthy();
        refuse_renewals(400, "lease not found");
        restart();
        assert_file("out", "u2");
        assert_int_equal(world.logins, 1);
        (void)state;
}

static void rule_10_confirmation_waits_for_the_end_of_an_outage(void **state)
{
        configure(SECRET(FILE_BLOCK("out")));
        refuse_renewals(400, NO_ROLE("u1"));
        world.away = true;
        restart();
        assert_first_version_is_healthy();
        world.away = false;
        world_run_for(30);
        assert_file("out", "u2");
        (void)state;
}

static void rule_7_denied_revocation_or_lookup_causes_no_login(void **state)
{
        world_at("sys/leases/revoke")->status = world_at(LOOKUP)->status = 403;
        configure(SECRET(FILE_BLOCK("out")));
        restart();
        rotate("db");
        world_run_for(1500);
        assert_int_equal(world_asked("sys/leases/revoke"), 1);
        assert_int_equal(world_asked(LOOKUP), 1);
        assert_int_equal(world.logins, 1);
        (void)state;
}

static void run_then_delete(bool compat, const char *config)
{
        config_flags_set(&(struct config_flags){.compat = compat});
        configure(config);
        world_kill();
        delete_file("out");
}

static void rule_10_only_the_missing_destination_gets_a_new_lease(void **state)
{
        cleanup_free char *other = NULL;

        run_then_delete(true, TEMPLATE("out", USER "{{ `x` | writeToFile `@/side` `` `` `0600` }}", "")
                                      TEMPLATE("other", OTHER, ""));
        other = world_read("other");
        delete_file("side");
        world_at(DB)->back_s = 1;
        world_start();
        world_run_for(0.9);
        assert_file("out", "(missing)");
        assert_file("side", "(missing)");
        world_run_for(1);
        assert_file("out", "u3");
        assert_file("side", "x");
        restart();
        world_run_for(60);
        assert_file("other", other);
        assert_int_equal(world.leases, 3);
        assert_int_equal(world_live(), 3); /* No action tells the reader of the deleted file. */
        assert_int_equal(world.logins, 1);
        (void)state;
}

static void rule_10_missing_destination_gets_nested_saved_leases_during_an_outage(void **state)
{
        run_then_delete(true, TEMPLATE("out", "{{ with secret `" DB "` }}{{ .Data.username }}" OTHER "{{ end }}", ""));
        world.node[1].hangs = world.away = true;
        world_start();
        world_run_for(6);
        assert_file("out", "u1u2");
        world.node[1].hangs = world.away = false;
        world_run_for(180);
        assert_int_equal(world.leases, 4);
        assert_int_equal(world_live(), 4);
        (void)state;
}

static void rule_10_missing_destination_gets_the_saved_lease_while_the_database_is_down(void **state)
{
        run_then_delete(true, TEMPLATE("out", USER, "") "template_config { exit_on_retry_failure = true }\n");
        world_at(DB)->status = 500;
        refuse_renewals(400, NO_DATABASE);
        world_start();
        world_run_for(1);
        assert_file("out", "u1");
        world_run_for(400);
        world_at(DB)->status = 0;
        world_run_for(20);
        assert_file("out", "u2");
        (void)state;
}

static void rule_10_missing_destination_waits_for_a_changed_value(void **state)
{
        run_then_delete(true, TEMPLATE("out", KV, ""));
        world.content = 1;
        world_at("kv/a")->back_s = 1;
        world_start();
        world_run_for(0.9);
        assert_file("out", "(missing)");
        world_run_for(0.2);
        assert_file("out", "1");
        (void)state;
}

static void rule_10_missing_destination_gets_an_unchanged_value_right_after_the_read(void **state)
{
        run_then_delete(true, TEMPLATE("out", KV, ""));
        world_start();
        world_run_for(0.1);
        assert_file("out", "0");
        (void)state;
}

static void assert_start_writes_the_saved_lease(void)
{
        world_start();
        world_run_for(60);
        assert_file("out", "u1");
        assert_int_equal(world.leases, 1);
}

static void rule_10_missing_destination_keeps_its_lease_outside_compatibility_mode(void **state)
{
        run_then_delete(false, TEMPLATE("out", USER, ""));
        assert_start_writes_the_saved_lease();
        (void)state;
}

static void rule_10_consumed_destination_keeps_its_lease(void **state)
{
        run_then_delete(true, TEMPLATE("out", USER, "restore = false\n"));
        assert_start_writes_the_saved_lease();
        (void)state;
}

static void sign_then_replace_the_ca(void)
{
        world_pki_mount();
        configure(TEMPLATE("out", SSH, ""));
        assert_file("out", "01");
        pki.ssh_ca++;
}

static void rule_10_denied_ca_check_is_repeated_after_a_login(void **state)
{
        sign_then_replace_the_ca();
        world_revoke_tokens();
        restart();
        assert_file("out", "02");
        (void)state;
}

static void rule_10_ca_check_is_repeated_after_a_502(void **state)
{
        sign_then_replace_the_ca();
        world_at(SSH_CA)->status = 502;
        world_kill();
        world_start();
        world_run_for(0.1);
        assert_int_equal(world_asked(SSH_CA), 1);
        world_at(SSH_CA)->status = 0;
        world_run_for(30);
        assert_file("out", "02");
        (void)state;
}

static void rule_10_ca_check_that_always_fails_is_given_up(void **state)
{
        unsigned asked;

        sign_then_replace_the_ca();
        world_at(SSH_CA)->status = 403;
        restart();
        world_run_for(3600);
        assert_int_equal(world_asked(SSH_CA), 1);
        world_at(SSH_CA)->status = 502;
        restart();
        world_run_for(3600);
        asked = world_asked(SSH_CA);
        world_run_for(3600);
        assert_int_equal(world_asked(SSH_CA), asked);
        assert_file("out", "01");
        assert_int_equal(world.logins, 1);
        (void)state;
}

static void rule_10_ca_check_that_always_fails_does_not_block_a_one_shot_run(void **state)
{
        world_pki_mount();
        configure(TEMPLATE("out", "{{ (secret `" PKI_ISSUE "` `common_name=a.test`).Data.serial_number }}", ""));
        world_at(PKI_LIST)->status = 502;
        world_kill();
        delete_file("out");
        world.exit_after_auth = true;
        world_start();
        world_run_for(4);
        assert_file("out", "01");
        assert_false(world.running);
        (void)state;
}

#define world_test(name) cmocka_unit_test_setup_teardown(name, setup, world_teardown)

int main(void)
{
        const struct CMUnitTest tests[] = {
                world_test(rule_10_restart_renews_a_saved_lease_once),
                world_test(rule_10_lease_that_is_not_renewable_is_looked_up),
                world_test(rule_10_dropped_user_is_replaced_even_at_the_maximum_ttl),
                world_test(rule_10_one_shot_run_does_not_write_a_dropped_user),
                world_test(rule_4_dropped_user_is_stale_until_it_can_be_replaced),
                world_test(rule_10_any_other_failed_renewal_falls_back_to_a_lookup),
                world_test(rule_10_renewal_that_keeps_failing_falls_back_to_a_lookup),
                world_test(rule_10_revoked_lease_is_replaced_if_the_policy_forbids_lookups),
                world_test(rule_10_confirmation_waits_for_the_end_of_an_outage),
                world_test(rule_7_denied_revocation_or_lookup_causes_no_login),
                world_test(rule_10_only_the_missing_destination_gets_a_new_lease),
                world_test(rule_10_missing_destination_gets_nested_saved_leases_during_an_outage),
                world_test(rule_10_missing_destination_gets_the_saved_lease_while_the_database_is_down),
                world_test(rule_10_missing_destination_keeps_its_lease_outside_compatibility_mode),
                world_test(rule_10_missing_destination_waits_for_a_changed_value),
                world_test(rule_10_missing_destination_gets_an_unchanged_value_right_after_the_read),
                world_test(rule_10_consumed_destination_keeps_its_lease),
                world_test(rule_10_denied_ca_check_is_repeated_after_a_login),
                world_test(rule_10_ca_check_is_repeated_after_a_502),
                world_test(rule_10_ca_check_that_always_fails_is_given_up),
                world_test(rule_10_ca_check_that_always_fails_does_not_block_a_one_shot_run),
        };

        return cmocka_run_group_tests(tests, NULL, NULL);
}
