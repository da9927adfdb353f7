/* tests/sim/test_evidence.c: a replaced lease is revoked only on evidence, and is otherwise left to expire. */
#include "agent/config/config_flags.h"
#include "agent/store/store.h"
#include "tests/sim/world.h"
#include "tests/sim/world_outputs.h"
#include "tests/sim/world_runner.h"

#define LEASE_S  3600
#define REVOKE   "sys/leases/revoke"
#define HALF_TTL "template_config { lease_renewal_threshold = 0.5 }\n"
#define POLLED   TEMPLATE("out", USER, "")
#define CLOSED   TEMPLATE("out", USER, "perm = \"0600\"\n")
#define IDLE     TEMPLATE("idle", KV, "")

static int setup(void **state)
{
        int r = world_setup(state);

        memset(programs, 0, sizeof(programs));
        config_flags_set(&(struct config_flags){.compat = true});
        world.lease_s = world.max_s = LEASE_S;
        world.token_s = world.token_max_s = 1e6;
        world.leases_not_renewable = true;
        return r;
}

/* Lets time pass until Vault has issued that many leases, and a while longer than any grace period. */
static void run_past_lease(unsigned leases)
{
        for (int i = 0; i < LEASE_S && world.leases < leases; i++)
                world_run_for(1);
        assert_int_equal(world.leases, leases);
        world_run_for(100);
}

static json_t *status_of(const char *name)
{
        void *arg;
        const struct api_control *control = world_control(&arg);

        return control->describe(store_find(world_store(), name), arg);
}

static void assert_health(const char *expected)
{
        void *arg;
        const struct api_control *control = world_control(&arg);
        const char *status;

        assert_int_equal(control->health(NULL, &status, arg), 200);
        assert_string_equal(status, expected);
}

static void restart_with(const char *text)
{
        world_kill();
        configure(text);
}

static void template_without_an_action_keeps_its_overlap_across_a_restart(void **state)
{
        cleanup_json json_t *status = NULL;

        configure(HALF_TTL POLLED);
        run_past_lease(2);
        status = status_of(DB);
        assert_string_equal(json_str(status, "state"), "valid");
        assert_int_equal(json_array_size(json_object_get(status, "held_by")), 0);
        assert_string_equal(json_str(json_array_get(json_object_get(status, "expiring"), 0), "reason"), "no_action");
        assert_health("ok");
        restart();
        world_run_to(LEASE_S - 5);
        assert_true(first_lease_lives());
        assert_int_equal(world_asked(REVOKE), 0);
        (void)state;
}

static void lease_that_is_left_to_expire_is_not_renewed(void **state)
{
        world.leases_not_renewable = false;
        world.max_s = 1e6;
        configure(POLLED);
        world_kill();
        delete_file("out");
        configure(POLLED);
        assert_file("out", "u2");
        world_run_for(LEASE_S - 100);
        assert_true(first_lease_lives());
        world_run_for(200);
        assert_false(first_lease_lives());
        assert_int_equal(world_asked(REVOKE), 0);
        (void)state;
}

static void successful_command_is_evidence(void **state)
{
        configure(HALF_TTL TEMPLATE("out", USER, COMMAND("a")));
        run_past_lease(2);
        assert_false(first_lease_lives());
        (void)state;
}

static void command_that_is_added_later_is_evidence(void **state)
{
        configure(HALF_TTL POLLED);
        configure(HALF_TTL TEMPLATE("out", USER, COMMAND("a")));
        run_past_lease(2);
        assert_false(first_lease_lives());
        (void)state;
}

static void one_template_without_an_action_outweighs_a_successful_command(void **state)
{
        configure(HALF_TTL POLLED TEMPLATE("other", USER, COMMAND("a")));
        run_past_lease(2);
        assert_int_equal(programs['a'].runs, 2);
        assert_true(first_lease_lives());
        (void)state;
}

static void failing_command_that_is_removed_is_no_evidence(void **state)
{
        configure(HALF_TTL TEMPLATE("out", USER, COMMAND("a")));
        programs['a'].exit_code = 1;
        run_past_lease(2);
        restart_with(HALF_TTL POLLED);
        world_run_for(100);
        assert_true(first_lease_lives());
        (void)state;
}

static void default_grace_period_is_no_evidence_outside_compatibility_mode(void **state)
{
        config_flags_set(&(struct config_flags){0});
        configure(HALF_TTL POLLED);
        run_past_lease(2);
        assert_true(world_is_left_to_expire(&world.lease[0]));
        (void)state;
}

static void grace_period_is_the_limit_of_a_secret_block(void **state)
{
        configure(SECRET("") POLLED);
        run_past_lease(2);
        assert_true(world.lease[0].revoked_s >= 0);
        (void)state;
}

