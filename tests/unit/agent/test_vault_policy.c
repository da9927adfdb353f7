/* tests/unit/agent/test_vault_policy.c: which lines a configuration's paths become. What Vault makes of them, test_policy.py sees. */
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <setjmp.h>
#include <cmocka.h>

#include <string.h>

#include "agent/config/config.h"
#include "agent/config/config_method.h"
#include "agent/vault_policy.h"
#include "common/buf.h"
#include "common/mem.h"
#include "common/secret.h"

#define OWN                                                                                                            \
        "path \"auth/token/lookup-self\" { capabilities = [\"read\"] }\n"                                              \
        "path \"auth/token/renew-self\" { capabilities = [\"update\"] }\n"
#define REVOKES "path \"auth/token/revoke-self\" { capabilities = [\"update\"] }\n"
#define LEASES                                                                                                         \
        "path \"sys/leases/lookup\" { capabilities = [\"update\"] }\n"                                                 \
        "path \"sys/leases/renew\" { capabilities = [\"update\"] }\n"                                                  \
        "path \"sys/leases/revoke\" { capabilities = [\"update\"] }\n"

static char *policy_of(const char *method_name, struct config_secret *secrets, size_t len)
{
        const struct config_method method = {.name = method_name};
        struct config c = {.auth = {.method = &method, .mount_path = (char[]){"auth/any"}},
                           .secrets = secrets,
                           .secrets_len = len};
        char *text;

        config_parts_new(&c);
        text = vault_policy_text(&c);
        config_parts_free(&c);
        return text;
}

struct want {
        const char *path, *rules; /* rules: "PATH CAPABILITY", one a line */
        bool leases;
};

static void check(const struct want *w, struct config_secret *s)
{
        cleanup_buf struct buf wanted = BUF_INIT;
        cleanup_free char *text = policy_of("approle", s, 1);

        for (const char *at = w->rules; *at; at += strcspn(at, "\n"), at += *at == '\n') {
                int path = (int)strcspn(at, " "), can = (int)strcspn(at + path + 1, "\n");

                buf_printf(&wanted, "path \"%.*s\" { capabilities = [\"%.*s\"] }\n", path, at, can, at + path + 1);
        }
        buf_printf(&wanted, "%s%s%s", OWN, REVOKES, w->leases ? LEASES : "");
        assert_string_equal(text, buf_text(&wanted));
}

/* What cannot be told offline is allowed both ways; what the path tells is not. */
static void reads_are_allowed_where_they_may_lead(void **state)
{
        static const struct want wants[] = {
                {"database/creds/notes", "database/creds/notes read", true},
                {"team/db/creds/notes", "team/db/creds/notes read", true},
                {"database/static-creds/fixed", "database/static-creds/fixed read", false},
                {"kv/notes/dbinfo", "kv/notes/dbinfo read\nkv/data/notes/dbinfo read\nkv/notes/data/dbinfo read",
                 false},
                {"secret/app", "secret/app read\nsecret/data/app read", false},
                {"team/kv2/app", "team/kv2/app read\nteam/data/kv2/app read\nteam/kv2/data/app read", false},
                {"kv/data/notes/dbinfo", "kv/data/notes/dbinfo read", false},
                {"apps/data/notes", "apps/data/notes read", false},
                {"apps/notes", "apps/notes read\napps/data/notes read", true},
                {"kv/creds/app", "kv/creds/app read\nkv/data/creds/app read\nkv/creds/data/app read", true},
                {"kv/app/creds", "kv/app/creds read\nkv/data/app/creds read\nkv/app/data/creds read", false},
                {"team/kv2/data/app", "team/kv2/data/app read", false},
                {"secrets-gcp/key/app",
                 "secrets-gcp/key/app read\nsecrets-gcp/data/key/app read\nsecrets-gcp/key/data/app read", true},
                {"team-kv/app", "team-kv/app read\nteam-kv/data/app read", false},
                {"kv/subkeys/app", "kv/subkeys/app read", false},
                {"identity/oidc/token/app", "identity/oidc/token/app read", false},
        };

        (void)state;
        for (size_t i = 0; i < array_len(wants); i++) {
                cleanup_free char *path = mem_strdup(wants[i].path);
                struct config_secret s = {.spec.path = path};

                check(&wants[i], &s);
        }
}

static void what_is_sent_by_post_needs_update_alone(void **state)
{
        static const struct want wants[] = {
                {"pki_int/sign/notes", "pki_int/sign/notes update\npki_int/issuer/+ read", true},
                {"ssh/sign/ops", "ssh/sign/ops update\nssh/config/ca read", false},
                {"ssh/creds/otp", "ssh/creds/otp update", true},
                {"transit/hmac/key", "transit/hmac/key update", false},
                {"cloud/token/app", "cloud/token/app update", true},
        };

        (void)state;
        for (size_t i = 0; i < array_len(wants); i++) {
                cleanup_free char *path = mem_strdup(wants[i].path);
                struct config_secret s = {.spec = {.path = path, .parameters = secret_new_from("{}", 2)}};

                check(&wants[i], &s);
                secret_free(s.spec.parameters);
        }
}

