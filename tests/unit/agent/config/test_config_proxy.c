/* tests/unit/agent/config/test_config_proxy.c: the proxy variables mean what they mean to a Go program. */
#include <setjmp.h>
#include <stdarg.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdlib.h>

#include <cmocka.h>

#include "agent/config/config_environment.h"
#include "common/mem.h"

static int set_up(void **state)
{
        (void)state;
        return clearenv() || setenv("HTTPS_PROXY", "proxy:1", 1);
}

static void scheme_and_case_select_the_variable(void **state)
{
        (void)state;
        setenv("https_proxy", "proxy:2", 1);
        assert_string_equal(config_environment_proxy("https://vault"), "proxy:1");
        assert_null(config_environment_proxy("http://vault"));
        assert_null(config_environment_proxy("unix:///run/vault.sock"));
        setenv("HTTPS_PROXY", "", 1);
        setenv("http_proxy", "proxy:3", 1);
        assert_string_equal(config_environment_proxy("https://vault"), "proxy:2");
        assert_string_equal(config_environment_proxy("http://vault"), "proxy:3");
}

static void no_proxy_and_loopback_are_exempt(void **state)
{
        static const struct {
                const char *no_proxy, *url;
                bool is_direct;
        } cases[] = {
                {"", "https://localhost:8200", true},
                {"", "https://127.3.0.1", true},
                {"", "https://[::1]:8200", true},
                {"*", "https://vault", true},
                {"a, Example.COM", "https://vault.example.com:8200/prefix", true},
                {"example.com", "https://example.com", true},
                {"example.com", "https://badexample.com", false},
                {".example.com", "https://example.com", false},
                {"*.example.com", "https://vault.example.com", true},
                {"vault:8200", "https://vault:8200", true},
                {"vault:8200", "https://vault", false},
                {"vault:443", "https://vault", true},
                {"192.0.2.0/25", "https://192.0.2.127", true},
                {"192.0.2.0/25", "https://192.0.2.128", false},
                {"192.0.2.0/33,/,:,[", "https://192.0.2.0", false},
                {"0.0.0.0/0", "https://vault", false},
                {"2001:db8::/32", "https://[2001:db8::1]:8200", true},
                {"2001:db8:0::1", "https://[2001:db8::1]", true},
        };

        (void)state;
        for (size_t i = 0; i < array_len(cases); i++) {
                setenv("NO_PROXY", cases[i].no_proxy, 1);
                if ((config_environment_proxy(cases[i].url) == NULL) != cases[i].is_direct)
                        fail_msg("NO_PROXY=%s, %s", cases[i].no_proxy, cases[i].url);
        }
}

int main(void)
{
        const struct CMUnitTest tests[] = {
                cmocka_unit_test_setup(scheme_and_case_select_the_variable, set_up),
                cmocka_unit_test_setup(no_proxy_and_loopback_are_exempt, set_up),
        };

        return cmocka_run_group_tests_name("config_proxy", tests, NULL, NULL);
}
