/* tests/sim/test_logins.c: what the operator may say about logins, on the whole agent in a simulated world. */
#include <setjmp.h>
#include <signal.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>
#include <string.h>

#include <cmocka.h>

#include "agent/login/methods/auth_credentials.h"
#include "common/mem.h"
#include "tests/sim/world.h"

#define LOGIN "auth/approle/login"

/* approle with these lines in its method block, and one secret. */
static void configure(const char *role_file, const char *lines)
{
        cleanup_free char *text = mem_printf("vault { address = \"http://127.0.0.1:1\" }\n"
                                             "auto_auth { method \"approle\" {\n%s\n  config {\n"
                                             "    role_id_file_path = \"%s/%s\"\n"
                                             "    secret_id_file_path = \"%s/secret-id\"\n"
                                             "    remove_secret_id_file_after_reading = false\n  } } }\n"
                                             "state_dir = \"%s/state\"\n"
                                             "secret \"db\" { path = \"database/creds/notes\" file \"%s/db\" { } }\n",
                                             lines, world.dir, role_file, world.dir, world.dir, world.dir);

        world_file("agent.hcl", text);
}

static void start_with(const char *lines)
{
        configure("role-id", lines);
        world_start();
}

static void min_backoff_holds_every_login_back(void **state)
{
        world_at(LOGIN)->status = 500;
        start_with("min_backoff = \"30s\"");
        world_run_to(95);
        assert_int_equal(world_asked(LOGIN), 4); /* at 0, 30, 60 and 90 s */
        world.sealed = true;
        world_run_for(10);
        world.sealed = false;
        world_run_to(119);
        assert_int_equal(world_asked(LOGIN), 4); /* not for a Vault that is back, either */
        (void)state;
}

static void max_backoff_bounds_refusals_too(void **state)
{
        world.secret_id = "another";
        start_with("max_backoff = \"20s\"");
        world_run_to(105);
        assert_int_equal(world.refused_logins, 6);
        (void)state;
}

static void a_changed_file_does_not_wait_for_min_backoff(void **state)
{
        world.secret_id = "another";
        start_with("min_backoff = \"1h\"  max_backoff = \"2h\"");
        world_run_to(100);
        assert_int_equal(world.refused_logins, 1);
        world_file("secret-id", "another");
        world_run_for(2);
        assert_int_equal(world.logins, 1);
        (void)state;
}

static void a_file_that_comes_late_does_not_wait_for_min_backoff(void **state)
{
        world_file("secret-id", "");
        start_with("min_backoff = \"1h\"");
        world_run_to(100);
        assert_int_equal(world_asked(LOGIN), 0);
        world_file("secret-id", "right");
        world_run_for(2);
        assert_int_equal(world.logins, 1);
        (void)state;
}

/* What was read before is as good as it was. */
static void files_that_broke_cost_no_login(void **state)
{
        start_with("");
        world_run_to(10);
        assert_int_equal(world.logins, 1);
        world_file("role-id", "a line\nand another");
        world_file("secret-id", "a line\nand another");
        world_revoke_tokens();
        assert_int_equal(world_rotate("db"), 202);
        world_run_for(30);
        assert_int_equal(world.logins, 2);
        assert_non_null(world_served("db"));
        (void)state;
}

/* Rule 7: once in ten seconds for all who ask, and nobody has to ask again. */
static void rule_7_403_soon_after_another_is_settled_ten_seconds_after_it(void **state)
{
        cleanup_free char *two = mem_printf("secret \"db\" { path = \"database/creds/notes\" file \"%s/db\" { } }\n"
                                            "secret \"no\" { path = \"database/creds/no\" file \"%s/no\" { } }\n",
                                            world.dir, world.dir);

        world_at("database/creds/no")->status = 403;
        world_config(two);
        world_start();
        world_run_to(1);
        assert_int_equal(world_asked("auth/token/lookup-self"), 2); /* after the login, and for the policy's 403 */
        world_revoke_tokens();
        assert_int_equal(world_rotate("db"), 202); /* the token's own 403 */
        world_run_to(10.5);
        assert_int_equal(world.logins, 2);
        (void)state;
}

static void exit_on_err_ends_an_agent_without_a_token(void **state)
{
        world_at(LOGIN)->status = 500;
        start_with("exit_on_err = true");
        world_run_to(5);
        assert_false(world.running);
        assert_int_equal(world.exit_code, 1);
        (void)state;
}

/* A gateway may report a wrong secret ID as 403, and a supervisor restarts the agent after each exit. */
static void restarts_with_exit_on_err_do_not_repeat_a_refused_login(void **state)
{
        world_at(LOGIN)->status = 403;
        for (unsigned i = 0; i < 7; i++) {
                start_with("exit_on_err = true");
                world_run_for(5);
                assert_false(world.running);
                assert_int_equal(world.exit_code, 1);
        }
        assert_int_equal(world_asked(LOGIN), 1);
        world_at(LOGIN)->status = 0;
        world.secret_id = "another";
        world_file("secret-id", "another");
        start_with("exit_on_err = true");
        world_run_for(1);
        assert_non_null(world_served("db"));
        (void)state;
}

