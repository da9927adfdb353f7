/* tests/unit/agent/client/test_redact.c: an error loses the credentials that it quotes, and keeps its reason. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>

#include <cmocka.h>

#include "agent/client/redact.h"
#include "agent/login/methods/auth_method.h"
#include "agent/vault/vault_error.h"
#include "common/mem.h"
#include "common/secret.h"

#define TOKEN "hvs.CAESIJ7q-Zk3mW_x9TbVn2LpR8dYcA4uHs6eKf0gQ1oXiN5t"

static void check_login(const struct auth_method *method, const char *field, const char *credential, const char *error,
                        const char *expected)
{
        const struct vault_member members[] = {{"role", "frontend-2", NULL}, {field, credential, NULL}};
        cleanup_free char *line = vault_error_line(error);
        struct vault_request request;

        vault_request_login(&request, "auth/method", NULL, members, array_len(members));
        request.credentials = method->credentials;
        redact_request(&line, &request);
        vault_request_done(&request);
        assert_string_equal(line, expected);
}

static void each_credential_of_a_login_is_hidden(void **state)
{
        static const struct {
                const struct auth_method *method;
                const char *field;
        } cases[] = {{&auth_userpass, "password"}, {&auth_ldap, "password"}, {&auth_approle, "secret_id"},
                     {&auth_approle, "role_id"},   {&auth_jwt, "jwt"},       {&auth_kubernetes, "jwt"},
                     {&auth_azure, "jwt"},         {&auth_gcp, "jwt"},       {&auth_aws, "iam_request_headers"}};

        (void)state;
        for (size_t i = 0; i < array_len(cases); i++)
                check_login(cases[i].method, cases[i].field, TOKEN,
                            "rule 7 bars " TOKEN " for \"frontend-2\"; ask about (" TOKEN ")",
                            "rule 7 bars <hidden> for \"frontend-2\"; ask about <hidden>");
}

static void escaped_password_is_hidden_without_its_field(void **state)
{
        static const char *const cases[][2] = {
                {"ab\"cd\\ef", "ab\\\"cd\\\\ef"},
                {"ab\"cd\\nef", "ab\\\\\\\"cd\\\\\\\\nef"},
                {"<ab&cd>ef", "\\u003cab\\u0026cd\\u003eef"},
                {"<ab&cd'ef", "&lt;ab&amp;cd&#39;ef"},
                {"p@ss/w0 rd!", "p%40ss%2Fw0+rd%21"},
                {"gr\303\274ne Wiese", "gr\\u00fcne Wiese"},
                {"two\tparts1", "two\\tparts1"},
                {"two  spaces1", "two  spaces1"},
                {"!$%&/()?", "!$%&/()?"},
                {"Xk29fj%4dsl3ksQ7", "Xk29fj%254dsl3ksQ7"},
                {"\320\277\320\260\321\200", "\\u043f\\u0430\\u0440"},
                {"\320\277\320\260\321\200", "%D0%BF%D0%B0%D1%80"},
                {"sunshine!", "sunshine!"},
                {"sunshine", "'sunshine'"},
                {"correct horse battery staple", "correct horse battery staple"},
        };

        (void)state;
        for (size_t i = 0; i < array_len(cases); i++) {
                cleanup_free char *error = mem_printf("matched %s in rule 7", cases[i][1]);

                check_login(&auth_userpass, "password", cases[i][0], error, "matched <hidden> in rule 7");
        }
}

static void weak_password_is_hidden_behind_its_field(void **state)
{
        (void)state;
        check_login(&auth_userpass, "password", "a} b", "body {\"password\": \"a} b\"} is barred",
                    "body <hidden> is barred");
        check_login(&auth_userpass, "password", "password", "barred: {\\\"password\\\":\\\"password\\\"}",
                    "barred: <hidden>");
        check_login(&auth_userpass, "password", "abc", "barred: ARGS:password: abc", "barred: <hidden>");
        check_login(&auth_userpass, "password", "abc", "barred: Password: abc", "barred: <hidden>");
        check_login(&auth_userpass, "password", "a\" b", "{\"body\":{\"password\":\"a\\\" b\"}, \"why\": 7}",
                    "<hidden> \"why\": 7}");
        check_login(&auth_userpass, "password", "abc", "field \"password\" is barred", "field \"password\" is barred");
        check_login(&auth_approle, "secret_id", "web", "barred: secret_id=web", "barred: <hidden>");
}

static void vaults_own_words_do_not_reveal_a_password(void **state)
{
        static const char *const errors[] = {"invalid username or password", "permission denied", "Vault is sealed",
                                             "failed to verify password: account is locked",
                                             "authentication failed: LDAP Result Code 49 \"Invalid Credentials\""};
        static const char *const passwords[] = {
                "password", "password!", "password123", "invalid", "Invalid",           "username",
                "e",        "49",        "LDAP",        "sealed",  "permission denied", "authentication1"};

        (void)state;
        for (size_t i = 0; i < array_len(errors); i++)
                for (size_t k = 0; k < array_len(passwords); k++)
                        check_login(&auth_userpass, "password", passwords[k], errors[i], errors[i]);
}

static void parts_of_a_credential_are_hidden(void **state)
{
        (void)state;
        check_login(&auth_jwt, "jwt", TOKEN, "matched x9TbVn2LpR8d in rule 7", "matched <hidden> in rule 7");
        check_login(&auth_jwt, "jwt", TOKEN, "a token must begin with hvs.", "a token must begin with hvs.");
}

static void credential_is_hidden_wherever_the_line_is_truncated(void **state)
{
        cleanup_secret struct secret *token = secret_new_from(TOKEN, strlen(TOKEN));

        (void)state;
        for (int before = VAULT_ERROR_MAX - (int)sizeof(TOKEN); before < VAULT_ERROR_MAX; before++) {
                cleanup_free char *error = mem_printf("%0*d " TOKEN " is barred", before, 0);
                cleanup_free char *line = vault_error_line(error);

                redact_credential(&line, token);
                assert_null(strstr(line, "hvs.CAE"));
        }
}

static void credential_of_a_lookup_is_hidden(void **state)
{
        cleanup_secret struct secret *id = secret_new_from("web", 3), *token = secret_new_from(TOKEN, strlen(TOKEN));
        cleanup_free char *line = vault_error_line("barred: " TOKEN " secret_id=web");
        struct vault_request request;

        (void)state;
        vault_request_wrap_lookup(&request, token);
        redact_request(&line, &request);
        vault_request_done(&request);
        assert_string_equal(line, "barred: <hidden> secret_id=web");
        vault_request_secret_id(&request, "auth/approle", "role", id);
        redact_request(&line, &request);
        vault_request_done(&request);
        assert_string_equal(line, "barred: <hidden> <hidden>");
}

static void error_of_a_secrets_engine_is_unchanged(void **state)
{
        static const char error[] = "Access denied for user 'root'@'db' (using password: YES)";
        cleanup_secret struct secret *body = secret_new(64), *token = secret_new_from("root", 4);
        cleanup_free char *line = vault_error_line(error);
        struct vault_request request;

        (void)state;
        assert_int_equal(secret_append_str(body, "{\"password\":\"x\"}"), 0);
        vault_request_write(&request, "database/config/db", body);
        redact_request(&line, &request);
        redact_credential(&line, token);
        redact_credential(&line, NULL);
        vault_request_done(&request);
        assert_string_equal(line, error);
}

int main(void)
{
        const struct CMUnitTest tests[] = {
                cmocka_unit_test(each_credential_of_a_login_is_hidden),
                cmocka_unit_test(escaped_password_is_hidden_without_its_field),
                cmocka_unit_test(weak_password_is_hidden_behind_its_field),
                cmocka_unit_test(vaults_own_words_do_not_reveal_a_password),
                cmocka_unit_test(parts_of_a_credential_are_hidden),
                cmocka_unit_test(credential_is_hidden_wherever_the_line_is_truncated),
                cmocka_unit_test(credential_of_a_lookup_is_hidden),
                cmocka_unit_test(error_of_a_secrets_engine_is_unchanged),
        };

        return cmocka_run_group_tests(tests, NULL, NULL);
}
