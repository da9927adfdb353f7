/* tests/unit/common/http/test_old_libcurl.c: the HTTP client keeps its guarantees if libcurl refuses every option added after 7.76. */
#include <dlfcn.h>
#include <errno.h>
#include <netdb.h>
#include <semaphore.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>
#include <time.h>

#include <cmocka.h>

#include "common/clock.h"
#include "common/http/client/http_client_model.h"
#include "common/loop/loop.h"
#include "common/mem.h"
#include "common/secret.h"
#include "tests/unit/support/support_fake_vault.h"
#include "tests/unit/support/support_wait.h"

#define LAST_OLD_OPTION 308 /* CURLOPT_DOH_SSL_VERIFYSTATUS, the last one of 7.76 */
#define SLOW_HOST       "slow.invalid"

static uint64_t clock_jump_usec;
static sem_t lookup_may_end;
static _Atomic int lookups_begun, lookups_ended;

CURLcode __real_curl_easy_setopt(CURL *easy, CURLoption option, ...);
CURLcode __wrap_curl_easy_setopt(CURL *easy, CURLoption option, ...);
uint64_t __real_clock_boottime_usec(void);
uint64_t __wrap_clock_boottime_usec(void);

CURLcode __wrap_curl_easy_setopt(CURL *easy, CURLoption option, ...)
{
        CURLcode code;
        va_list args;

        if (option % CURLOPTTYPE_OBJECTPOINT > LAST_OLD_OPTION)
                return CURLE_UNKNOWN_OPTION;
        va_start(args, option);
        if (option < CURLOPTTYPE_OBJECTPOINT) {
                long value = va_arg(args, long);

                code = __real_curl_easy_setopt(easy, option, value);
        } else {
                code = __real_curl_easy_setopt(easy, option, va_arg(args, void *));
        }
        va_end(args);
        return code;
}

uint64_t __wrap_clock_boottime_usec(void)
{
        uint64_t jump_usec = clock_jump_usec;

        clock_jump_usec = 0; /* Only one reading jumps, because the loop's timers run on the real clock. */
        return __real_clock_boottime_usec() + jump_usec;
}

/* The lookup of SLOW_HOST hangs until the test releases it, and then gives the loopback address. */
int getaddrinfo(const char *name, const char *service, const struct addrinfo *req, struct addrinfo **pai)
{
        int (*real)(const char *, const char *, const struct addrinfo *, struct addrinfo **);

        *(void **)&real = dlsym(RTLD_NEXT, "getaddrinfo");
        if (name && strcmp(name, SLOW_HOST) == 0) {
                const struct timespec limit = {.tv_sec = time(NULL) + GIVE_UP_SEC};

                lookups_begun++;
                (void)sem_timedwait(&lookup_may_end, &limit);
                lookups_ended++;
                name = "127.0.0.1";
        }
        return real(name, service, req, pai);
}

static size_t count_requests(const char *pattern)
{
        json_t *list = fake_requests(pattern);
        size_t count = json_array_size(list);

        json_decref(list);
        return count;
}

static void get(struct http_client *c, const char *path)
{
        struct fake_answer a = fake_get(c, path);

        assert_int_equal(a.error, 0);
        secret_free(a.body);
}

static void request_that_issues_credentials_is_not_repeated(void **state)
{
        struct http_client *c = fake_client(&fake_vault, (struct http_client_config){0});
        struct fake_answer a;

        (void)state;
        get(c, "/v1/sys/health"); /* leaves an idle connection */
        fake_script("broken", "[{\"times\":20,\"raw\":\"\"}]");
        a = fake_call(c, &(struct http_client_request){.method = "GET", .path = "/v1/broken", .once = true});
        assert_int_equal(a.error, -ECONNRESET);
        assert_false(a.unsent);
        assert_int_equal(count_requests("broken"), 1);
        secret_free(a.body);
        http_client_free(c);
}

static void connection_is_replaced_after_its_lifetime(void **state)
{
        struct http_client *c = fake_client(&fake_vault, (struct http_client_config){0});

        (void)state;
        get(c, "/v1/aging");
        get(c, "/v1/aging");
        assert_int_equal(fake_connections("aging"), 1);
        clock_jump_usec = HTTP_CONN_LIFE_SEC * USEC_PER_SEC;
        get(c, "/v1/aging");
        get(c, "/v1/aging");
        assert_int_equal(fake_connections("aging"), 2);
        http_client_free(c);
}

static void hanging_lookup_does_not_block_and_its_request_is_never_sent(void **state)
{
        const char *port = strrchr(json_str(fake_vault.told, "address"), ':');
        cleanup_free char *address = mem_printf("https://" SLOW_HOST "%s", port);
        struct http_client *c = fake_client(
                &fake_vault, (struct http_client_config){.address = address, .skip_verify = true, .conns_max = 1});
        const struct http_client_request request = {
                .method = "POST", .path = "/v1/abandoned", .timeout_usec = 200 * USEC_PER_MSEC};

        (void)state;
        while (lookups_begun == 0) {
                struct fake_answer a = fake_call(c, &request);

                assert_int_equal(a.error, -ETIMEDOUT);
                assert_true(a.unsent);
                secret_free(a.body);
        }
        assert_int_equal(lookups_ended, 0);

        /* The only connection slot is free again once the abandoned call has ended. */
        sem_post(&lookup_may_end);
        sem_post(&lookup_may_end);
        get(c, "/v1/sys/health");
        assert_int_equal(count_requests("abandoned"), 0);
        http_client_free(c);
}

static void only_the_first_field_of_the_final_header_counts(void **state)
{
        struct http_client *c = fake_client(&fake_vault, (struct http_client_config){0});
        struct fake_answer a;

        (void)state;
        fake_script("fields", "[{\"raw\":\"HTTP/1.1 103 Early Hints\\r\\nRetry-After: 3\\r\\n\\r\\n"
                              "HTTP/1.1 307 Moved\\r\\nLocation-Hint: /other\\r\\nlocation: \\t/first \\r\\n"
                              "Date: Thu, 01 Jan 1970 00:00:05 GMT\\r\\nDate: Thu, 01 Jan 1970 00:00:09 GMT\\r\\n"
                              "Transfer-Encoding: chunked\\r\\n\\r\\n0\\r\\nRetry-After: 7\\r\\n\\r\\n\"}]");
        a = fake_get(c, "/v1/fields");
        assert_int_equal(a.status, 307);
        assert_string_equal(a.location, "/first");
        assert_int_equal(a.date_usec, 5 * USEC_PER_SEC);
        assert_int_equal(a.retry_after_usec, 0);
        secret_free(a.body);
        http_client_free(c);
}

int main(void)
{
        const struct CMUnitTest tests[] = {
                cmocka_unit_test_setup(request_that_issues_credentials_is_not_repeated, fake_before_each),
                cmocka_unit_test_setup(connection_is_replaced_after_its_lifetime, fake_before_each),
                cmocka_unit_test_setup(hanging_lookup_does_not_block_and_its_request_is_never_sent, fake_before_each),
                cmocka_unit_test_setup(only_the_first_field_of_the_final_header_counts, fake_before_each),
        };

        if (http_client_setup() != 0 || sem_init(&lookup_may_end, 0, 0) < 0)
                return 1;
        json_setup();
        return cmocka_run_group_tests(tests, fake_group_setup, fake_group_teardown);
}
