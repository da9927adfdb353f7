/* tests/unit/test_vault_policy.c: which lines a configuration's paths become. What Vault makes of them, test_policy.py sees. */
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
                {"pki_int/sign/notes", "pki_int/sign/notes update", true},
                {"ssh/sign/ops", "ssh/sign/ops update", false},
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
                cmocka_unit_test(one_path_is_one_line),
                cmocka_unit_test(a_namespace_begins_each_path),
                cmocka_unit_test(a_name_that_is_a_pattern_opens_nothing),
                cmocka_unit_test(a_token_from_a_file_is_not_ours_to_revoke),
        };

        return cmocka_run_group_tests_name("vault_policy", tests, NULL, NULL);
}
