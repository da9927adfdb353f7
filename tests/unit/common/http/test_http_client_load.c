/* tests/unit/common/http/test_http_client_load.c: the HTTP client's handshake limit, back pressure, handle reuse and memory. */
#include <dlfcn.h>
#include <errno.h>
#include <malloc.h>
#include <netinet/in.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#include <cmocka.h>
#include <openssl/x509_vfy.h>

#include "common/clock.h"
#include "common/http/client/http_client.h"
#include "common/http/client/http_client_options.h"
#include "common/loop/loop.h"
#include "common/mem.h"
#include "common/secret.h"
#include "tests/unit/support/support_fake_vault.h"
#include "tests/unit/support/support_wait.h"

#define run_until(cond)                                                                                                \
        for (uint64_t end = give_up_time(); !(cond); fake_run_loop_for(USEC_PER_MSEC))                                 \
        assert_false(has_given_up(end))

static size_t count_requests(const char *pattern)
{
        cleanup_json json_t *list = fake_requests(pattern);

        return json_array_size(list);
}

static void send_many(struct http_client *c, unsigned count, bool is_bulk, struct fake_answer *a)
{
        const struct http_client_request request = {.method = "GET", .path = "/v1/many", .is_bulk = is_bulk};

        a->left += count;
        for (unsigned i = 0; i < count; i++)
                http_client_send(c, &request, fake_on_answer, a);
}

/* It accepts connections and never responds, so each handshake hangs. */
struct mute_server {
        int fd, conns[128];
        size_t len;
        struct http_client *client;
};

static void mute_start(struct mute_server *s)
{
        struct sockaddr_in at = {.sin_family = AF_INET, .sin_addr.s_addr = htonl(INADDR_LOOPBACK)};
        cleanup_free char *address = NULL;
        socklen_t len = sizeof(at);

        *s = (struct mute_server){.fd = socket(AF_INET, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0)};
        assert_int_equal(bind(s->fd, (struct sockaddr *)&at, len), 0);
        assert_int_equal(listen(s->fd, array_len(s->conns)), 0);
        assert_int_equal(getsockname(s->fd, (struct sockaddr *)&at, &len), 0);
        address = mem_printf("https://127.0.0.1:%u", ntohs(at.sin_port));
        s->client = fake_client(&fake_vault, (struct http_client_config){.address = address, .conns_max = 128});
}

static size_t mute_count(struct mute_server *s)
{
        for (int fd; s->len < array_len(s->conns) && (fd = accept4(s->fd, NULL, NULL, SOCK_CLOEXEC)) >= 0;)
                s->conns[s->len++] = fd;
        return s->len;
}

static void mute_stop(struct mute_server *s)
{
        http_client_free(s->client);
        while (s->len > 0)
                close(s->conns[--s->len]);
        close(s->fd);
}

/* The assertions come last, because a failed one would leave calls that write to this stack frame. */
static void bulk_calls_connect_a_few_at_a_time_even_if_handshakes_hang(void **state)
{
        uint64_t start_usec = clock_boottime_usec(), took_usec;
        struct fake_answer a = {0};
        struct mute_server s;

        (void)state;
        mute_start(&s);
        send_many(s.client, 100, true, &a);
        run_until(mute_count(&s) > (size_t)3 * HTTP_CLIENT_HANDSHAKES);
        took_usec = clock_boottime_usec() - start_usec;
        mute_stop(&s);
        assert_true(took_usec >= 3 * HTTP_CLIENT_HANDSHAKE_USEC);
        assert_int_equal(a.left, 100);
}

static void short_queue_waits_briefly_for_the_only_connection(void **state)
{
        struct fake_answer a = {0};
        struct mute_server s;
        uint64_t start_usec, took_usec;

        (void)state;
        mute_start(&s);
        send_many(s.client, 1, false, &a);
        run_until(mute_count(&s) == 1);
        start_usec = clock_boottime_usec();
        send_many(s.client, 1, false, &a);
        run_until(mute_count(&s) == 2);
        took_usec = clock_boottime_usec() - start_usec;
        mute_stop(&s);
        assert_true(took_usec >= 10 * USEC_PER_MSEC);
        assert_int_equal(a.left, 2);
}