static void rotate_is_not_delayed_and_revokes_every_earlier_lease(void **state)
{
        configure(HALF_TTL POLLED);
        run_past_lease(2);
        rotate(DB);
        assert_int_equal(world_live(), 3);
        restart();
        assert_only_the_last_lease_remains();
        (void)state;
}

static void on_relogin(struct api_relogin *request, int status, const char *error, uint64_t retry_after_usec)
{
        (void)request;
        (void)error;
        (void)retry_after_usec;
        assert_int_equal(status, 200);
}

static void relogin_leaves_the_leases_and_their_token_to_rotate(void **state)
{
        struct api_relogin request = {.done = on_relogin};
        const struct api_control *control;
        void *arg;

        configure(HALF_TTL POLLED);
        run_past_lease(2);
        control = world_control(&arg);
        control->relogin(&request, arg);
        world_run_for(100);
        assert_int_equal(world_live(), 3);
        assert_false(world.token[0].revoked);
        rotate(DB);
        assert_only_the_last_lease_remains();
        assert_true(world.token[0].revoked);
        (void)state;
}

static void relogin_replaces_a_lease_that_was_being_issued(void **state)
{
        struct api_relogin request = {.done = on_relogin};
        const struct api_control *control;
        void *arg;

        configure(POLLED);
        world_at(DB)->back_s = 3;
        assert_int_equal(world_rotate(DB), 202);
        world_run_for(1);
        control = world_control(&arg);
        control->relogin(&request, arg);
        world_run_for(120);
        assert_file("out", "u3");
        assert_int_equal(world.lease[2].token, 2);
        assert_false(first_lease_lives());
        assert_true(world_is_left_to_expire(&world.lease[1]));
        (void)state;
}

static void token_at_its_maximum_ttl_is_not_revoked_under_a_lease(void **state)
{
        world.token_s = world.token_max_s = 1000;
        configure(POLLED);
        world_run_to(990);
        assert_int_equal(world.leases, 2);
        assert_int_equal(world.logins, 2);
        assert_true(first_lease_lives());
        (void)state;
}

/* More than four replaced leases overlap, and the oldest is the last one of its token. */
static void many_overlapping_leases_keep_their_token(void **state)
{
        world.token_s = world.token_max_s = 3000;
        configure("template_config { lease_renewal_threshold = 0.03 }\n" POLLED);
        world_run_to(2990);
        assert_int_equal(world.logins, 2);
        assert_int_equal(world_live(), world.leases);
        (void)state;
}

static void removed_template_leaves_its_leases_to_rotate(void **state)
{
        configure(HALF_TTL IDLE POLLED);
        run_past_lease(2);
        configure(IDLE);
        world_run_for(40);
        assert_int_equal(world_live(), 2);
        assert_int_equal(world_rotate(DB), 202);
        world_run_for(40);
        assert_int_equal(world_live(), 0);
        configure(IDLE POLLED);
        restart_with(IDLE);
        world_run_for(40);
        assert_int_equal(world.leases, 3);
        assert_true(world_is_left_to_expire(&world.lease[2]));
        (void)state;
}

static void path_that_follows_another_secret_is_no_request_of_an_operator(void **state)
{
        configure(TEMPLATE(
                "out", "{{ with secret `kv/a` }}{{ (secret (print `" DB "` .Data.content)).Data.username }}{{ end }}",
                ""));
        world.content++;
        run_past_lease(2);
        restart();
        world_run_for(100);
        assert_true(first_lease_lives());
        (void)state;
}

/* The template takes its role from KV, and the role changes. Return: new: the name of the old role's secret in the status. */
static char *withdraw_role(void)
{
        cleanup_json json_t *status = NULL;
        const json_t *leaving;
        void *arg;
        const struct api_control *control;

        configure(TEMPLATE(
                "out", "{{ with secret `kv/a` }}{{ (secret (print `" DB "` .Data.content)).Data.username }}{{ end }}",
                ""));
        world.content++;
        run_past_lease(2);
        control = world_control(&arg);
        status = control->status(0, arg);
        assert_int_equal(json_integer_value(json_object_get(status, "leaving")), 1);
        assert_int_equal(json_array_size(json_object_get(status, "leaving_secrets")), 1);
        leaving = json_array_get(json_object_get(status, "leaving_secrets"), 0);
        assert_string_equal(json_str(leaving, "name"), world.lease[0].path);
        assert_string_equal(json_str(json_array_get(json_object_get(leaving, "expiring"), 0), "reason"), "no_action");
        return mem_strdup(json_str(leaving, "name"));
}

static void assert_pending_lease(bool is_held)
{
        void *arg;
        const struct api_control *control = world_control(&arg);
        cleanup_json json_t *status = control->status(0, arg);
        const json_t *list = json_object_get(json_array_get(json_object_get(status, "leaving_secrets"), 0), "pending");

        assert_int_equal(json_array_size(list), 1);
        assert_int_equal(json_flag(json_array_get(list, 0), "held"), is_held);
}

