/* tests/sim/test_login_jwt.c: a token is used only for the issuer and subject of the JWT that obtained it (LEASES.md, rule 8). */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>
#include <string.h>

#include <cmocka.h>

#include "common/base64.h"
#include "common/digest.h"
#include "common/json/json.h"
#include "common/mem.h"
#include "tests/sim/world.h"

#define ALPHA       "{\"iss\":\"ci\",\"sub\":\"alpha\",\"jti\":\"1\"}"
#define ALPHA_AGAIN "{\"jti\":\"???~~~\",\"sub\":\"alpha\",\"iss\":\"ci\"}"
#define BETA        "{\"iss\":\"ci\",\"sub\":\"beta\"}"
#define OTHER_CI    "{\"iss\":\"other\",\"sub\":\"beta\"}"

static void put_jwt(const char *claims)
{
        char payload[128];
        cleanup_free char *jwt = NULL;

        base64_write(claims, strlen(claims), payload);
        payload[strcspn(payload, "=")] = '\0';
        for (char *p = payload; (p = strpbrk(p, "+/"));)
                *p = *p == '+' ? '-' : '_';
        jwt = mem_printf("e30.%s.signature", payload);
        world_file("jwt", jwt);
}

/* The jwt method removes its file after the login, and the kubernetes method does not. */
static void configure(const char *method, const char *role)
{
        cleanup_free char *text =
                mem_printf("vault { address = \"http://127.0.0.1:1\" }\n"
                           "auto_auth { method \"%s\" { config { role = \"%s\" %s = \"%s/jwt\" } } }\n"
                           "state_dir = \"%s/state\"\n"
                           "secret \"db\" { path = \"database/creds/notes\" file \"%s/db\" { } }\n"
                           "secret \"kv\" { path = \"kv/app\" file \"%s/kv\" { } }\n",
                           method, role, strcmp(method, "jwt") == 0 ? "path" : "token_path", world.dir, world.dir,
                           world.dir, world.dir);

        world_file("agent.hcl", text);
}

static void run(void)
{
        world_start();
        world_run_for(5);
}

static void start(const char *method)
{
        configure(method, "ci");
        put_jwt(ALPHA);
        run();
}

static void restart_with(const char *claims)
{
        world_kill();
        if (claims)
                put_jwt(claims);
        run();
}

/* Rewrites the saved token as 0.4.0 saved it, or without a fingerprint as 0.1.0 and 0.2.0 did. */
static void downgrade_state(const char *method, bool has_fingerprint)
{
        cleanup_free char *text = world_read("state/tokens.json"), *head = mem_printf("%s\nci\n", method), *old = NULL;
        cleanup_json json_t *top = json_read(text, strlen(text), NULL, 0);
        json_t *content = json_object_get(top, "content");
        json_t *records[] = {content, json_array_get(json_object_get(content, "tokens"), 0)};
        char fingerprint[DIGEST_HEX_LEN + 1];

        world_kill();
        digest_hex(head, fingerprint);
        assert_int_equal(json_object_del(content, "principal"), 0);
        for (size_t i = 0; i < array_len(records); i++) {
                assert_int_equal(json_object_del(records[i], "fingerprint"), 0);
                if (has_fingerprint)
                        json_object_set_new(records[i], "fingerprint", json_string(fingerprint));
        }
        old = json_write(top, false);
        world_file("state/tokens.json", old);
}

static void expect_login_only_for_another_principal(const char *method)
{
        start(method);
        restart_with(ALPHA_AGAIN);
        assert_int_equal(world.logins, 1);
        restart_with(BETA);
        assert_int_equal(world.logins, 2);
        restart_with(OTHER_CI);
        assert_int_equal(world.logins, 3);
}

static void jwt_of_another_subject_or_issuer_logs_in_again(void **state)
{
        expect_login_only_for_another_principal("jwt");
        (void)state;
}

static void other_service_account_logs_in_again(void **state)
{
        expect_login_only_for_another_principal("kubernetes");
        (void)state;
}

static void removed_jwt_keeps_its_token_unless_the_role_changes(void **state)
{
        cleanup_free char *file = NULL;

        start("jwt");
        file = world_read("jwt");
        assert_null(file);
        restart_with(NULL);
        assert_int_equal(world.logins, 1);
        assert_non_null(world_served("db"));
        configure("jwt", "other");
        restart_with(NULL);
        assert_int_equal(world.logins, 2);
        (void)state;
}

static void subject_that_changes_in_a_running_agent_loses_what_it_is_denied(void **state)
{
        start("kubernetes");
        put_jwt(ALPHA_AGAIN);
        world_run_for(5);
        assert_int_equal(world.logins, 1);
        world_at("kv/app")->status = 403;
        put_jwt(BETA);
        world_run_for(5);
        assert_int_equal(world.logins, 2);
        assert_null(world_served("kv"));
        assert_int_equal(world.lease[1].token, 2);
        (void)state;
}