static void keep_times(const struct http_client_reply *reply, void *arg)
{
        struct http_client_reply *times = arg;

        *times = (struct http_client_reply){.took_usec = reply->took_usec, .transfer_usec = reply->transfer_usec};
}

/* The second call waits 10 ms for the only connection. */
static void transfer_time_leaves_out_the_wait_in_the_pool(void **state)
{
        struct http_client *c = fake_client(&fake_vault, (struct http_client_config){0});
        struct http_client_reply times = {0};
        struct fake_answer a = {0};

        (void)state;
        fake_script("many", "[{\"delay\":60,\"status\":200,\"body\":{}}]");
        fake_script("timed", "[{\"delay\":0.05,\"status\":200,\"body\":{}}]");
        send_many(c, 1, false, &a);
        run_until(count_requests("many") == 1);
        http_client_send(c, &(struct http_client_request){.method = "GET", .path = "/v1/timed"}, keep_times, &times);
        run_until(times.took_usec > 0);
        http_client_free(c);
        assert_true(times.transfer_usec >= 45 * USEC_PER_MSEC);
        assert_true(times.took_usec >= times.transfer_usec + 9 * USEC_PER_MSEC);
}

/* The bulk calls never end, so a call behind them would get no connection. */
static void ordinary_call_overtakes_bulk_calls(void **state)
{
        struct http_client *c = fake_client(&fake_vault, (struct http_client_config){.conns_max = 8});
        struct fake_answer bulk = {0}, a;

        (void)state;
        fake_script("many", "[{\"half_open\":true,\"forever\":true}]");
        send_many(c, 256, true, &bulk);
        a = fake_get(c, "/v1/sys/health");
        assert_int_equal(a.status, 200);
        secret_free(a.body);
        http_client_free(c);
}

/* system_ca_dirs leaves the system's bundle in place, so libcurl loads it for each connection. */
static void send_and_forget(struct http_client *c, struct http_client_request request)
{
        struct fake_answer a = fake_call(c, &request);

        assert_int_equal(a.status, 200);
        secret_free(a.body);
}

/* libcurl measures the idle time itself, in whole seconds, so this test needs real time. */
static void ordinary_write_leaves_idle_bulk_connections_open(void **state)
{
        const struct http_client_request bulk = {.method = "GET", .path = "/v1/pool/bulk", .is_bulk = true};
        struct http_client *c = fake_client(&fake_vault, (struct http_client_config){0});

        (void)state;
        fake_script("pool/bulk", "[{\"body\":\"ok\",\"forever\":true}]");
        fake_script("pool/own", "[{\"body\":\"ok\",\"forever\":true}]");
        send_and_forget(c, bulk);
        fake_run_loop_for(2100 * USEC_PER_MSEC);
        send_and_forget(c, (struct http_client_request){.method = "POST", .path = "/v1/pool/own", .once = true});
        send_and_forget(c, bulk);
        assert_int_equal(fake_connections("pool/bulk"), 1);
        http_client_free(c);
}

static void connection_does_not_keep_the_system_cas(void **state)
{
        const char *ca = json_str(fake_vault.told, "ca_cert");
        cleanup_free char *dir = mem_strndup(ca, (size_t)(strrchr(ca, '/') - ca)), *error = NULL;
        const struct http_client_config config = {
                .address = json_str(fake_vault.told, "address"), .system_ca_dirs = dir, .conns_max = 16};
        struct http_client *c = http_client_new(fake_loop, &config, &error);
        struct fake_answer a = {0};
        size_t before;

        (void)state;
        fake_script("many", "[{\"half_open\":true,\"forever\":true}]");
        send_many(c, 1, true, &a);
        run_until(count_requests("many") == 1);
        before = mallinfo2().uordblks;
        send_many(c, 1, true, &a);
        run_until(count_requests("many") == 2);
        assert_in_range(mallinfo2().uordblks, 0, before + 250000);
        http_client_free(c);
}

