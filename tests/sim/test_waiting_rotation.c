/* tests/sim/test_waiting_rotation.c: what ends the wait of a rotation, and what operators are told about it. */
#include "common/clock.h"
#include "common/log.h"
#include "tests/sim/world.h"
#include "tests/sim/world_outputs.h"
#include "tests/sim/world_pki.h"

#define LOOKUP      "sys/leases/lookup"
#define BLOCK(keys) "secret \"db\" {\n path = \"" DB "\"\n" FILE_BLOCK("out") keys "\n}\n"
#define LONG_GRACE  BLOCK("grace = \"5m\"")
#define CERTIFICATE(name, argument)                                                                                    \
        TEMPLATE(name, "{{ (secret `" PKI_ISSUE "` `common_name=a.test` " argument ").Data.serial_number }}", "")

static const char *watched;
static char last_line[512];
static unsigned lines;

static int count_line(const char *line, size_t len)
{
        if (memmem(line, len, watched, strlen(watched))) {
                snprintf(last_line, sizeof(last_line), "%.*s", (int)len, line);
                lines++;
        }
        return 0;
}

static void watch_warnings(const char *text)
{
        watched = text;
        lines = 0;
        log_setup("sim", LOG_LEVEL_WARN, false);
        log_set_copy(count_line);
}

static int setup(void **state)
{
        int r = world_setup(state);

        log_set_copy(NULL);
        world.lease_s = world.max_s = 7200;
        return r;
}

/* Requests a rotation that has to wait. Return: its "reason", or "" without one; borrowed until the next call. */
static const char *request_waiting_rotation(void)
{
        static char reason[32];
        void *arg;
        const struct api_control *control = world_control(&arg);
        json_t *body = NULL, *value;
        uint64_t retry_after_usec;

        assert_int_equal(control->rotate("db", &body, &retry_after_usec, arg), 429);
        value = json_object_get(json_array_get(json_object_get(body, "waiting"), 0), "reason");
        snprintf(reason, sizeof(reason), "%s", value ? json_string_value(value) : "");
        json_decref(body);
        return reason;
}

static void revoke_all_leases(void)
{
        for (unsigned i = 0; i < world.leases; i++)
                world.lease[i].revoked_s = world.now_s;
}

static void revoked_lease_ends_the_wait_for_the_previous_version(void **state)
{
        configure(LONG_GRACE);
        rotate("db");
        revoke_all_leases();
        request_waiting_rotation();
        world_run_for(5);
        assert_file("out", "u3");
        world_run_for(600);
        assert_int_equal(world.leases, 3); /* The new user has also fulfilled the request. */
        (void)state;
}

/* Rotations leave the last unit of the budget to the replacement of a lost lease. */
static void revoked_lease_ends_the_wait_for_the_rate_limit(void **state)
{
        configure(BLOCK("grace = \"1s\""));
        rotate("db");
        revoke_all_leases();
        assert_string_equal(request_waiting_rotation(), "mint_burst");
        world_run_for(5);
        assert_file("out", "u3");
        (void)state;
}

static void assert_rotation_waits_for_the_grace_period(void)
{
        world_run_to(290);
        assert_file("out", "u2");
        assert_true(first_lease_lives());
        world_run_to(320);
        assert_file("out", "u3");
}

static void valid_lease_is_looked_up_once_and_the_wait_goes_on(void **state)
{
        configure(LONG_GRACE);
        rotate("db");
        assert_string_equal(request_waiting_rotation(), "");
        assert_rotation_waits_for_the_grace_period();
        assert_int_equal(world_asked(LOOKUP), 1);
        (void)state;
}

static void each_signal_causes_one_delayed_lookup(void **state)
{
        configure(LONG_GRACE);
        rotate("db");
        world_signal(SIGUSR1);
        world_run_for(4);
        assert_int_equal(world_asked(LOOKUP), 0);
        world_run_for(100);
        assert_int_equal(world_asked(LOOKUP), 1);
        revoke_all_leases();
        world_signal(SIGUSR1);
        world_run_for(7);
        assert_file("out", "u3");
        (void)state;
}

