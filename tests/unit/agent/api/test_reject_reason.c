/* tests/unit/agent/api/test_reject_reason.c: the logged reason of a reject keeps its words, and no encoding of the secret. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>

#include <cmocka.h>

#include "agent/api/reject_reason.h"
#include "common/mem.h"
#include "common/secret.h"

#define WITHHELD "(withheld: it may contain the secret)"
#define DATA                                                                                                           \
        "{\"username\":\"v-app-1\",\"password\":\"p@ss/w0rd+1\",\"pin\":4711,\"more\":{\"phrase\":\"correct horse\"}}"

static void only_plain_words_are_kept(void **state)
{
        static const char *const cases[][2] = {
                {"denied", "denied"},
                {"ERROR 1045: Access denied for user 'v-app-1'@'db'", "* 1045: Access denied for user *v-app-1*"},
                {"wrong password\n(timeout)", "wrong password (timeout)"},
                {"tried p@ss/w0rd+1", WITHHELD},
                {"tried postgres://v-app-1:p%40ss%2Fw0rd%2B1@db/app", "tried *v-app-1*"},
                {"tried p%2540ss%252Fw0rd%252B1", "tried *"},
                {"tried \"p@ss\\/w0rd+1\"", "tried *"},
                {"tried p&#64;ss/w0rd+1", "tried *"},
                {"Basic di1hcHAtMTpwQHNzL3cwcmQrMQ==", "Basic *"},
                {"tried 704073732f773072642b31", "tried *"},
                {"tried [112 64 115 115]", "tried [112 * * *"},
                {"tried correct horse and 4711", "tried * * and *"},
                {"tried An0ther-Password", "tried *"},
                {"", ""},
        };
        cleanup_secret struct secret *data = secret_new_from(DATA, strlen(DATA));

        (void)state;
        for (size_t i = 0; i < array_len(cases); i++) {
                cleanup_free char *shown = reject_reason_redact(cases[i][0], data);

                assert_string_equal(shown, cases[i][1]);
        }
}

static void reason_is_withheld_if_the_version_is_gone(void **state)
{
        cleanup_free char *shown = reject_reason_redact("tried hunter", NULL);

        (void)state;
        assert_string_equal(shown, WITHHELD);
}

int main(void)
{
        const struct CMUnitTest tests[] = {
                cmocka_unit_test(only_plain_words_are_kept),
                cmocka_unit_test(reason_is_withheld_if_the_version_is_gone),
        };

        return cmocka_run_group_tests(tests, NULL, NULL);
}
