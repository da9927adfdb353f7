/* tests/unit/agent/vault/test_spec.c: what a secret is made for is told apart, and read back from the state as it was. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>
#include <cmocka.h>

#include "agent/vault/spec.h"
#include "common/clock.h"
#include "common/mem.h"
#include "common/secret.h"

static char path[] = "pki/issuer/x/sign/notes", name[] = "n\"otes", alt[] = "a.example", ip[] = "::1", uri[] = "x:y";
static char *alts[] = {alt, name, NULL}, *ips[] = {ip, NULL}, *uris[] = {uri, NULL}, *nobody[] = {NULL};

static void the_identity_is_read_back_as_it_was(void **state)
{
        struct spec_certificate certificates[] = {
                {.common_name = name, .ttl_usec = 3600 * USEC_PER_SEC, .key_type = KEY_ED25519},
                {.alt_names = alts, .ip_sans = ips, .uri_sans = uris, .key_type = KEY_EC_P256},
                {.alt_names = nobody, .key_type = KEY_RSA_3072},
                {.common_name = name, .other_sans = alts, .exclude_cn_from_sans = true, .remove_root = true},
        };

        (void)state;
        for (size_t i = 0; i <= array_len(certificates); i++) {
                const char *text = "{\"a\":[0.1,1e400,18446744073709551616],\"b\":\"\\\"x\"}";
                cleanup_secret struct secret *parameters = secret_new_from(text, strlen(text));
                const struct spec s = {.path = path,
                                       .certificate = i < array_len(certificates) ? &certificates[i] : NULL,
                                       .parameters = i < array_len(certificates) ? NULL : parameters};
                cleanup_free char *identity = spec_identity(&s);
                struct spec *read = spec_parse(identity), *copy = spec_copy(&s);

                assert_true(spec_same(&s, read));
                assert_true(spec_same(&s, copy));
                assert_int_equal(read->certificate != NULL, s.certificate != NULL);
                spec_free(read);
                spec_free(copy);
        }
}

/* Rule 10: what cannot be read back is adopted for nobody. */
static void a_damaged_identity_is_like_no_other(void **state)
{
        static const char *const damaged[] = {"", "{", "[]", "{\"path\":7}", "{\"key_type\":\"none\"}"};
        const struct spec s = {.path = path};

        (void)state;
        for (size_t i = 0; i < array_len(damaged); i++) {
                struct spec *read = spec_parse(damaged[i]);

                assert_false(spec_same(&s, read));
                spec_free(read);
        }
}

static void any_other_parameter_is_another_spec(void **state)
{
        struct spec_certificate a = {.common_name = name}, b = a, c = a, d = a, e = a, f = a, g = a;
        cleanup_secret struct secret *object = secret_new_from("{}", 2);
        const struct spec spec = {.path = path, .certificate = &a}, others[] = {{.path = path},
                                                                                {.path = path, .certificate = &b},
                                                                                {.path = path, .certificate = &c},
                                                                                {.path = path, .certificate = &d},
                                                                                {.path = path, .certificate = &e},
                                                                                {.path = path, .certificate = &f},
                                                                                {.path = path, .certificate = &g},
                                                                                {.path = path, .parameters = object},
                                                                                {.path = name, .certificate = &a}};

        (void)state;
        b.ttl_usec = 1;
        c.key_type = KEY_EC_P384;
        d.uri_sans = uris;
        e.other_sans = uris;
        f.exclude_cn_from_sans = true;
        g.remove_root = true;
        assert_true(spec_same(&spec, &spec));
        for (size_t i = 0; i < array_len(others); i++)
                assert_false(spec_same(&spec, &others[i]));
}

static void the_verb_stands_before_the_role(void **state)
{
        static const struct {
                const char *path;
                bool is_sign;
        } cases[] = {
                {"pki/sign/notes", true}, {"pki/issuer/x/sign/notes", true}, {"pki/issue/sign", false},
                {"sign/notes", false},    {"pki/cosign/notes", false},       {"sign", false},
                {"/sign/notes", true},
        };

        (void)state;
        for (size_t i = 0; i < array_len(cases); i++) {
                cleanup_free char *copy = mem_strdup(cases[i].path);

                assert_int_equal(spec_verb_is(&(struct spec){.path = copy}, "sign"), cases[i].is_sign);
        }
}

int main(void)
{
        const struct CMUnitTest tests[] = {
                cmocka_unit_test(the_identity_is_read_back_as_it_was),
                cmocka_unit_test(a_damaged_identity_is_like_no_other),
                cmocka_unit_test(any_other_parameter_is_another_spec),
                cmocka_unit_test(the_verb_stands_before_the_role),
        };

        return cmocka_run_group_tests(tests, NULL, NULL);
}
