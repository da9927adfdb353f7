/* tests/sim/test_login_identity.c: a token is used only for the identity that is configured (LEASES.md, rule 8). */
#include <setjmp.h>
#include <signal.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>
#include <string.h>

#include <cmocka.h>

#include "common/json/json.h"
#include "common/mem.h"
#include "tests/sim/world.h"

static void start(void)
{
        cleanup_free char *blocks = mem_printf("on_hup = \"reload\"\n"
                                               "secret \"db\" { path = \"database/creds/notes\" grace = \"30s\"\n"
                                               " file \"%s/db\" { } }\n"
                                               "secret \"kv\" { path = \"kv/app\" file \"%s/kv\" { } }\n",
                                               world.dir, world.dir);

        world.other_role_id = "other";
        world_config(blocks);
        world_start();
        world_run_for(5);
}

static void start_with_token_file(void)
{
        world.token_file = true;
        world_add_token();
        world_add_token();
        world_file("token", "t1");
        start();
}

static void restart(void)
{
        world_kill();
        world_start();
        world_run_for(5);
}

/* Makes the saved state look like that of 0.2.0. */
static void remove_fingerprints(void)
{
        cleanup_free char *text = world_read("state/tokens.json"), *stripped = NULL;
        char error[80];
        cleanup_json json_t *top = json_read(text, strlen(text), error, sizeof(error));
        json_t *content = json_object_get(top, "content");

        assert_int_equal(json_object_del(content, "fingerprint"), 0);
        assert_int_equal(json_object_del(json_array_get(json_object_get(content, "tokens"), 0), "fingerprint"), 0);
        stripped = json_write(top, false);
        world_file("state/tokens.json", stripped);
}

static void assert_lease_replaced_make_before_break(void)
{
        assert_int_equal(world.leases, 2);
        assert_int_equal(world.lease[1].token, 2);
        assert_int_equal(world_live(), 2);
        world_run_for(60);
        assert_false(world_lease_lives(&world.lease[0]));
        assert_true(world_lease_lives(&world.lease[1]));
        assert_int_equal(world.token[0].revoked, !world.token_file);
}

static void new_role_id_at_restart_logs_in_again(void **state)
{
        start();
        world_kill();
        world_file("role-id", "other");
        restart();
        assert_int_equal(world.logins, 2);
        assert_lease_replaced_make_before_break();
        restart();
        assert_int_equal(world.logins, 2);
        (void)state;
}

static void new_role_id_at_reload_logs_in_again_and_rereads_static_secrets(void **state)
{
        start();
        world_file("role-id", "other");
        world_signal(SIGHUP);
        world_run_for(5);
        assert_int_equal(world.logins, 2);
        assert_int_equal(world_asked("kv/app"), 2);
        assert_lease_replaced_make_before_break();
        (void)state;
}

static void denied_secret_is_retried_at_once_under_a_new_identity(void **state)
{
        world_at("kv/app")->status = 403;
        start();
        world_run_for(1000);
        world_at("kv/app")->status = 0;
        world_file("role-id", "other");
        world_run_for(1);
        assert_non_null(world_served("kv"));
        (void)state;
}

static void new_secret_id_is_not_a_new_identity(void **state)
{
        start();
        world.secret_id = "fresh";
        world_file("secret-id", "fresh");
        world_signal(SIGHUP);
        world_run_for(5);
        restart();
        assert_int_equal(world.logins, 1);
        assert_int_equal(world.leases, 1);
        (void)state;
}

static void refused_identity_keeps_the_leases_but_reads_nothing_with_the_old_token(void **state)
{
        start();
        world_file("role-id", "mistyped");
        world_run_for(500);
        restart();
        assert_int_equal(world_asked("kv/app"), 1);
        assert_non_null(world_served("db"));
        assert_int_equal(world_live(), 1);

        world_file("role-id", "role");
        world_run_for(5);
        assert_int_equal(world_asked("kv/app"), 2);
        assert_int_equal(world.logins, 1);
        assert_int_equal(world.leases, 1);
        (void)state;
}

