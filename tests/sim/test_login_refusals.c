/* tests/sim/test_login_refusals.c: refusals that are not about the credentials, and how long each method waits after one. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>
#include <string.h>

#include <cmocka.h>

#include "common/mem.h"
#include "tests/sim/world.h"

static char *secret_block(void)
{
        return mem_printf("secret \"db\" { path = \"database/creds/notes\" file \"%s/db\" { } }\n", world.dir);
}

static void start(void)
{
        cleanup_free char *block = secret_block();

        world_config(block);
        world_start();
}

/* The last key in `keys` gets the path of the credential file. */
static void start_with_method(const char *method, const char *keys)
{
        cleanup_free char *block = secret_block();
        cleanup_free char *text = mem_printf("vault { address = \"http://127.0.0.1:1\" }\n"
                                             "auto_auth { method \"%s\" { config { %s = \"%s/secret-id\" } } }\n"
                                             "state_dir = \"%s/state\"\n%s",
                                             method, keys, world.dir, world.dir, block);

        world_file("agent.hcl", text);
        world_start();
}

static void rejected_forwarding_header_is_dropped_and_remembered(void **state)
{
        world.hashicorp = true;
        start();
        world_run_for(1);
        assert_non_null(world_served("db"));
        world_run_for(20000);
        assert_int_equal(world.refused_headers, 1);
        assert_int_equal(world.logins, 1);
        assert_int_equal(world.leases, 1);
        (void)state;
}

static void login_after_a_refusal_succeeds_on_hashicorp_vault(void **state)
{
        world.hashicorp = true;
        world.secret_id = "another";
        start();
        world_run_for(5);
        world_file("secret-id", "another");
        world_run_for(1);
        assert_non_null(world_served("db"));
        assert_int_equal(world.refused_logins, 1);
        (void)state;
}

static void hashicorp_standby_does_not_double_the_failed_logins(void **state)
{
        world.hashicorp = true;
        world.node[1].standby = true;
        world.secret_id = "another";
        start();
        world_run_for(1000);
        assert_int_equal(world.refused_logins, 4); /* At 0, 1, 61 and 961 s. Only the first is repeated. */
        (void)state;
}

static void dr_secondary_is_left_for_the_next_address(void **state)
{
        world.address = "http://127.0.0.1:1,http://127.0.0.1:2";
        world.node[1].dr_secondary = true;
        start();
        world_run_for(6);
        assert_non_null(world_served("db"));
        (void)state;
}

static void node_that_is_demoted_later_is_left(void **state)
{
        world.address = "http://127.0.0.1:1,http://127.0.0.1:2";
        start();
        world_run_for(10);
        world.node[1].dr_secondary = true;
        world_run_for(10000);
        assert_non_null(world_served("db"));
        assert_int_equal(world.leases, 1);
        assert_int_equal(world.logins, 1);
        (void)state;
}

static void node_with_health_474_is_skipped(void **state)
{
        world.address = "http://127.0.0.1:1,http://127.0.0.1:2,http://127.0.0.1:3";
        world.node[1].away = true;
        world.node[2].cut_off = true;
        start();
        world_run_for(6);
        assert_non_null(world_served("db"));
        assert_int_equal(world.node[2].asked, 1);
        (void)state;
}

static void only_node_is_used_again_soon_after_its_promotion(void **state)
{
        world.node[1].dr_secondary = true;
        start();
        world_run_for(100);
        world.node[1].dr_secondary = false;
        world_run_for(5);
        assert_non_null(world_served("db"));
        (void)state;
}

static void method_without_lockout_retries_after_1_s_doubling_to_60_s(void **state)
{
        static const unsigned times[] = {0, 1, 3, 7, 15, 31, 63, 123, 183, 243};
        struct world_path *login = world_at("auth/kubernetes/login");

        login->status = 403;
        start_with_method("kubernetes", "role = \"notes\" token_path");
        for (unsigned i = 0; i < sizeof(times) / sizeof(times[0]); i++) {
                world_run_to(times[i] + 0.5);
                assert_int_equal(login->asked, i + 1);
        }
        (void)state;
}

static void method_with_lockout_waits_60_s_and_then_900_s(void **state)
{
        struct world_path *login = world_at("auth/ldap/login/notes");

        login->status = 400;
        start_with_method("ldap", "username = \"notes\" password_file_path");
        world_run_to(59);
        assert_int_equal(login->asked, 1);
        world_run_to(959);
        assert_int_equal(login->asked, 2);
        (void)state;
}

static void one_shot_run_without_lockout_gives_up_after_four_refusals(void **state)
{
        world.exit_after_auth = true;
        world_at("auth/jwt/login")->status = 400;
        start_with_method("jwt", "role = \"notes\" path");
        world_run_to(6);
        assert_true(world.running);
        world_run_to(12);
        assert_false(world.running);
        assert_int_equal(world.exit_code, 1);
        (void)state;
}

/* No response shows that the next attempt is harmless, so every kind of refusal has the same schedule (LEASES.md, rule 8). */
static void assert_slow_schedule(int status, const char *error)
{
        struct world_path *login = world_at("auth/approle/login");

        login->status = status;
        login->error = error;
        start();
        world_run_to(59);
        assert_int_equal(login->asked, 1);
        world_run_to(959);
        assert_int_equal(login->asked, 2);
        login->status = 0;
        world_run_to(965);
        assert_non_null(world_served("db"));
}

static void refusal_that_a_gateway_turns_into_403_is_not_retried_sooner(void **state)
{
        assert_slow_schedule(403, "permission denied");
        (void)state;
}

static void refusal_with_the_text_of_a_gateway_is_not_retried_sooner(void **state)
{
        assert_slow_schedule(400, "invalid role or secret ID");
        (void)state;
}

/* The role may return before the new secret IDs of the hosts that share it. */
static void unknown_role_is_not_retried_sooner(void **state)
{
        assert_slow_schedule(400, "invalid role ID");
        (void)state;
}

/* Each attempt spends a use of the secret ID. */
static void wrong_source_address_is_not_retried_sooner(void **state)
{
        assert_slow_schedule(400, "source address \"127.0.0.2\" unauthorized by CIDR restrictions on the role");
        (void)state;
}

int main(void)
{
#define TEST(name) cmocka_unit_test_setup_teardown(name, world_setup, world_teardown)
        const struct CMUnitTest tests[] = {
                TEST(rejected_forwarding_header_is_dropped_and_remembered),
                TEST(login_after_a_refusal_succeeds_on_hashicorp_vault),
                TEST(hashicorp_standby_does_not_double_the_failed_logins),
                TEST(dr_secondary_is_left_for_the_next_address),
                TEST(node_that_is_demoted_later_is_left),
                TEST(node_with_health_474_is_skipped),
                TEST(only_node_is_used_again_soon_after_its_promotion),
                TEST(method_without_lockout_retries_after_1_s_doubling_to_60_s),
                TEST(method_with_lockout_waits_60_s_and_then_900_s),
                TEST(refusal_that_a_gateway_turns_into_403_is_not_retried_sooner),
                TEST(refusal_with_the_text_of_a_gateway_is_not_retried_sooner),
                TEST(unknown_role_is_not_retried_sooner),
                TEST(wrong_source_address_is_not_retried_sooner),
                TEST(one_shot_run_without_lockout_gives_up_after_four_refusals),
        };

        return cmocka_run_group_tests(tests, NULL, NULL);
}
