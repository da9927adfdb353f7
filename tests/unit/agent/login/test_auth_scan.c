/* tests/unit/agent/login/test_auth_scan.c: a token is found in every form that Vault accepts, and ordinary data is not mistaken for one. */
#include "agent/login/auth_scan.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>

#include <cmocka.h>

#include "common/mem.h"
#include "common/secret.h"

/* Issued by a development server of HashiCorp Vault, which no longer exists. */
#define SIGNED_BODY "CAESII_IAmKcSDjdYFXDqZvJb7-qNiiCEU7Li_UdHjib7YvAGh4KHGh2cy44MzlPOVgyRFUybm9ISzl4NWFtQU9IV1E"
#define SHORT_BODY  "839O9X2DU2noHK9x5amAOHWQ"
#define ACCESSOR    "NSsyQcIaQPkaLGvs6gh0WoWK"

static bool finds(const char *token, const char *accessor, const char *text)
{
        cleanup_secret struct secret *value = secret_new_from(token, strlen(token));

        return auth_scan(value, accessor, text, strlen(text));
}

static void signed_token_is_found_in_its_long_and_short_form(void **state)
{
        assert_true(finds("hvs." SIGNED_BODY, ACCESSOR, "token=hvs." SIGNED_BODY "\n"));
        assert_true(finds("hvs." SIGNED_BODY, ACCESSOR, "{\"id\":\"hvs." SHORT_BODY "\"}"));
        assert_true(finds("s." SIGNED_BODY, ACCESSOR, "{\"id\":\"s." SHORT_BODY "\"}"));
        assert_true(finds("hvs." SIGNED_BODY, ACCESSOR, "[\"" ACCESSOR "\"]"));
        assert_false(finds("hvs." SIGNED_BODY, ACCESSOR, "{\"id\":\"hvs.AnotherTokenOfTheSameSize\"}"));
        (void)state;
}

static void prefix_and_namespace_do_not_matter(void **state)
{
        assert_true(finds("s." SHORT_BODY ".Ab3dE", "", "x" SHORT_BODY "x"));
        assert_true(finds("a custom token ID of any form", NULL, "<a custom token ID of any form>"));
        assert_false(finds("s." SHORT_BODY ".Ab3dE", "", "s.AnotherTokenOfTheSameSize.Ab3dE"));
        (void)state;
}

static void short_token_is_found_only_as_the_whole_content(void **state)
{
        assert_true(finds("root", "", " root\n"));
        assert_false(finds("root", "", "{\"username\":\"root\"}"));
        assert_false(finds("", "", ""));
        assert_false(auth_scan(NULL, NULL, NULL, 0));
        (void)state;
}

static void search_continues_past_a_nul_byte(void **state)
{
        static const char text[] = "\0" SHORT_BODY;
        cleanup_secret struct secret *token = secret_new_from("hvs." SIGNED_BODY, strlen("hvs." SIGNED_BODY));

        assert_true(auth_scan(token, NULL, text, sizeof(text) - 1));
        assert_false(auth_scan(token, NULL, text, sizeof(text) - 2));
        (void)state;
}

static void truncated_signed_token_matches_no_other_text(void **state)
{
        for (size_t len = 0; len < strlen("hvs." SIGNED_BODY); len++) {
                cleanup_free char *token = mem_strndup("hvs." SIGNED_BODY, len);

                assert_false(finds(token, "", "{\"data\":{\"password\":\"hvs.hunter2\"}}"));
        }
        (void)state;
}

int main(void)
{
        const struct CMUnitTest tests[] = {
                cmocka_unit_test(signed_token_is_found_in_its_long_and_short_form),
                cmocka_unit_test(prefix_and_namespace_do_not_matter),
                cmocka_unit_test(short_token_is_found_only_as_the_whole_content),
                cmocka_unit_test(search_continues_past_a_nul_byte),
                cmocka_unit_test(truncated_signed_token_matches_no_other_text),
        };

        return cmocka_run_group_tests(tests, NULL, NULL);
}