static void status_shows_a_removed_secret_that_a_failing_command_holds(void **state)
{
        configure(TEMPLATE("out", USER, COMMAND("a")));
        programs['a'].exit_code = 1;
        configure(TEMPLATE("out", "static", COMMAND("a")));
        restart();
        world_run_for(60);
        assert_pending_lease(true);
        (void)state;
}

static void withdrawn_role_is_revoked_by_its_name_even_after_a_crash(void **state)
{
        cleanup_free char *name = withdraw_role();

        assert_int_equal(world_rotate(name), 202);
        restart();
        assert_pending_lease(false);
        world_run_for(20);
        assert_true(first_lease_lives());
        assert_only_the_last_lease_remains();
        assert_int_equal(world.leases, 2);
        assert_int_equal(world_rotate(name), 404);
        (void)state;
}

static void withdrawn_role_is_revoked_by_rotating_everything(void **state)
{
        mem_free(withdraw_role());
        assert_int_equal(world_rotate(NULL), 202);
        assert_only_the_last_lease_remains();
        (void)state;
}

static void withdrawn_role_outlives_a_relogin(void **state)
{
        struct api_relogin request = {.done = on_relogin};
        const struct api_control *control;
        void *arg;

        mem_free(withdraw_role());
        control = world_control(&arg);
        control->relogin(&request, arg);
        world_run_for(120);
        assert_int_equal(world.leases, 3);
        assert_true(world_is_left_to_expire(&world.lease[0]));
        (void)state;
}

static void withdrawn_role_outlives_a_signal_and_the_rotation_of_another_secret(void **state)
{
        mem_free(withdraw_role());
        assert_int_equal(world_rotate(world.lease[1].path), 202);
        world_signal(SIGUSR1);
        world_run_for(100);
        assert_false(world_lease_lives(&world.lease[1]));
        assert_true(first_lease_lives());
        (void)state;
}

static void template_that_fails_at_a_restart_was_not_removed(void **state)
{
        world_file("part", "x");
        configure(HALF_TTL TEMPLATE(
                "out", "{{ with file `@/part` }}{{ (secret (print `" DB "` .)).Data.username }}{{ end }}", ""));
        run_past_lease(2);
        delete_file("part");
        restart();
        world_run_for(100);
        world_file("part", "x");
        world_run_for(100);
        assert_file("out", "u2");
        assert_true(first_lease_lives());
        (void)state;
}

static void expect_no_revocation_after(const char *broken)
{
        configure(IDLE POLLED);
        restart_with(broken);
        world_run_for(100);
        assert_health("degraded");
        restart_with(IDLE POLLED);
        world_run_for(100);
        assert_file("out", "u2");
        assert_true(first_lease_lives());
        assert_health("ok");
        rotate(DB);
        assert_only_the_last_lease_remains();
}

static void closed_template_keeps_its_lease(void **state)
{
        expect_no_revocation_after(IDLE CLOSED);
        (void)state;
}

static void closed_template_loses_its_lease_only_to_a_rotation_that_names_it(void **state)
{
        configure(IDLE POLLED);
        restart_with(IDLE CLOSED);
        assert_int_equal(world_rotate(NULL), 202);
        world_run_for(100);
        assert_true(first_lease_lives());
        assert_int_equal(world_rotate(DB), 202);
        world_run_for(100);
        assert_true(world.lease[0].revoked_s > 0);
        (void)state;
}

static void misspelt_template_keeps_its_lease(void **state)
{
        expect_no_revocation_after(IDLE "templat { destination = \"@/out\" }\n");
        (void)state;
}

static void closed_template_keeps_a_lease_that_it_shares(void **state)
{
        configure(HALF_TTL POLLED TEMPLATE("other", USER, COMMAND("a")));
        restart_with(HALF_TTL CLOSED TEMPLATE("other", USER, COMMAND("a")));
        run_past_lease(2);
        assert_file("out", "u1");
        assert_true(first_lease_lives());
        (void)state;
}

static void closed_rule_keeps_the_lease_of_its_consumer(void **state)
{
        configure(IDLE SECRET("allow { user = \"1\" }\n"));
        world_acknowledge("db");
        restart_with(IDLE SECRET("allow { user = \"1\"  unit = \"\" }\n"));
        run_past_lease(2);
        assert_true(first_lease_lives());
        (void)state;
}

static void changed_path_keeps_a_lease_that_a_closed_template_had(void **state)
{
        configure(SECRET("") POLLED);
        restart_with(IDLE SECRET("") CLOSED);
        configure(IDLE "secret \"db\" { path = \"" DB "2\" }\n");
        world_run_for(120);
        assert_true(first_lease_lives());
        rotate("db");
        assert_only_the_last_lease_remains();
        (void)state;
}