static unsigned bundles_parsed;
static const char *ca_in_directory; /* The system's CA directory appears to contain this file. */

static int load_file(X509_STORE *store, const char *file)
{
        int (*real)(X509_STORE *, const char *);

        *(void **)&real = dlsym(RTLD_NEXT, "X509_STORE_load_file");
        return real(store, file);
}

/* NOLINTNEXTLINE(readability-inconsistent-declaration-parameter-name): OpenSSL's releases use different names. */
int X509_STORE_load_file(X509_STORE *ctx, const char *file)
{
        bundles_parsed++;
        return load_file(ctx, file);
}

/* NOLINTNEXTLINE(readability-inconsistent-declaration-parameter-name): OpenSSL's releases use different names. */
int X509_STORE_load_path(X509_STORE *ctx, const char *path)
{
        (void)path;
        return ca_in_directory ? load_file(ctx, ca_in_directory) : 1;
}

static bool has_ca_cache_and_directory(void)
{
        CURL *easy = curl_easy_init();
        char *dir = NULL;
        bool has_both = curl_easy_setopt(easy, CURLOPT_CA_CACHE_TIMEOUT, 1L) == CURLE_OK &&
                        curl_easy_getinfo(easy, CURLINFO_CAPATH, &dir) == CURLE_OK && dir;

        curl_easy_cleanup(easy);
        return has_both;
}

static void system_bundle_is_parsed_once_and_the_directory_still_counts(void **state)
{
        const struct http_client_config config = {.address = json_str(fake_vault.told, "address")};

        (void)state;
        if (!has_ca_cache_and_directory())
                skip();
        fake_script("closing", "[{\"headers\":{\"Connection\":\"close\"},\"forever\":true}]");
        for (int is_trusted = 1; is_trusted >= 0; is_trusted--) {
                cleanup_free char *error = NULL;
                struct http_client *c = http_client_new(fake_loop, &config, &error);

                ca_in_directory = is_trusted ? json_str(fake_vault.told, "ca_cert") : NULL;
                bundles_parsed = 0;
                for (int i = 0; i < 2; i++) {
                        struct fake_answer a = fake_get(c, "/v1/closing");

                        assert_int_equal(a.error, is_trusted ? 0 : -EPROTO);
                        secret_free(a.body);
                }
                assert_int_equal(bundles_parsed, 1);
                http_client_free(c);
        }
        assert_int_equal(fake_connections("closing"), 2);
}

struct allowance {
        size_t len, refused_len;
};

static bool is_allowed(size_t len, void *arg)
{
        struct allowance *allowance = arg;

        if (len > allowance->len)
                allowance->refused_len = len;
        return len <= allowance->len;
}

