/* tests/unit/agent/vault/test_write_rule.c: which writes are refused, with a known mount and by the spelling of the path. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>

#include <cmocka.h>

#include "agent/vault/write_rule.h"
#include "common/mem.h"
#include "common/secret.h"

#define VERSION "{\"version\":\"12\"}"
#define VALUE   "{\"a\":\"b\"}"

/* A letter for each author, in the order of the enum: R is refused, o is sent despite an objection, and - is ordinary. */
#define ORDINARY "----"
#define STORED   "RRRo"
#define UNCLEAR  "---o"
#define PINNED   "RRRR"
#define SETTING  "RRRo"

struct write_case {
        const char *mount, *type; /* NULL if the mount is unknown. */
        const char *path, *parameters, *expected;
};

static void check_with(const struct write_case *c, bool is_kv1, bool follows_read)
{
        cleanup_secret struct secret *parameters = secret_new_from(c->parameters, strlen(c->parameters));
        char actual[WRITE_AUTHORS + 1] = "";

        for (enum write_author author = 0; author < WRITE_AUTHORS; author++) {
                struct write_verdict verdict =
                        write_rule_decide(&(struct write_request){.author = author,
                                                                  .path = c->path,
                                                                  .parameters = parameters,
                                                                  .mount_type = c->type,
                                                                  .mount_len = c->mount ? strlen(c->mount) : 0,
                                                                  .is_kv1 = is_kv1,
                                                                  .follows_read = follows_read});

                actual[author] = '-';
                if (verdict.objection)
                        actual[author] = verdict.is_refused ? 'R' : 'o';
        }
        if (strcmp(actual, c->expected) != 0)
                fail_msg("%s with %s: %s instead of %s", c->path, c->parameters, actual, c->expected);
}

static void check(const struct write_case *c)
{
        check_with(c, false, false);
}

static void kv1_path_like_an_operation_must_be_read_before_a_write(void **state)
{
        static const char *const paths[] = {"apps/creds/db", "apps/issue/web", "apps/team/sts/db", "apps/token"};

        (void)state;
        for (size_t i = 0; i < array_len(paths); i++) {
                check(&(struct write_case){NULL, NULL, paths[i], VALUE, ORDINARY}); /* The printed policy grants it. */
                check_with(&(struct write_case){"apps/", "kv", paths[i], VALUE, PINNED}, true, false);
                check_with(&(struct write_case){"apps/", "kv", paths[i], VALUE, STORED}, true, true);
                check_with(&(struct write_case){"apps/", "kv", paths[i], VALUE, STORED}, false, false);
                check_with(&(struct write_case){"apps/", "kv", paths[i], VERSION, PINNED}, true, true);
        }
        check_with(&(struct write_case){"apps/", "kv", "apps/db", VALUE, STORED}, true, false);
}

static void known_mount_decides_whatever_its_name(void **state)
{
        static const struct write_case cases[] = {
                {"apps/", "kv", "apps/db", VALUE, STORED},
                {"apps/", "kv", "apps", VALUE, STORED},
                {"pki/", "kv", "pki/issue/web", VALUE, STORED},
                {"apps/", "kv", "apps/config", VALUE, STORED},
                {"apps/", "generic", "apps/db", VALUE, STORED},
                {"team/cubbyhole/", "ns_cubbyhole", "team/cubbyhole/a", VALUE, STORED},
                {"apps/", "kv", "apps/db", VERSION, PINNED},
                {"apps/", "kv", "apps/db", "{\"version\":\"1.2\"}", STORED},
                {"apps/", "kv", "apps/db", "{\"version\":\"\"}", PINNED},
                {"apps/", "kv", "apps/db", "{\"version\":\"latest\"}", PINNED},
                {"apps/", "kv", "apps/db", "{\"field\":\"password\"}", PINNED},
                {"apps/", "kv", "apps/db", "{\"-format\":\"json\",\"field\":\"a\",\"version\":\"2\"}", PINNED},
                {"apps/", "kv", "apps/db", "{}", PINNED},
                {"apps/", "kv", "apps/db", "{\"field\":\"a\",\"value\":\"b\"}", STORED},
                {"apps/", "kv", "apps/db", "{\"version\":\"latest-2\"}", STORED},
                {"apps/", "kv", "apps/db", "{\"fields\":\"a\"}", STORED},
                {"apps/", "kv", "apps/db", "{\"a\":\"b\",\"version\":\"1\"}", STORED},
                {"apps/", "kv", "apps/db", "{\"version\":\"1\",\"z\":\"2\"}", STORED},
                {"kv/data/", "pki", "kv/data/issue/web", VALUE, ORDINARY},
                {"ca/", "pki", "ca/roles/web", VALUE, SETTING},
                {"ca/", "pki", "ca/issuer/default", VALUE, SETTING},
                {"ca/", "pki", "ca/revoke", VALUE, SETTING},
                {"ca/", "pki", "ca/issue/config", VALUE, ORDINARY},
                {"team/roles/", "pki", "team/roles/sign-verbatim", VALUE, ORDINARY},
                {"db/", "database", "db/rotate-role/app", VALUE, SETTING},
                {"db/", "database", "db/rotate-root/main", VALUE, SETTING},
                {"db/", "database", "db/static-roles/app", VALUE, SETTING},
                {"x/", "transit", "x/keys/app", VALUE, SETTING},
                {"x/", "transit", "x/keys/app/csr", VERSION, ORDINARY},
                {"x/", "some-plugin", "x/keys/app", VALUE, ORDINARY},
                {"x/", "some-plugin", "x/config", VALUE, SETTING},
                {"team/sys/", "ns_system", "team/sys/policies/acl/app", VALUE, SETTING},
        };

        (void)state;
        for (size_t i = 0; i < array_len(cases); i++)
                check(&cases[i]);
}

