/* tests/unit/agent/vault/test_vault_made.c: what an answer made at Vault is known also where the answer cannot be used. */
#include <errno.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>

#include <cmocka.h>

#include "agent/vault/vault_api.h"
#include "agent/vault/vault_made.h"
#include "common/http/client/http_client.h"
#include "common/mem.h"
#include "common/secret.h"

#define LEASE "database/creds/notes/jyW4"

/* What Vault sends for a mint, but for what the test changes: ids come before data. */
#define MINT(duration, data)                                                                                           \
        "{\"request_id\":\"r\",\"lease_id\":\"" LEASE "\",\"renewable\":true,\"lease_duration\":" duration             \
        ",\"data\":" data ",\"wrap_info\":null,\"warnings\":null,\"auth\":null,\"mount_type\":\"database\"}"
#define LOGIN(auth)                                                                                                    \
        "{\"request_id\":\"r\",\"lease_id\":\"\",\"renewable\":false,\"lease_duration\":0,\"data\":null,"              \
        "\"wrap_info\":null,\"warnings\":null,\"auth\":{\"client_token\":\"hvs.x\",\"accessor\":\"a\"," auth "}}"

static struct vault_reply read_error(enum vault_op op, int error, long status, const char *body)
{
        struct secret *content = secret_new_from(body, strlen(body));
        struct http_client_reply http = {.error = error,
                                         .error_text = error ? "https://h:1: cut" : "",
                                         .status = status,
                                         .body = content,
                                         .content_type = "application/json",
                                         .location = ""};
        struct vault_reply r;

        vault_reply_read(op, &http, &r);
        secret_free(content);
        return r;
}

static void check_lease(const char *body, int error, const char *wanted)
{
        struct vault_reply r = read_error(VAULT_READ, error, error ? 0 : 200, body);

        assert_int_not_equal(r.outcome, VAULT_OK);
        if (strcmp(r.lease_id, wanted) != 0)
                fail_msg("\"%s\" of %.200s", r.lease_id, body);
        assert_null(r.data);
        vault_reply_done(&r);
}

static void unusable_mint_names_its_lease(void **state)
{
        static const char *const bodies[] = {
                MINT("0", "{}"),
                MINT("-5", "{}"),
                MINT("null", "{}"),
                MINT("\"3600\"", "{}"),
                MINT("3600.5", "{}"),
                MINT("1e3", "{}"),
                MINT("true", "{}"),
                MINT("{\"a\":[1,{\"b\":\"}]\"}]}", "{}"),
                MINT("9223372036854775808", "{}"),
                MINT("60", "null"),
                MINT("60", "[1]"),
                MINT("60", "\"\\\"}\""),
                MINT("60", "{\"a\":\"\xff\"}"),
                MINT("60", "{\"a\":1,\"a\":2}"),
                MINT("60,\"lease_duration\":60", "{}"),
                "{ \"request_id\" : \"r\" ,\n \"data\" : {\"lease_id\":\"no\"} , \"lease_id\" : \"" LEASE "\" }",
                "{\"request_id\":\"r\",\"lease_id\":\"database\\/creds\\/notes\\/jyW4\",\"data\":null}",
        };

        (void)state;
        for (size_t i = 0; i < array_len(bodies); i++)
                check_lease(bodies[i], 0, LEASE);
}

static void cut_answer_names_its_lease(void **state)
{
        static const char whole[] = MINT("60", "{\"password\":\"p\"}");
        size_t known = (size_t)(strstr(whole, LEASE "\"") - whole) + strlen(LEASE "\"");

        (void)state;
        for (size_t len = 0; len < strlen(whole); len++) {
                char *body = mem_strndup(whole, len);

                check_lease(body, -ECONNRESET, len < known ? "" : LEASE);
                mem_free(body);
        }
}

static void long_and_deep_answers_name_their_lease(void **state)
{
        size_t len = (size_t)1 << 20;
        char *body = mem_new(len + 1), *begin = mem_strdup(MINT("60", ""));

        (void)state;
        strstr(begin, ",\"wrap_info")[0] = '\0';
        memset(body, '[', len);
        memcpy(body, begin, strlen(begin));
        check_lease(body, 0, LEASE);
        memset(body + strlen(begin), 'x', len - strlen(begin));
        body[strlen(begin)] = '"';
        check_lease(body, -EMSGSIZE, LEASE);
        mem_free(begin);
        mem_free(body);
}