static void stray_keys_of_vault_agent_close_nothing(void **state)
{
        configure("user = \"vault\"\nuid = 100\ncache { path = \"/var/cache\" }\n" POLLED);
        assert_file("out", "u1");
        assert_health("ok");
        (void)state;
}

/* Like a caching proxy, this repeats Vault's first response. */
static int repeat_first_lease(const char *method, const char *path, const json_t *body, json_t **ret_body)
{
        (void)method;
        (void)body;
        if (strcmp(path, DB) != 0)
                return 0;
        *ret_body = json_pack("{s:s, s:s, s:i, s:b, s:{s:s}}", "request_id", "r", "lease_id", "lease/1",
                              "lease_duration", LEASE_S, "renewable", 0, "data", "username", "u1");
        return 200;
}

static void same_lease_again_is_no_replacement(void **state)
{
        configure(POLLED);
        world.engine = repeat_first_lease;
        assert_int_equal(world_rotate(DB), 202);
        world_run_for(300);
        assert_true(first_lease_lives());
        assert_health("degraded");
        world.engine = NULL;
        assert_only_the_last_lease_remains();
        assert_health("ok");
        (void)state;
}

static void renamed_block_does_not_revoke_the_lease_that_it_gets_again(void **state)
{
        configure(SECRET(FILE_BLOCK("out")));
        world.engine = repeat_first_lease;
        configure("secret \"renamed\" {\n path = \"" DB "\"\n" FILE_BLOCK("out") "}\n");
        world_run_for(100);
        assert_file("out", "u1");
        assert_true(first_lease_lives());
        configure(IDLE);
        world_run_for(100);
        assert_false(first_lease_lives());
        (void)state;
}

static void revoked_lease_is_not_served_again_from_a_cache(void **state)
{
        configure(SECRET(FILE_BLOCK("out") "verify = \"30s\"\n"));
        world.engine = repeat_first_lease;
        world.lease[0].revoked_s = world.now_s;
        for (int i = 0; i < 40 && world_served("db"); i++)
                world_run_for(1);
        world_run_for(20);
        assert_null(world_served("db"));
        world.engine = NULL;
        world_run_for(20);
        assert_file("out", "u2");
        (void)state;
}

#define world_test(name) cmocka_unit_test_setup_teardown(name, setup, world_teardown)

int main(void)
{
        const struct CMUnitTest tests[] = {
                world_test(template_without_an_action_keeps_its_overlap_across_a_restart),
                world_test(lease_that_is_left_to_expire_is_not_renewed),
                world_test(successful_command_is_evidence),
                world_test(command_that_is_added_later_is_evidence),
                world_test(one_template_without_an_action_outweighs_a_successful_command),
                world_test(failing_command_that_is_removed_is_no_evidence),
                world_test(default_grace_period_is_no_evidence_outside_compatibility_mode),
                world_test(grace_period_is_the_limit_of_a_secret_block),
                world_test(rotate_is_not_delayed_and_revokes_every_earlier_lease),
                world_test(relogin_leaves_the_leases_and_their_token_to_rotate),
                world_test(token_at_its_maximum_ttl_is_not_revoked_under_a_lease),
                world_test(many_overlapping_leases_keep_their_token),
                world_test(removed_template_leaves_its_leases_to_rotate),
                world_test(path_that_follows_another_secret_is_no_request_of_an_operator),
                world_test(withdrawn_role_is_revoked_by_its_name_even_after_a_crash),
                world_test(status_shows_a_removed_secret_that_a_failing_command_holds),
                world_test(withdrawn_role_is_revoked_by_rotating_everything),
                world_test(withdrawn_role_outlives_a_relogin),
                world_test(withdrawn_role_outlives_a_signal_and_the_rotation_of_another_secret),
                world_test(template_that_fails_at_a_restart_was_not_removed),
                world_test(closed_rule_keeps_the_lease_of_its_consumer),
                world_test(changed_path_keeps_a_lease_that_a_closed_template_had),
                world_test(relogin_replaces_a_lease_that_was_being_issued),
                world_test(closed_template_keeps_its_lease),
                world_test(closed_template_loses_its_lease_only_to_a_rotation_that_names_it),
                world_test(misspelt_template_keeps_its_lease),
                world_test(closed_template_keeps_a_lease_that_it_shares),
                world_test(stray_keys_of_vault_agent_close_nothing),
                world_test(same_lease_again_is_no_replacement),
                world_test(renamed_block_does_not_revoke_the_lease_that_it_gets_again),
                world_test(revoked_lease_is_not_served_again_from_a_cache),
        };

        return cmocka_run_group_tests(tests, NULL, NULL);
}