static void new_token_in_the_file_is_used_at_once(void **state)
{
        start_with_token_file();
        world_file("token", "t2");
        world_run_for(5);
        assert_lease_replaced_make_before_break();
        (void)state;
}

static void state_without_fingerprint_is_adopted_for_the_same_identity(void **state)
{
        start();
        world_kill();
        remove_fingerprints();
        restart();
        assert_int_equal(world.logins, 1);
        assert_int_equal(world.leases, 1);
        (void)state;
}

static void state_without_fingerprint_is_replaced_for_another_role_id(void **state)
{
        start();
        world_kill();
        remove_fingerprints();
        world_file("role-id", "other");
        restart();
        assert_lease_replaced_make_before_break();
        (void)state;
}

static void state_without_fingerprint_is_replaced_for_another_token(void **state)
{
        start_with_token_file();
        world_kill();
        remove_fingerprints();
        world_file("token", "t2");
        restart();
        assert_lease_replaced_make_before_break();
        (void)state;
}

static void static_secret_denied_to_the_new_identity_is_not_served(void **state)
{
        start();
        world_at("kv/app")->status = 403;
        world_file("role-id", "other");
        world_run_for(5);
        assert_null(world_served("kv"));
        restart();
        assert_null(world_served("kv"));
        (void)state;
}

static void identity_change_is_remembered_across_a_restart(void **state)
{
        start();
        world_at("kv/app")->status = 500;
        world_file("role-id", "other");
        world_run_for(5);
        restart();
        assert_non_null(world_served("kv"));
        world_at("kv/app")->status = 403;
        world_run_for(30);
        assert_null(world_served("kv"));
        (void)state;
}

static void static_secret_that_the_new_identity_has_read_outlives_a_later_403(void **state)
{
        start();
        world_file("role-id", "other");
        world_run_for(5);
        world_at("kv/app")->status = 403;
        restart();
        assert_non_null(world_served("kv"));
        (void)state;
}

static void write_result_is_replaced_only_for_a_new_identity(void **state)
{
        const char *path = "auth/approle/role/child/secret-id";
        cleanup_free char *block =
                mem_printf("secret \"x\" { path = \"%s\" parameters { } file \"%s/x\" { } }\n", path, world.dir);

        world.lease_s = 3600;
        world.token_s = world.token_max_s = 60;
        world.other_role_id = "other";
        world_config(block);
        world_start();
        world_run_for(100);
        assert_true(world.logins > 1);
        assert_int_equal(world_asked(path), 1);

        world_kill();
        world_run_for(100); /* The saved token expires. */
        world_file("role-id", "other");
        restart();
        assert_int_equal(world_asked(path), 2);
        assert_non_null(world_served("x"));
        restart();
        assert_int_equal(world_asked(path), 2);
        (void)state;
}

int main(void)
{
#define TEST(name) cmocka_unit_test_setup_teardown(name, world_setup, world_teardown)
        const struct CMUnitTest tests[] = {
                TEST(new_role_id_at_restart_logs_in_again),
                TEST(new_role_id_at_reload_logs_in_again_and_rereads_static_secrets),
                TEST(denied_secret_is_retried_at_once_under_a_new_identity),
                TEST(new_secret_id_is_not_a_new_identity),
                TEST(refused_identity_keeps_the_leases_but_reads_nothing_with_the_old_token),
                TEST(new_token_in_the_file_is_used_at_once),
                TEST(state_without_fingerprint_is_adopted_for_the_same_identity),
                TEST(state_without_fingerprint_is_replaced_for_another_role_id),
                TEST(state_without_fingerprint_is_replaced_for_another_token),
                TEST(static_secret_denied_to_the_new_identity_is_not_served),
                TEST(identity_change_is_remembered_across_a_restart),
                TEST(static_secret_that_the_new_identity_has_read_outlives_a_later_403),
                TEST(write_result_is_replaced_only_for_a_new_identity),
        };

        return cmocka_run_group_tests(tests, NULL, NULL);
}