static void forbidden_lookup_is_not_repeated_and_the_wait_goes_on(void **state)
{
        world_at(LOOKUP)->status = 403;
        configure(LONG_GRACE);
        rotate("db");
        for (int i = 0; i < 3; i++, world_run_for(5))
                request_waiting_rotation();
        assert_int_equal(world_asked(LOOKUP), 1);
        assert_rotation_waits_for_the_grace_period();
        (void)state;
}

static void repeated_requests_cause_at_most_one_lookup_a_second(void **state)
{
        configure(LONG_GRACE);
        rotate("db");
        for (int i = 0; i < 100; i++, world_run_for(0.1))
                request_waiting_rotation();
        assert_in_range(world_asked(LOOKUP), 1, 11);
        (void)state;
}

static void reason_is_the_rate_limit_if_that_outlasts_the_grace_period(void **state)
{
        configure(BLOCK("grace = \"20s\""));
        rotate("db");
        assert_string_equal(request_waiting_rotation(), "mint_burst");
        (void)state;
}

static void reason_is_the_retry_after_a_refusal(void **state)
{
        configure(BLOCK("grace = \"1s\""));
        world_at(DB)->status = 400;
        assert_int_equal(world_rotate("db"), 202);
        world_run_for(1);
        assert_string_equal(request_waiting_rotation(), "retry");
        (void)state;
}

/* With verify, a lookup is due long before the budget allows the rotation. */
static void wait_for_the_rate_limit_is_logged_once_with_its_own_time(void **state)
{
        void *arg;
        const struct api_control *control;
        char early[CLOCK_TEXT_LEN], late[CLOCK_TEXT_LEN];
        const char *at;
        json_t *status;
        double announced_s, asked_s;

        configure(BLOCK("grace = \"1s\"\n verify = \"2s\""));
        rotate("db");
        watch_warnings("rate limit (mint_burst)");
        request_waiting_rotation();
        asked_s = world.now_s;
        world_run_for(10.5);
        assert_int_equal(lines, 1);
        announced_s = strtod(strstr(last_line, "attempt in ") + strlen("attempt in "), NULL);
        control = world_control(&arg);
        status = control->describe(store_find(world_store(), "db"), arg);
        at = json_string_value(json_object_get(status, "next_action_at"));
        assert_true(strcmp(at, clock_rfc3339(clock_realtime_usec() + 40 * USEC_PER_SEC, early)) > 0);
        assert_true(strcmp(at, clock_rfc3339(clock_realtime_usec() + 50 * USEC_PER_SEC, late)) < 0);
        json_decref(status);
        world_run_for(asked_s + announced_s - 1 - world.now_s);
        assert_file("out", "u2");
        world_run_for(3);
        assert_file("out", "u3");
        assert_int_equal(lines, 1);

        world_run_for(5);
        request_waiting_rotation();
        world_run_for(10);
        assert_int_equal(lines, 2);
        (void)state;
}

static void change_argument(unsigned times, unsigned every_s)
{
        for (unsigned i = 0; i < times; i++, world_run_for(every_s)) {
                cleanup_free char *value = mem_printf("%.0f", world.now_s);

                world_file("argument", value);
        }
}

static void endless_loop_is_named_only_while_new_arguments_exhaust_the_budget(void **state)
{
        world_pki_mount();
        world_file("argument", "first");
        watch_warnings("endless loop");
        configure(CERTIFICATE("out", "(printf `ou=%s` (file `@/argument`))"));
        change_argument(4, 120);
        assert_int_equal(pki.leaves, 5);
        assert_int_equal(lines, 0);
        change_argument(15, 3);
        assert_non_null(strstr(last_line, "keep requesting " PKI_ISSUE " with new arguments"));
        world_run_for(600);
        lines = 0;
        change_argument(1, 120);
        assert_int_equal(lines, 0);
        (void)state;
}

