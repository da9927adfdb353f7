/* tests/sim/test_one_shot_token.c: a one-shot run does not hand out leases of a saved token that is about to expire. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <string.h>

#include <cmocka.h>

#include "common/log.h"
#include "common/mem.h"
#include "tests/sim/world.h"

#define LOGIN "auth/approle/login"

static void start_at(double seconds)
{
        cleanup_free char *block =
                mem_printf("secret \"db\" { path = \"database/creds/notes\" file \"%s/db\" { } }", world.dir);

        world.exit_after_auth = true;
        world_config(block);
        world_run_to(seconds);
        world_start();
        world_run_for(10);
}

static void run_at(double seconds)
{
        start_at(seconds);
        assert_false(world.running);
        assert_int_equal(world.exit_code, 0);
}

static void assert_newest_lease_lasts(void)
{
        world_run_for(3000);
        assert_true(world_lease_lives(&world.lease[world.leases - 1]));
}

static void rule_6_recent_token_is_used_as_it_is(void **state)
{
        world.token_max_s = 3600;
        run_at(0);
        run_at(300);
        assert_int_equal(world_asked(LOGIN) + world_asked("auth/token/renew-self"), 1);
        (void)state;
}

static void rule_6_older_token_is_renewed(void **state)
{
        run_at(0);
        run_at(1500);
        assert_int_equal(world_asked(LOGIN), 1);
        assert_newest_lease_lasts();
        (void)state;
}

static void rule_6_token_at_max_ttl_is_replaced_but_not_revoked(void **state)
{
        world.token_max_s = 3600;
        run_at(0);
        run_at(1500);
        world.exit_after_auth = false; /* A daemon would carry out any pending revocation. */
        world_start();
        world_run_for(100);
        world_kill();
        assert_int_equal(world_asked(LOGIN), 2);
        assert_true(world_lease_lives(&world.lease[0]));
        assert_newest_lease_lasts();
        (void)state;
}

static void rule_6_batch_token_is_replaced_once_logins_work_again(void **state)
{
        world.token_batch = true;
        run_at(0);
        world_at(LOGIN)->status = 500;
        start_at(1500);
        assert_true(world.running);
        world_at(LOGIN)->status = 0;
        assert_newest_lease_lasts();
        assert_false(world.running);
        (void)state;
}

static void rule_6_saved_token_is_used_if_the_secret_id_is_spent(void **state)
{
        world.token_max_s = 3600;
        run_at(0);
        world.secret_id = "another";
        run_at(1500);
        run_at(1520);
        assert_int_equal(world_asked(LOGIN), 2);
        (void)state;
}

static unsigned warnings;

static int count_warning(const char *line, size_t len)
{
        warnings += memmem(line, len, "leases of this run", strlen("leases of this run")) != NULL;
        return 0;
}

static unsigned warnings_of_run_at(double seconds)
{
        warnings = 0;
        log_setup("sim", LOG_LEVEL_WARN, false);
        log_set_copy(count_warning);
        run_at(seconds);
        log_set_copy(NULL);
        return warnings;
}

static void rule_6_failed_renewal_causes_a_warning(void **state)
{
        run_at(0);
        world.secret_id = "another";
        world_at("auth/token/renew-self")->status = 500;
        assert_int_equal(warnings_of_run_at(1500), 1);
        world_at("auth/token/renew-self")->status = 0;
        assert_int_equal(warnings_of_run_at(1520), 0);
        (void)state;
}

static void rule_6_impossible_refresh_causes_a_warning(void **state)
{
        world.token_batch = true;
        run_at(0);
        world.secret_id = "another";
        assert_int_equal(warnings_of_run_at(100), 0);
        assert_int_equal(warnings_of_run_at(1500), 1);
        assert_int_equal(warnings_of_run_at(1520), 1);
        (void)state;
}

int main(void)
{
        const struct CMUnitTest tests[] = {
                cmocka_unit_test_setup_teardown(rule_6_recent_token_is_used_as_it_is, world_setup, world_teardown),
                cmocka_unit_test_setup_teardown(rule_6_older_token_is_renewed, world_setup, world_teardown),
                cmocka_unit_test_setup_teardown(rule_6_token_at_max_ttl_is_replaced_but_not_revoked, world_setup,
                                                world_teardown),
                cmocka_unit_test_setup_teardown(rule_6_batch_token_is_replaced_once_logins_work_again, world_setup,
                                                world_teardown),
                cmocka_unit_test_setup_teardown(rule_6_saved_token_is_used_if_the_secret_id_is_spent, world_setup,
                                                world_teardown),
                cmocka_unit_test_setup_teardown(rule_6_failed_renewal_causes_a_warning, world_setup, world_teardown),
                cmocka_unit_test_setup_teardown(rule_6_impossible_refresh_causes_a_warning, world_setup,
                                                world_teardown),
        };

        return cmocka_run_group_tests(tests, NULL, NULL);
}
