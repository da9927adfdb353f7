/* tests/unit/common/http/test_http_proxy.c: proxy URLs are split as Go splits them, and no password is left in the endpoint. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>

#include <cmocka.h>

#include "common/http/client/http_proxy.h"
#include "common/mem.h"
#include "common/secret.h"

static void url_is_split_and_completed(void **state)
{
        static const struct {
                const char *url, *endpoint, *credentials, *as_go;
        } cases[] = {
                {"proxy:3128", "proxy:3128", NULL, "http://proxy:3128"},
                {" HTTP://proxy/\n", "proxy", NULL, "http://proxy:80"},
                {"http://proxy:", "proxy", NULL, "http://proxy:80"},
                {"http://[::1]", "[::1]", NULL, "http://[::1]:80"},
                {"https://proxy", "proxy", NULL, "https://proxy"},
                {"socks5://[::1]:1080", "[::1]:1080", NULL, "socks5h://[::1]:1080"},
                {"socks5h://localhost/run/socks", "localhost/run/socks", NULL, "socks5h://localhost/run/socks"},
                {"http://ann@corp:p%40ss@proxy:1\r\n", "proxy:1", "ann@corp:p%40ss", "http://ann@corp:p%40ss@proxy:1"},
                {"ann:a://b#c@proxy:1", "proxy:1", "ann:a://b#c", "http://ann:a://b#c@proxy:1"},
        };

        (void)state;
        for (size_t i = 0; i < array_len(cases); i++) {
                cleanup_free char *as_go = NULL;
                struct http_proxy proxy;

                assert_null(http_proxy_parse(cases[i].url, &proxy));
                assert_string_equal(proxy.endpoint, cases[i].endpoint);
                assert_string_equal(proxy.credentials ? secret_bytes(proxy.credentials) : "none",
                                    cases[i].credentials ? cases[i].credentials : "none");
                as_go = http_proxy_url_as_go(&proxy);
                assert_string_equal(as_go, cases[i].as_go);
                http_proxy_done(&proxy);
        }
}

static void malformed_url_is_refused(void **state)
{
        static const char *const urls[] = {"",
                                           " ",
                                           "http://",
                                           "ftp://ann:pass@proxy",
                                           "http://ann:pass",
                                           "http://ann:pass@",
                                           "http://proxy:65536",
                                           "http://[::1",
                                           "http://a b",
                                           "http://:1"};

        (void)state;
        for (size_t i = 0; i < array_len(urls); i++) {
                struct http_proxy proxy;

                assert_non_null(http_proxy_parse(urls[i], &proxy));
                http_proxy_done(&proxy);
        }
}

int main(void)
{
        const struct CMUnitTest tests[] = {
                cmocka_unit_test(url_is_split_and_completed),
                cmocka_unit_test(malformed_url_is_refused),
        };

        return cmocka_run_group_tests(tests, NULL, NULL);
}