static void many_templates_of_one_role_are_no_loop(void **state)
{
        world_pki_mount();
        watch_warnings("endless loop");
        configure(CERTIFICATE("a", "`ou=a`") CERTIFICATE("b", "`ou=b`") CERTIFICATE("c", "`ou=c`")
                          CERTIFICATE("d", "`ou=d`") CERTIFICATE("e", "`ou=e`"));
        for (int i = 0; i < 5; i++, world_run_for(5))
                (void)world_rotate(NULL);
        assert_true(pki.leaves >= 10);
        assert_int_equal(lines, 0);
        (void)state;
}

static void on_relogin(struct api_relogin *request, int status, const char *error, uint64_t retry_after_usec)
{
        (void)request;
        (void)error;
        (void)retry_after_usec;
        assert_int_equal(status, 200);
}

static void relogin(void)
{
        static struct api_relogin request;
        void *arg;
        const struct api_control *control = world_control(&arg);

        request = (struct api_relogin){.done = on_relogin};
        control->relogin(&request, arg);
}

/* Until the lookup, the last mint is left to a `rotate` that follows the relogin. */
static void relogin_replaces_a_revoked_lease_after_five_seconds(void **state)
{
        configure(LONG_GRACE);
        rotate("db");
        world_revoke_tokens();
        relogin();
        world_run_for(4);
        assert_int_equal(world.leases, 2);
        world_run_for(3);
        assert_file("out", "u3");
        (void)state;
}

static void requests_share_one_lookup_and_a_valid_lease_keeps_waiting(void **state)
{
        void *arg;
        const struct api_control *control;
        json_t *status;

        configure(LONG_GRACE);
        rotate("db");
        relogin();
        for (int i = 0; i < 3; i++, world_run_for(1))
                world_signal(SIGUSR1);
        control = world_control(&arg);
        status = control->describe(store_find(world_store(), "db"), arg);
        assert_string_equal(json_string_value(json_object_get(status, "next_action")), "revoke");
        json_decref(status);
        assert_rotation_waits_for_the_grace_period();
        assert_int_equal(world_asked(LOOKUP), 1);
        (void)state;
}

static void changed_path_causes_only_one_lookup(void **state)
{
        configure(LONG_GRACE);
        rotate("db");
        configure("secret \"db\" {\n path = \"" DB "2\"\n grace = \"5m\"\n" FILE_BLOCK("out") "}\n");
        assert_rotation_waits_for_the_grace_period();
        assert_int_equal(world_asked(LOOKUP), 1);
        (void)state;
}

static void signal_causes_no_lookup_if_verify_is_off(void **state)
{
        configure(BLOCK("grace = \"5m\"\n verify = 0"));
        rotate("db");
        world_signal(SIGUSR1);
        assert_rotation_waits_for_the_grace_period();
        assert_int_equal(world_asked(LOOKUP), 0);
        (void)state;
}

static void throttled_lookup_does_not_delay_the_rotation(void **state)
{
        world_at(LOOKUP)->status = 429;
        world_at(LOOKUP)->error = "rate limit quota exceeded";
        world_at(LOOKUP)->retry_after_s = 200;
        configure(LONG_GRACE);
        rotate("db");
        world_signal(SIGUSR1);
        assert_rotation_waits_for_the_grace_period();
        assert_int_equal(world_asked(LOOKUP), 2);
        (void)state;
}

/* A restored Vault knows neither the lease nor the role, but the database user still works. */
static void signal_withdraws_no_lease_while_mints_fail(void **state)
{
        configure(LONG_GRACE);
        revoke_all_leases();
        world_at(DB)->status = 400;
        world_signal(SIGUSR1);
        world_run_for(120);
        assert_non_null(world_served("db"));
        world_at(DB)->status = 0;
        world_run_for(301);
        assert_file("out", "u2");
        (void)state;
}

static void dropped_user_is_replaced_during_a_grace_period(void **state)
{
        configure(BLOCK("grace = \"5m\"\n mint_burst = 9"));
        rotate("db");
        world_at("sys/leases/renew")->status = 400;
        world_at("sys/leases/renew")->error = "failed to renew entry: role \"u2\" does not exist (SQLSTATE 42704)";
        world_step_clock(60); /* The agent renews its leases at once. */
        world_run_for(10);
        assert_file("out", "u3");
        (void)state;
}