static void check_spellings(const char *const *paths, size_t len, const char *parameters, const char *expected)
{
        for (size_t i = 0; i < len; i++)
                check(&(struct write_case){.path = paths[i], .parameters = parameters, .expected = expected});
}

static void spelling_shows_a_stored_secret(void **state)
{
        static const char *const paths[] = {"kv/app",        "kv1/app",        "secret/app/db", "team/kv-v2/app",
                                            "cubbyhole/a",   "apps/data/db",   "team-kv/app",   "kv/data/issue/web",
                                            "secret/config", "kv/metadata/app"};
        static const char *const unclear[] = {"kv/app/token", "secret/creds/db"};

        (void)state;
        check_spellings(paths, array_len(paths), VALUE, STORED);
        check_spellings(paths, array_len(paths), VERSION, PINNED);
        check_spellings(unclear, 1, VALUE, UNCLEAR);
        check_spellings(unclear + 1, 1, VALUE, ORDINARY);
        check_spellings(unclear + 1, 1, "{}", ORDINARY);
        check(&(struct write_case){.path = "secrets/app", .parameters = VALUE, .expected = UNCLEAR});
        check_spellings(unclear, array_len(unclear), VERSION, PINNED);
        check(&(struct write_case){.path = "secrets/config", .parameters = VALUE, .expected = STORED});
}

static void spelling_shows_a_setting(void **state)
{
        static const char *const paths[] = {"pki/roles/web",
                                            "team/ca/roles/web",
                                            "pki/roles/issue",
                                            "pki_int/issuer/a",
                                            "transit/keys/sign/rotate",
                                            "aws/config/root",
                                            "db/rotate-role/app",
                                            "auth/approle/role/app",
                                            "sys/policies/acl/app",
                                            "sys/leases/revoke",
                                            "sys/leases/revoke-prefix/database/creds/app",
                                            "sys/leases/revoke/database/creds/app/id",
                                            "sys/revoke-force/aws/sts/app"};

        (void)state;
        check_spellings(paths, array_len(paths), VALUE, SETTING);
}

static void operations_are_allowed_on_a_mount_of_any_name(void **state)
{
        static const char *const paths[] = {"pki/issue/web",
                                            "pki/issue/config",
                                            "kv-certs/issue/web",
                                            "secret/pki/issue/web",
                                            "secrets/pki/issue/web",
                                            "secret/gcp/roleset/app/token",
                                            "team/roles/issue/web",
                                            "team/data/ssh/creds/otp",
                                            "pki/issuer/sign-verbatim",
                                            "pki/issuer/default/sign-intermediate",
                                            "pki/roles/web/acme/new-eab",
                                            "pki/intermediate/generate/exported",
                                            "transit/datakey/plaintext/config",
                                            "transit/keys/signer/csr",
                                            "kv/transit/random/16",
                                            "sys/tools/hash",
                                            "auth/approle/role/config/secret-id",
                                            "auth/approle/role/app/secret-id/lookup",
                                            "ldap/library/pool/check-out",
                                            "github/token",
                                            "sys/wrapping/unwrap",
                                            "pki/root/sign-self-issued"};
        static const char *const unknown[] = {"plugin/anything", "secrets/plugin/anything", "apps/db", "apps/db/token"};

        (void)state;
        check_spellings(paths, array_len(paths), VALUE, ORDINARY);
        check_spellings(unknown, array_len(unknown), VALUE, UNCLEAR);
}

int main(void)
{
        const struct CMUnitTest tests[] = {
                cmocka_unit_test(known_mount_decides_whatever_its_name),
                cmocka_unit_test(kv1_path_like_an_operation_must_be_read_before_a_write),
                cmocka_unit_test(spelling_shows_a_stored_secret),
                cmocka_unit_test(spelling_shows_a_setting),
                cmocka_unit_test(operations_are_allowed_on_a_mount_of_any_name),
        };

        return cmocka_run_group_tests(tests, NULL, NULL);
}