/* It has a token and its leases: the next login, before that ends, may fail. */
static void exit_on_err_leaves_an_agent_with_a_token(void **state)
{
        world.token_batch = true;
        start_with("exit_on_err = true");
        world_run_to(10);
        world_at(LOGIN)->status = 500;
        world_run_to(3000);
        assert_in_range(world_asked(LOGIN), 3, 100);
        assert_true(world.running);
        world_run_to(3700);
        assert_false(world.running);
        (void)state;
}

static void exit_on_err_ends_an_agent_whose_token_expires_after_a_refusal(void **state)
{
        world.token_batch = true;
        start_with("exit_on_err = true");
        world_run_to(10);
        world_at(LOGIN)->status = 400;
        world_run_to(3590);
        assert_true(world.running);
        world_run_to(3602);
        assert_false(world.running);
        assert_int_equal(world.exit_code, 1);
        (void)state;
}

static void exit_on_err_leaves_a_refused_token_that_has_no_lookups(void **state)
{
        world.hide_lookup = true;
        start_with("exit_on_err = true");
        world_run_to(10);
        world.refuses_tokens = world.refuses_logins = true;
        assert_int_equal(world_rotate("db"), 202);
        world_run_for(6);
        assert_int_equal(world.refused_logins, 1);
        assert_true(world.running);
        world_run_to(3602);
        assert_false(world.running);
        (void)state;
}

static const char *next_secret_id; /* is written as soon as the file was read; NULL: nothing */

__typeof__(auth_file_read) __real_auth_file_read, __wrap_auth_file_read;

int __wrap_auth_file_read(const char *path, const char *fresh, struct auth_credentials *c, struct secret **slot,
                          char **ret_error)
{
        int r = __real_auth_file_read(path, fresh, c, slot, ret_error);

        if (next_secret_id)
                world_file("secret-id", next_secret_id);
        next_secret_id = NULL;
        return r;
}

static void expect_login_after_reading(const char *first)
{
        world_file("secret-id", first);
        next_secret_id = "right";
        start_with("min_backoff = \"1h\"  max_backoff = \"2h\"");
        world_run_for(10);
        assert_int_equal(world.refused_logins, *first ? 1 : 0);
        assert_int_equal(world.logins, 1);
}

static void a_file_that_is_filled_during_its_first_reading_is_read_again(void **state)
{
        expect_login_after_reading("");
        (void)state;
}

static void a_file_that_changes_during_its_first_reading_outlasts_the_refusal(void **state)
{
        world_at(LOGIN)->back_s = 3; /* the change is told before the refusal */
        expect_login_after_reading("wrong");
        (void)state;
}

static void a_file_that_changes_during_its_reading_at_a_reload_is_read_again(void **state)
{
        world_file("secret-id", "");
        start_with("min_backoff = \"1h\"");
        world_run_for(10);
        next_secret_id = "right";
        world_signal(SIGHUP);
        world_run_for(2);
        assert_int_equal(world.logins, 1);
        (void)state;
}

static void a_refusal_does_not_count_against_what_a_reload_brought_meanwhile(void **state)
{
        world_at(LOGIN)->status = 400;
        world_at(LOGIN)->back_s = 3;
        start_with("");
        world_run_for(1);
        world_at(LOGIN)->status = 0;
        world_file("other-role-id", "role");
        configure("other-role-id", "");
        world_signal(SIGHUP);
        world_run_for(10);
        assert_int_equal(world.logins, 1);
        (void)state;
}

int main(void)
{
#define TEST(name) cmocka_unit_test_setup_teardown(name, world_setup, world_teardown)
        const struct CMUnitTest tests[] = {
                TEST(min_backoff_holds_every_login_back),
                TEST(max_backoff_bounds_refusals_too),
                TEST(a_changed_file_does_not_wait_for_min_backoff),
                TEST(a_file_that_comes_late_does_not_wait_for_min_backoff),
                TEST(files_that_broke_cost_no_login),
                TEST(rule_7_403_soon_after_another_is_settled_ten_seconds_after_it),
                TEST(exit_on_err_ends_an_agent_without_a_token),
                TEST(restarts_with_exit_on_err_do_not_repeat_a_refused_login),
                TEST(exit_on_err_leaves_an_agent_with_a_token),
                TEST(exit_on_err_leaves_a_refused_token_that_has_no_lookups),
                TEST(exit_on_err_ends_an_agent_whose_token_expires_after_a_refusal),
                TEST(a_file_that_is_filled_during_its_first_reading_is_read_again),
                TEST(a_file_that_changes_during_its_first_reading_outlasts_the_refusal),
                TEST(a_file_that_changes_during_its_reading_at_a_reload_is_read_again),
                TEST(a_refusal_does_not_count_against_what_a_reload_brought_meanwhile),
        };

        return cmocka_run_group_tests(tests, NULL, NULL);
}