static void paused_response_continues_when_resumed(void **state)
{
        static const struct {
                const char *replies;
                size_t len; /* 0: it is too long. */
        } cases[] = {
                {"[{\"huge\":20000}]", 20000},   {"[{\"huge\":20000,\"chunked\":true}]", 20000},
                {"[{\"huge\":300000}]", 300000}, {"[{\"huge\":300000,\"chunked\":true}]", 300000},
                {"[{\"huge\":300001}]", 0},      {"[{\"huge\":300001,\"chunked\":true}]", 0},
        };
        struct http_client *c = fake_client(&fake_vault, (struct http_client_config){0});

        (void)state;
        for (size_t i = 0; i < array_len(cases); i++) {
                struct allowance allowance = {0};
                const struct http_client_request request = {.method = "GET",
                                                            .path = "/v1/paused",
                                                            .response_max = 300000,
                                                            .may_receive = is_allowed,
                                                            .may_receive_arg = &allowance};
                struct fake_answer a = {.left = 1};
                struct http_call *call;

                fake_script("paused", cases[i].replies);
                call = http_client_send(c, &request, fake_on_answer, &a);
                run_until(allowance.refused_len > 0);
                secret_free(fake_get(c, "/v1/sys/health").body);
                assert_int_equal(a.left, 1);
                while (a.left > 0) {
                        allowance = (struct allowance){.len = allowance.refused_len};
                        http_call_resume(call);
                        run_until(allowance.refused_len > 0 || a.left == 0);
                }
                assert_int_equal(a.error, cases[i].len ? 0 : -EMSGSIZE);
                if (cases[i].len)
                        assert_int_equal(secret_len(a.body), cases[i].len);
                assert_in_range(allowance.len, secret_len(a.body), request.response_max);
                secret_free(a.body);
        }
        http_client_free(c);
}

static void reused_handle_inherits_nothing(void **state)
{
        struct http_client *c = fake_client(&fake_vault, (struct http_client_config){0});
        cleanup_secret struct secret *text = secret_new_from("{}", 2);
        const struct http_client_request requests[] = {
                {.method = "PUT", .path = "/v1/next", .body = text, .borrows_body = true, .once = true},
                {.method = "HEAD", .path = "/v1/next", .secret_header = "X-Vault-Token", .secret_value = text},
                {.method = "GET", .path = "/v1/next"},
                {.method = "POST", .path = "/v1/next", .body = text},
                {.method = "DELETE", .path = "/v1/next"},
        };
        cleanup_json json_t *list = NULL;
        struct fake_answer a;

        (void)state;
        fake_script("next", "[{\"body\":\"ok\",\"forever\":true}]");
        for (size_t i = 0; i < array_len(requests); i++) {
                a = fake_call(c, &requests[i]);
                assert_string_equal(secret_bytes(a.body), i == 1 ? "" : "ok");
                secret_free(a.body);
        }
        a = fake_call(c, &(struct http_client_request){.method = "GET", .path = "/v1/next", .secret_header = "Empty"});
        assert_true(a.unsent);
        secret_free(a.body);
        list = fake_requests("next");
        for (size_t i = 0; i < array_len(requests); i++) {
                const json_t *seen = json_array_get(list, i), *headers = json_object_get(seen, "headers");

                assert_string_equal(json_str(seen, "method"), requests[i].method);
                assert_int_equal(!json_str(headers, "content-length"), !requests[i].body);
                assert_int_equal(!json_str(headers, "x-vault-token"), !requests[i].secret_value);
        }
        http_client_free(c);
}

int main(void)
{
        const struct CMUnitTest tests[] = {
                cmocka_unit_test_setup(bulk_calls_connect_a_few_at_a_time_even_if_handshakes_hang, fake_before_each),
                cmocka_unit_test_setup(short_queue_waits_briefly_for_the_only_connection, fake_before_each),
                cmocka_unit_test_setup(transfer_time_leaves_out_the_wait_in_the_pool, fake_before_each),
                cmocka_unit_test_setup(connection_does_not_keep_the_system_cas, fake_before_each),
                cmocka_unit_test_setup(system_bundle_is_parsed_once_and_the_directory_still_counts, fake_before_each),
                cmocka_unit_test_setup(ordinary_call_overtakes_bulk_calls, fake_before_each),
                cmocka_unit_test_setup(ordinary_write_leaves_idle_bulk_connections_open, fake_before_each),
                cmocka_unit_test_setup(paused_response_continues_when_resumed, fake_before_each),
                cmocka_unit_test_setup(reused_handle_inherits_nothing, fake_before_each),
        };

        if (http_client_setup() != 0)
                return 1;
        json_setup();
        return cmocka_run_group_tests(tests, fake_group_setup, fake_group_teardown);
}