static void other_bodies_name_nothing(void **state)
{
        static const char *const bodies[] = {
                "",
                "x",
                "[]",
                "{",
                "{}",
                "{\"",
                "{\"lease_id",
                "{\"lease_id\"",
                "{\"lease_id\":",
                "{\"lease_id\":\"",
                "{\"lease_id\":\"x",
                "{\"lease_id\":\"x\\",
                "{\"lease_id\":\"\"}",
                "{\"lease_id\":7}",
                "{\"lease_id\":null}",
                "{\"lease_id\":{\"lease_id\":\"x\"}}",
                "{\"lease_id\":\"a\\u0000b\"}",
                "{\"lease_id\":\"a\\nb\"}",
                "{\"lease_id\":\"a b\"}",
                "{\"lease_id\":\"\xff\"}",
                "{\"lease_ids\":\"x\"}",
                "{\"a\":\"lease_id\",\"b\":\"x\"}",
                "[{\"lease_id\":\"x\"}]",
                "<html>\"lease_id\":\"x\"</html>",
                "{\"a\":]]]]",
                "{\"a\":1 \"lease_id\":\"x\"}",
        };

        (void)state;
        for (size_t i = 0; i < array_len(bodies); i++) {
                struct secret *body = secret_new_from(bodies[i], strlen(bodies[i]));

                if (vault_made_lease(body) || vault_made_token(body))
                        fail_msg("%s", bodies[i]);
                secret_free(body);
        }
        check_lease("{\"errors\":[\"no\"],\"lease_id\":\"x\"}", 0, "x"); /* a 200: nobody's word but its own */
}

static void refusal_makes_nothing(void **state)
{
        struct vault_reply r = read_error(VAULT_READ, 0, 404, "{\"errors\":[],\"lease_id\":\"x\"}");

        (void)state;
        assert_string_equal(r.lease_id, "");
        vault_reply_done(&r);
}

static void unusable_login_gives_its_token(void **state)
{
        static const char *const bodies[] = {
                LOGIN("\"lease_duration\":-60"),
                LOGIN("\"lease_duration\":\"1h\""),
                LOGIN("\"lease_duration\":1.5"),
                LOGIN("\"renewable\":true"),
                LOGIN("\"lease_duration\":60,\"renewable\":1"),
                LOGIN("\"lease_duration\":60,\"num_uses\":-1"),
                LOGIN("\"lease_duration\":60,\"lease_duration\":60"),
                LOGIN("\"lease_duration\":99999999999999999999"),
                LOGIN("\"lease_duration\":60,\"metadata\":{\"a\":\"\\ud8zz\"}"),
        };
        struct vault_reply r;

        (void)state;
        for (size_t i = 0; i < array_len(bodies); i++) {
                r = read_error(VAULT_LOGIN, 0, 200, bodies[i]);
                assert_int_not_equal(r.outcome, VAULT_OK);
                if (!r.auth.token)
                        fail_msg("%s", bodies[i]);
                assert_string_equal(secret_bytes(r.auth.token), "hvs.x");
                vault_reply_done(&r);
        }
        r = read_error(VAULT_LOGIN, 0, 200, LOGIN("\"mfa_requirement\":null"));
        assert_non_null(r.auth.token);
        vault_reply_done(&r);
}

/* It is refused, not tried again each second: what is asked for will not come. */
static void login_that_wants_a_second_factor_is_refused(void **state)
{
        struct vault_reply r = read_error(VAULT_LOGIN, 0, 200,
                                          "{\"request_id\":\"r\",\"lease_id\":\"\",\"auth\":{\"client_token\":\"\","
                                          "\"lease_duration\":0,"
                                          "\"mfa_requirement\":{\"mfa_request_id\":\"m\",\"mfa_constraints\":{}}}}");

        (void)state;
        assert_int_equal(r.outcome, VAULT_REFUSED);
        assert_non_null(strstr(r.error, "second factor"));
        assert_null(r.auth.token);
        vault_reply_done(&r);
}

int main(void)
{
        const struct CMUnitTest tests[] = {
                cmocka_unit_test(unusable_mint_names_its_lease),
                cmocka_unit_test(cut_answer_names_its_lease),
                cmocka_unit_test(long_and_deep_answers_name_their_lease),
                cmocka_unit_test(other_bodies_name_nothing),
                cmocka_unit_test(refusal_makes_nothing),
                cmocka_unit_test(unusable_login_gives_its_token),
                cmocka_unit_test(login_that_wants_a_second_factor_is_refused),
        };

        json_setup();
        return cmocka_run_group_tests(tests, NULL, NULL);
}
