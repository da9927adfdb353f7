/* tests/sim/test_token_waits.c: Retry-After never costs a token or a lease (LEASES.md, rule 4). */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#include "common/mem.h"
#include "tests/sim/world.h"

#define RENEW_SELF "auth/token/renew-self"

/* Fails the next request for the path with Retry-After, and returns the seconds until it is repeated. */
static unsigned seconds_to_retry(const char *path, double retry_after_s)
{
        struct world_path *p = world_at(path);
        cleanup_free char *block =
                mem_printf("secret \"db\" { path = \"database/creds/notes\" file \"%s/db\" { } }", world.dir);
        double failed_s;

        world_config(block);
        world_start();
        world_run_for(1);
        p->asked = 0;
        p->status = 429;
        p->retry_after_s = retry_after_s;
        for (unsigned i = 0; i < 3600 && p->asked == 0; i++)
                world_run_for(1);
        failed_s = p->last_s;
        p->status = 0;
        for (unsigned i = 0; i < 3600 && p->asked == 1; i++) {
                assert_non_null(world_served("db"));
                world_run_for(1);
        }
        return (unsigned)(p->last_s - failed_s);
}

static void rule_4_token_renewal_honours_retry_after(void **state)
{
        assert_int_equal(seconds_to_retry(RENEW_SELF, 100), 100);
        (void)state;
}

static void rule_4_token_renewal_waits_five_minutes_at_most(void **state)
{
        assert_int_equal(seconds_to_retry(RENEW_SELF, 86400), 300);
        (void)state;
}

static void rule_4_token_is_renewed_before_it_expires(void **state)
{
        world.token_s = 100;
        assert_in_range(seconds_to_retry(RENEW_SELF, 300), 14, 20);
        (void)state;
}

static void rule_4_login_is_repeated_before_the_token_expires(void **state)
{
        world.token_s = 100;
        world.token_batch = true;
        assert_in_range(seconds_to_retry("auth/approle/login", 300), 14, 20);
        (void)state;
}

static void rule_4_lease_is_renewed_before_it_expires(void **state)
{
        world.lease_s = 100;
        assert_in_range(seconds_to_retry("sys/leases/renew", 300), 14, 20);
        (void)state;
}

static void rule_4_mint_is_repeated_before_the_lease_expires(void **state)
{
        world.lease_s = 100;
        world.leases_not_renewable = true;
        assert_in_range(seconds_to_retry("database/creds/notes", 300), 4, 25);
        (void)state;
}

int main(void)
{
        const struct CMUnitTest tests[] = {
                cmocka_unit_test_setup_teardown(rule_4_token_renewal_honours_retry_after, world_setup, world_teardown),
                cmocka_unit_test_setup_teardown(rule_4_token_renewal_waits_five_minutes_at_most, world_setup,
                                                world_teardown),
                cmocka_unit_test_setup_teardown(rule_4_token_is_renewed_before_it_expires, world_setup, world_teardown),
                cmocka_unit_test_setup_teardown(rule_4_login_is_repeated_before_the_token_expires, world_setup,
                                                world_teardown),
                cmocka_unit_test_setup_teardown(rule_4_lease_is_renewed_before_it_expires, world_setup, world_teardown),
                cmocka_unit_test_setup_teardown(rule_4_mint_is_repeated_before_the_lease_expires, world_setup,
                                                world_teardown),
        };

        return cmocka_run_group_tests(tests, NULL, NULL);
}