static void damaged_jwt_keeps_a_running_agent_alive_but_gives_a_new_one_nothing(void **state)
{
        start("kubernetes");
        world_at("auth/kubernetes/login")->status = 403;
        world_file("jwt", "null");
        world_run_for(10000);
        assert_int_equal(world_live(), 1);
        assert_int_equal(world_asked("auth/kubernetes/login"), 1);
        world.exit_after_auth = true;
        restart_with(NULL);
        world_run_for(20);
        assert_false(world.running);
        assert_int_equal(world.exit_code, 1);
        (void)state;
}

static void old_state_is_adopted_for_the_subject_of_its_saved_jwt(void **state)
{
        start("jwt");
        for (int has_fingerprint = 0; has_fingerprint < 2; has_fingerprint++) {
                downgrade_state("jwt", has_fingerprint);
                run();
        }
        restart_with(ALPHA_AGAIN);
        assert_int_equal(world.logins, 1);
        assert_int_equal(world.leases, 1);
        restart_with(BETA);
        assert_int_equal(world.logins, 2);
        (void)state;
}

static void old_state_is_not_adopted_for_another_subject(void **state)
{
        start("jwt");
        downgrade_state("jwt", false);
        put_jwt(BETA);
        run();
        assert_int_equal(world.logins, 2);
        (void)state;
}

static void old_state_without_a_jwt_costs_one_login_and_no_lease(void **state)
{
        start("kubernetes");
        downgrade_state("kubernetes", true);
        run();
        assert_int_equal(world_live(), 2);
        restart_with(NULL);
        assert_int_equal(world.logins, 2);
        (void)state;
}

static bool is_jwt_saved(void)
{
        cleanup_free char *state = world_read("state/tokens.json"), *jwt = world_read("jwt");

        return strstr(state, jwt) != NULL;
}

/* The requests go to another cluster, which knows neither the token nor the role. */
static void jwt_leaves_the_state_when_the_token_is_used_again(void **state)
{
        world.hashicorp = true;
        start("kubernetes");
        world_at("auth/kubernetes/login")->status = 403;
        world.token[0].revoked = true;
        while (world_asked("auth/kubernetes/login") < 3 && world.now_s < 5000)
                world_run_for(1);
        assert_true(is_jwt_saved());
        world.token[0].revoked = false;
        world_run_for(120);
        assert_non_null(world_served("db"));
        assert_int_equal(world.logins, 1);
        assert_false(is_jwt_saved());
        (void)state;
}

static void jwt_is_kept_for_the_retry_of_an_unanswered_login(void **state)
{
        cleanup_free char *path = mem_printf("%s/jwt", world.dir);

        world.token_max_s = 2 * world.token_s;
        start("kubernetes");
        world_at("auth/kubernetes/login")->status = 500;
        while (world_asked("auth/kubernetes/login") < 2 && world.now_s < 100000)
                world_run_for(1);
        assert_int_equal(remove(path), 0);
        world_at("auth/kubernetes/login")->status = 0;
        world_run_for(60);
        assert_int_equal(world.logins, 2);
        (void)state;
}

/* The saved copy shows that the file has not changed, so a restart does not send the refused JWT again. */
static void refused_jwt_stays_in_the_state_while_its_refusal_counts(void **state)
{
        start("kubernetes");
        world_at("auth/kubernetes/login")->status = 403;
        put_jwt(BETA);
        world_run_for(2);
        assert_true(is_jwt_saved());
        world_at("auth/kubernetes/login")->status = 0;
        world_run_for(1000);
        assert_int_equal(world.logins, 2);
        assert_false(is_jwt_saved());
        (void)state;
}

int main(void)
{
#define TEST(name) cmocka_unit_test_setup_teardown(name, world_setup, world_teardown)
        const struct CMUnitTest tests[] = {
                TEST(jwt_of_another_subject_or_issuer_logs_in_again),
                TEST(other_service_account_logs_in_again),
                TEST(removed_jwt_keeps_its_token_unless_the_role_changes),
                TEST(subject_that_changes_in_a_running_agent_loses_what_it_is_denied),
                TEST(damaged_jwt_keeps_a_running_agent_alive_but_gives_a_new_one_nothing),
                TEST(old_state_is_adopted_for_the_subject_of_its_saved_jwt),
                TEST(old_state_is_not_adopted_for_another_subject),
                TEST(old_state_without_a_jwt_costs_one_login_and_no_lease),
                TEST(jwt_leaves_the_state_when_the_token_is_used_again),
                TEST(jwt_is_kept_for_the_retry_of_an_unanswered_login),
                TEST(refused_jwt_stays_in_the_state_while_its_refusal_counts),
        };

        return cmocka_run_group_tests(tests, NULL, NULL);
}