static void restart_may_read_only_the_ca_that_it_checks(void **state)
{
        static const struct {
                const char *parameters;
                struct want want;
        } cases[] = {
                {"{\"csr\":\"x\"}", {"ca/sign/a", "ca/sign/a update\nca/issuer/+ read", true}},
                {"{\"common_name\":\"x\"}",
                 {"secret-ca/issue/a", "secret-ca/issue/a update\nsecret-ca/issuer/+ read", true}},
                {"{\"public_key\":\"x\"}", {"ca/sign/a", "ca/sign/a update\nca/config/ca read", true}},
                {"{\"input\":\"x\"}", {"keys/sign/a", "keys/sign/a update", true}},
                {"{}", {"ca/sign/a", "ca/sign/a update\nca/issuer/+ read\nca/config/ca read", true}},
                {"{}", {"pki/issuer/issue/c", "pki/issuer/issue/c update\npki/issuer/issuer/+ read", true}},
                {"{}",
                 {"pki/issuer/issuer/b/sign/c", "pki/issuer/issuer/b/sign/c update\npki/issuer/issuer/+ read", true}},
                {"{}", {"pki/issuer/sign-verbatim", "pki/issuer/sign-verbatim update\npki/issuer/issuer/+ read", true}},
                {"{}", {"pki/issue/sign/c", "pki/issue/sign/c update\npki/issue/issuer/+ read", true}},
                {"{}", {"pki/issue/sign-verbatim", "pki/issue/sign-verbatim update\npki/issuer/+ read", true}},
                {"{}", {"a/pki/issuer/b/issue/c", "a/pki/issuer/b/issue/c update\na/pki/issuer/+ read", true}},
                {"{}", {"transit/sign/a", "transit/sign/a update", false}},
                {"{}", {"kv/issue/a", "kv/issue/a update", true}},
                {"{}", {"store/issuer/a", "store/issuer/a update", true}},
                {"{\"csr\":\"x\"}", {"store/data/sign/a", "store/data/sign/a update", true}},
        };

        (void)state;
        for (size_t i = 0; i < array_len(cases); i++) {
                cleanup_free char *path = mem_strdup(cases[i].want.path);
                cleanup_secret struct secret *sent = secret_new_from(cases[i].parameters, strlen(cases[i].parameters));

                check(&cases[i].want, &(struct config_secret){.spec = {.path = path, .parameters = sent}});
        }
}

static void trust_bundle_needs_only_its_issuers(void **state)
{
        char path[] = "team/pki/issuers", pattern[] = "+/issuers";
        struct config_secret s = {.spec = {.path = path, .bundle = true}, .namespace_len = 4};
        cleanup_free char *text = NULL;

        (void)state;
        check(&(struct want){.rules = "team/pki/issuer/+ read"}, &s);
        text = policy_of("approle", &(struct config_secret){.spec = {.path = pattern, .bundle = true}}, 1);
        assert_non_null(strstr(text, "\n# path \"+/issuer/+\""));
}

static void one_path_is_one_line(void **state)
{
        char path[] = "ssh/creds/\"x\\";
        struct config_secret s[3] = {{.spec.path = path}, {.spec.path = path}, {.spec.path = path}};
        cleanup_free char *text = NULL;

        (void)state;
        s[2].spec.parameters = secret_new_from("{}", 2);
        text = policy_of("approle", s, 3);
        secret_free(s[2].spec.parameters);
        assert_string_equal(
                text, "path \"ssh/creds/\\\"x\\\\\" { capabilities = [\"read\", \"update\"] }\n" OWN REVOKES LEASES);
}

/* The lease calls too: Vault asks the policy about the namespace that a lease is in. */
static void a_namespace_begins_each_path(void **state)
{
        char path[] = "team/a/database/creds/notes", versioned[] = "kv/data/x?version=3";
        struct config_secret s[2] = {{.spec.path = path, .namespace_len = 6}, {.spec.path = versioned}};
        cleanup_free char *text = policy_of("approle", s, 2);

        (void)state;
        assert_string_equal(text, "path \"team/a/database/creds/notes\" { capabilities = [\"read\"] }\n"
                                  "path \"kv/data/x\" { capabilities = [\"read\"] }\n" OWN REVOKES
                                  "path \"team/a/sys/leases/lookup\" { capabilities = [\"update\"] }\n"
                                  "path \"team/a/sys/leases/renew\" { capabilities = [\"update\"] }\n"
                                  "path \"team/a/sys/leases/revoke\" { capabilities = [\"update\"] }\n");
}

/* "No wildcard": what the agent does not ask for is not opened by a name that looks like one. */
static void a_name_that_is_a_pattern_opens_nothing(void **state)
{
        static const char *const paths[] = {"kv/data/app*", "kv/data/+", "kv/data/+/app"};

        (void)state;
        for (size_t i = 0; i < array_len(paths); i++) {
                cleanup_free char *path = mem_strdup(paths[i]), *text = NULL;
                struct config_secret s = {.spec.path = path};

                text = policy_of("approle", &s, 1);
                assert_non_null(strstr(text, "\n# path \"kv/data/"));
                assert_null(strstr(text, "\npath \"kv"));
                assert_true(*text == '#');
        }
}

/* Rule 6. */
static void a_token_from_a_file_is_not_ours_to_revoke(void **state)
{
        char path[] = "kv/data/x";
        struct config_secret s = {.spec.path = path};
        cleanup_free char *text = policy_of("token_file", &s, 1);

        (void)state;
        assert_string_equal(text, "path \"kv/data/x\" { capabilities = [\"read\"] }\n" OWN);
}

int main(void)
{
        const struct CMUnitTest tests[] = {
                cmocka_unit_test(reads_are_allowed_where_they_may_lead),
                cmocka_unit_test(what_is_sent_by_post_needs_update_alone),
                cmocka_unit_test(restart_may_read_only_the_ca_that_it_checks),
                cmocka_unit_test(trust_bundle_needs_only_its_issuers),
                cmocka_unit_test(one_path_is_one_line),
                cmocka_unit_test(a_namespace_begins_each_path),
                cmocka_unit_test(a_name_that_is_a_pattern_opens_nothing),
                cmocka_unit_test(a_token_from_a_file_is_not_ours_to_revoke),
        };

        return cmocka_run_group_tests_name("vault_policy", tests, NULL, NULL);
}
