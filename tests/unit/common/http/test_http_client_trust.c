/* tests/unit/common/http/test_http_client_trust.c: configured CAs replace the system's, even if libcurl always loads its own bundle. */
#include <errno.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>
#include <curl/curl.h>
#include <openssl/ssl.h>

#include "common/mem.h"
#include "common/secret.h"
#include "tests/unit/support/support_fake_vault.h"

static curl_ssl_ctx_callback on_tls;

/* The CA of fake_vault plays the system's bundle, which libcurl 8.21 and 8.22 load even if CURLOPT_CAINFO is NULL. */
static CURLcode load_system_bundle(CURL *easy, void *ctx, void *arg)
{
        assert_int_equal(SSL_CTX_load_verify_file(ctx, json_str(fake_vault.told, "ca_cert")), 1);
        return on_tls(easy, ctx, arg);
}

CURLcode __real_curl_easy_setopt(CURL *easy, CURLoption option, ...);
CURLcode __wrap_curl_easy_setopt(CURL *easy, CURLoption option, ...);

CURLcode __wrap_curl_easy_setopt(CURL *easy, CURLoption option, ...)
{
        CURLcode code;
        va_list args;

        va_start(args, option);
        if (option == CURLOPT_SSL_CTX_FUNCTION) {
                on_tls = va_arg(args, curl_ssl_ctx_callback);
                code = __real_curl_easy_setopt(easy, option, load_system_bundle);
        } else if (option < CURLOPTTYPE_OBJECTPOINT) {
                long value = va_arg(args, long);

                code = __real_curl_easy_setopt(easy, option, value);
        } else {
                code = __real_curl_easy_setopt(easy, option, va_arg(args, void *));
        }
        va_end(args);
        return code;
}

static int error_of(const struct fake *server, struct http_client_config config)
{
        cleanup_free char *error = NULL;
        struct http_client *c;
        struct fake_answer a;

        config.address = json_str(server->told, "address");
        c = http_client_new(fake_loop, &config, &error);
        assert_non_null(c);
        a = fake_get(c, "/v1/sys/health");
        secret_free(a.body);
        http_client_free(c);
        return a.error;
}

static void configured_ca_is_the_only_one(void **state)
{
        struct fake own = fake_start(NULL);
        const char *file = json_str(own.told, "ca_cert");
        cleanup_secret struct secret *text = NULL;

        (void)state;
        assert_int_equal(secret_read_file(file, 65536, &text), 0);
        const struct http_client_config configs[] = {
                {.ca_cert = file},
                {.ca_path = file},
                {.ca_pem = secret_bytes(text)},
                {.system_ca_file = file, .system_ca_dirs = "/nonexistent"},
                {.system_ca_file = file},
        };
        /* For the last one, an older libcurl keeps its store, because it cannot report its CA directory. */
        size_t len =
                array_len(configs) - (curl_version_info(CURLVERSION_NOW)->version_num < CURL_VERSION_BITS(7, 84, 0));

        for (size_t i = 0; i < len; i++) {
                assert_int_equal(error_of(&own, configs[i]), 0);
                assert_int_equal(error_of(&fake_vault, configs[i]), -EPROTO);
        }
        fake_stop(&own);
}

static void ssl_cert_dir_keeps_the_system_bundle(void **state)
{
        (void)state;
        assert_int_equal(error_of(&fake_vault, (struct http_client_config){.system_ca_dirs = "/nonexistent"}), 0);
}

int main(void)
{
        const struct CMUnitTest tests[] = {
                cmocka_unit_test(configured_ca_is_the_only_one),
                cmocka_unit_test(ssl_cert_dir_keeps_the_system_bundle),
        };

        if (http_client_setup() != 0)
                return 1;
        json_setup();
        return cmocka_run_group_tests(tests, fake_group_setup, fake_group_teardown);
}