static void dropped_users_do_not_cancel_the_revocation_of_a_valid_lease(void **state)
{
        char error[100];

        configure(BLOCK("grace = \"5m\"\n mint_burst = 20"));
        rotate("db");
        for (unsigned user = 2; user <= 5; user++) {
                assert_int_equal(world.leases, user);
                snprintf(error, sizeof(error), "failed to renew entry: role \"u%u\" does not exist (SQLSTATE 42704)",
                         user);
                world_at("sys/leases/renew")->status = 400;
                world_at("sys/leases/renew")->error = error;
                world_step_clock(60);
                world_run_for(10);
        }
        world_at("sys/leases/renew")->status = 0;
        world_run_for(280);
        assert_false(first_lease_lives());
        assert_file("out", "u6");
        (void)state;
}

static void configure_wrong_path(void)
{
        world_at(DB "2")->status = 400;
        configure("secret \"db\" {\n path = \"" DB "2\"\n" FILE_BLOCK("out") "}\n");
        world_run_for(10);
}

static void restore_path_and_expect(const char *user)
{
        world_run_for(10);
        world_acknowledge("db");
        world_at(DB)->status = 0;
        configure(BLOCK(""));
        world_run_for(100);
        assert_file("out", user);
}

static void restored_path_keeps_the_lease(void **state)
{
        configure(BLOCK(""));
        configure_wrong_path();
        restore_path_and_expect("u1");
        (void)state;
}

static void restored_path_does_not_cancel_the_move_to_a_new_token(void **state)
{
        configure(BLOCK(""));
        configure_wrong_path();
        relogin();
        restore_path_and_expect("u2");
        configure_wrong_path();
        restore_path_and_expect("u2");
        (void)state;
}

static void restored_path_does_not_cancel_a_pending_rotation(void **state)
{
        configure(BLOCK(""));
        world_at(DB)->status = 400;
        world_signal(SIGUSR1);
        world_run_for(10);
        configure_wrong_path();
        restore_path_and_expect("u2");
        (void)state;
}

#define T(test) cmocka_unit_test_setup_teardown(test, setup, world_teardown)

int main(void)
{
        const struct CMUnitTest tests[] = {
                T(revoked_lease_ends_the_wait_for_the_previous_version),
                T(revoked_lease_ends_the_wait_for_the_rate_limit),
                T(valid_lease_is_looked_up_once_and_the_wait_goes_on),
                T(each_signal_causes_one_delayed_lookup),
                T(forbidden_lookup_is_not_repeated_and_the_wait_goes_on),
                T(repeated_requests_cause_at_most_one_lookup_a_second),
                T(reason_is_the_rate_limit_if_that_outlasts_the_grace_period),
                T(reason_is_the_retry_after_a_refusal),
                T(wait_for_the_rate_limit_is_logged_once_with_its_own_time),
                T(endless_loop_is_named_only_while_new_arguments_exhaust_the_budget),
                T(many_templates_of_one_role_are_no_loop),
                T(relogin_replaces_a_revoked_lease_after_five_seconds),
                T(requests_share_one_lookup_and_a_valid_lease_keeps_waiting),
                T(changed_path_causes_only_one_lookup),
                T(signal_causes_no_lookup_if_verify_is_off),
                T(throttled_lookup_does_not_delay_the_rotation),
                T(signal_withdraws_no_lease_while_mints_fail),
                T(dropped_user_is_replaced_during_a_grace_period),
                T(dropped_users_do_not_cancel_the_revocation_of_a_valid_lease),
                T(restored_path_keeps_the_lease),
                T(restored_path_does_not_cancel_the_move_to_a_new_token),
                T(restored_path_does_not_cancel_a_pending_rotation),
        };

        return cmocka_run_group_tests(tests, NULL, NULL);
}
