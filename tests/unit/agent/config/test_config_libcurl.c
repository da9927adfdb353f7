/* tests/unit/agent/config/test_config_libcurl.c: a libcurl that does not use OpenSSL is one error, which blames no setting. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>

#include <cmocka.h>
#include <curl/curl.h>

#include "agent/config/config.h"

CURLcode __wrap_curl_easy_setopt(CURL *easy, CURLoption option, ...);

/* With GnuTLS, libcurl refuses this one option. */
CURLcode __wrap_curl_easy_setopt(CURL *easy, CURLoption option, ...)
{
        (void)easy;
        return option == CURLOPT_SSL_CTX_FUNCTION ? CURLE_NOT_BUILT_IN : CURLE_OK;
}

static void error_names_openssl_and_no_setting(void **state)
{
        const char *path = "tests/unit/agent/config/cases/base.hcl";
        struct config_findings findings;
        size_t errors = 0;

        assert_null(config_load(&path, 1, CONFIG_SYNTAX, &findings));
        for (size_t i = 0; i < findings.len; i++) {
                if (findings.items[i].is_warning)
                        continue;
                assert_non_null(strstr(findings.items[i].text, "build the agent with a libcurl that uses OpenSSL"));
                assert_null(strstr(findings.items[i].text, "vault."));
                errors++;
        }
        assert_int_equal(errors, 1);
        config_findings_done(&findings);
        (void)state;
}

int main(void)
{
        const struct CMUnitTest tests[] = {cmocka_unit_test(error_names_openssl_and_no_setting)};

        return cmocka_run_group_tests(tests, NULL, NULL);
}
