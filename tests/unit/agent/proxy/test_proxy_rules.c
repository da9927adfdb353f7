/* tests/unit/agent/proxy/test_proxy_rules.c: the pure parts of the API proxy, and the size of its cache. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <string.h>

#include <cmocka.h>

#include "agent/config/config.h"
#include "agent/config/config_pattern.h"
#include "agent/proxy/proxy_cache.h"
#include "agent/proxy/proxy_lease_call.h"
#include "agent/proxy/proxy_response.h"
#include "agent/proxy/proxy_rules.h"
#include "common/http/budget.h"
#include "common/http/client/http_client.h"
#include "common/loop/loop.h"
#include "common/mem.h"
#include "common/secret.h"

static void request_has_one_spelling(void **state)
{
        static const struct {
                struct proxy_spelling sent;
                const char *base, *target; /* target NULL: refused */
                int status;
        } cases[] = {
                {{"GET", "kv/%61%2fb c", "", NULL}, NULL, "/v1/kv/a/b%20c", 0},
                {{"GET", "kv/a%3Fb;c", "z=1&a=x+y;b", NULL}, NULL, "/v1/kv/a%3Fb%3Bc?a=x%20y%3Bb&z=1", 0},
                {{"LIST", "kv/a/", "limit=2", NULL}, NULL, "/v1/kv/a?list=true&limit=2", 0},
                {{"GET", "kv/", "list=T", NULL}, NULL, "/v1/kv?list=true", 0},
                {{"GET", "kv/a", "list=0", NULL}, NULL, "/v1/kv/a", 0},
                {{"GET", "kv/a", "", ""}, "admin", "/v1/kv/a", 0},
                {{"GET", "kv/a", "", "/admin/"}, "admin", "/v1/kv/a", 0},
                {{"GET", "kv/a", "", "admin/team/x"}, "admin/", "/v1/team/x/kv/a", 0},
                {{"GET", "kv/a", "", "root"}, NULL, "/v1/kv/a", 0},
                {{"GET", "kv/a", "", "team"}, "root", "/v1/team/kv/a", 0},
                {{"GET", "kv/a", "", "administrator"}, "admin", NULL, 403},
                {{"GET", "kv/a", "", "root"}, "admin", NULL, 403},
                {{"GET", "kv/a", "", "admin/.."}, "admin", NULL, 400},
                {{"GET", "kv/a", "", "a%2f"}, NULL, NULL, 400},
                {{"GET", "/kv//a%2f/", "", NULL}, NULL, "/v1/kv/a", 0},
                {{"GET", "kv//..//a", "", NULL}, NULL, NULL, 400},
                {{"GET", "//", "", NULL}, NULL, NULL, 400},
                {{"GET", "sys/mounts//kv/", "", "team"}, NULL, "/v1/team/sys/internal/ui/mounts/kv", 0},
                {{"GET", "sys/mounts/kv/tune", "", NULL}, NULL, "/v1/sys/mounts/kv/tune", 0},
                {{"DELETE", "sys/mounts/kv", "", NULL}, NULL, "/v1/sys/mounts/kv", 0},
                {{"LIST", "kv//", "", NULL}, NULL, "/v1/kv?list=true", 0},
                {{"GET", "", "", NULL}, NULL, NULL, 400},
                {{"GET", "kv/%00", "", NULL}, NULL, NULL, 400},
                {{"GET", "kv/%ff", "", NULL}, NULL, NULL, 400},
                {{"GET", "kv/%2", "", NULL}, NULL, NULL, 400},
                {{"GET", "kv/a", "a=%00", NULL}, NULL, NULL, 400},
                {{"GET", "kv/a", "a=1&%61=2", NULL}, NULL, NULL, 400},
                {{"PUT", "kv/a", "recover_snapshot_id=1", NULL}, NULL, NULL, 400},
                {{"get", "kv/a", "", NULL}, NULL, NULL, 405},
        };

        for (size_t i = 0; i < array_len(cases); i++) {
                struct proxy_request request;
                const char *error;
                int status = proxy_request_read(&cases[i].sent, cases[i].base, &request, &error);
                cleanup_free char *target = status == 0 ? proxy_request_target(&request) : NULL;

                if (status != cases[i].status || (target && strcmp(target, cases[i].target) != 0))
                        fail_msg("case %zu: %d %s", i, status, target ? target : error);
                proxy_request_done(&request);
        }
        (void)state;
}

static void patterns_match_as_in_a_vault_policy(void **state)
{
        static const struct {
                const char *pattern, *path;
                bool matches;
        } cases[] = {
                {"kv/a", "kv/a", true},        {"kv/a", "kv/ab", false},   {"kv/a", "kv/a/b", false},
                {"kv/ab", "kv/a", false},      {"kv/a*", "kv/a", true},    {"kv/a*", "kv/ab/c", true},
                {"kv/a/*", "kv/a", false},     {"kv/a/*", "kv/ab", false}, {"kv/+/c", "kv/b/c", true},
                {"kv/+/c", "kv/a/b/c", false}, {"kv/+", "kv/", true},      {"kv/+", "kv/a/b", false},
                {"kv/+/*", "kv/a/b/c", true},  {"kv/a+", "kv/ab", false},  {"kv/+b", "kv/ab", false},
                {"kv/a+", "kv/a+", true},
        };

        for (size_t i = 0; i < array_len(cases); i++)
                if (pattern_matches(cases[i].pattern, cases[i].path) != cases[i].matches)
                        fail_msg("%s, %s", cases[i].pattern, cases[i].path);
        (void)state;
}

static void each_operation_needs_its_capability(void **state)
{
        static const unsigned allowing[] = {[PROXY_READ] = CAN_READ,
                                            [PROXY_LIST] = CAN_LIST,
                                            [PROXY_WRITE] = CAN_CREATE | CAN_UPDATE,
                                            [PROXY_PATCH] = CAN_PATCH,
                                            [PROXY_DELETE] = CAN_DELETE};
        char pattern[] = "team/+/data/*";
        struct config_proxy_path rule = {.pattern = pattern};
        const struct config_proxy block = {.paths = &rule, .paths_len = 1};

        for (rule.capabilities = 1; rule.capabilities <= CAN_DELETE; rule.capabilities *= 2) {
                for (size_t op = 0; op < array_len(allowing); op++) {
                        bool is_allowed = allowing[op] & rule.capabilities;

                        assert_int_equal(proxy_rule_for(&block, (enum proxy_operation)op, "team/kv/data/a") != NULL,
                                         is_allowed);
                        assert_int_equal(proxy_rule_for(&block, (enum proxy_operation)op, "team/kv/data") != NULL,
                                         is_allowed && op == PROXY_LIST);
                }
        }
        assert_true(proxy_has_rule_in(&block, "team/kv/"));
        assert_true(proxy_has_rule_in(&block, "team/kv/data/deep/"));
        assert_false(proxy_has_rule_in(&block, "team/kv/other/"));
        assert_false(proxy_has_rule_in(&block, "tea/"));
        (void)state;
}

static void only_secrets_engines_can_be_reached(void **state)
{
        static const char *const closed[] = {"system",   "token",       "identity",     "cubbyhole", "ns_system",
                                             "ns_token", "ns_identity", "ns_cubbyhole", ""};

        for (size_t i = 0; i < array_len(closed); i++)
                assert_false(proxy_mount_is_engine(closed[i], "x_0123"));
        assert_false(proxy_mount_is_engine("aws", "auth_aws_0123"));
        assert_false(proxy_mount_is_engine("aws", NULL));
        assert_true(proxy_mount_is_engine("aws", "aws_0123"));
        assert_false(proxy_mount_is_engine("agent_registry", "agent-registry_0123"));
        assert_false(proxy_mount_is_engine("ns_agent_registry", "agent-registry_0123"));
        assert_true(proxy_path_needs_lookup("team/agent-registry/register"));
        assert_false(proxy_path_is_closed("agent-registry/a")); /* Before Vault 2.0, an engine can have that name. */
        assert_true(proxy_path_needs_lookup("team/auth/token/create"));
        assert_false(proxy_path_needs_lookup("kv/author/system"));
        (void)state;
}

static void response_is_judged_by_its_shape(void **state)
{
        static const struct {
                long status;
                const char *body, *token, *lease_id;
                enum proxy_verdict verdict;
        } cases[] = {
                {200, "{\"data\":{\"auth\":{}},\"auth\":null,\"lease_id\":\"a\\/b\"}", NULL, "a/b", PROXY_PASS},
                {200, "-----BEGIN CERTIFICATE-----", NULL, NULL, PROXY_PASS},
                {204, "", NULL, NULL, PROXY_PASS},
                {404, "{\"errors\":[]}", NULL, NULL, PROXY_PASS},
                {404, "{\"request_id\":\"r\",\"lease_id\":\"\",\"data\":{}}", NULL, NULL, PROXY_PASS},
                {200, "{\"\\u0061uth\":{\"client_token\":\"t\"},\"auth\":null}", "t", NULL, PROXY_TOKEN},
                {400, "{\"errors\":[],\"wrap_info\":{\"token\":\"w\"}}", "w", NULL, PROXY_TOKEN},
                {200, "{\"auth\":{\"mfa_requirement\":{}}}", NULL, NULL, PROXY_TOKEN},
                {200, "{\"lease_id\":\"l\",\"auth\":{\"client_token\":\"t\",\"acc", "t", "l", PROXY_UNUSABLE},
                {307, "{\"errors\":[]}", NULL, NULL, PROXY_UNUSABLE},
                {403, "{\"errors\":[{\"code\":1}]}", NULL, NULL, PROXY_UNUSABLE},
                {503, "", NULL, NULL, PROXY_UNUSABLE},
        };

        for (size_t i = 0; i < array_len(cases); i++) {
                cleanup_secret struct secret *body = secret_new_from(cases[i].body, strlen(cases[i].body));
                struct proxy_response r;

                proxy_response_read(&(struct http_client_reply){.status = cases[i].status, .body = body}, &r);
                if (r.verdict != cases[i].verdict)
                        fail_msg("case %zu: verdict %d", i, r.verdict);
                assert_string_equal(r.token ? secret_bytes(r.token) : "-", cases[i].token ? cases[i].token : "-");
                assert_string_equal(r.lease_id ? r.lease_id : "-", cases[i].lease_id ? cases[i].lease_id : "-");
                proxy_response_done(&r);
        }
        (void)state;
}

static void full_cache_evicts_the_least_recently_used_entry(void **state)
{
        static const char *const targets[] = {"a", "b", "c", "d", "e"};
        const size_t share = 7 << 20, len = share / 4 - 1024;
        cleanup_free char *bytes = mem_new(len);
        cleanup_secret struct secret *body = secret_new_from(bytes, len);
        struct loop *loop = loop_new();
        struct budget *budget = budget_new(loop, 16 << 20);
        struct proxy_cache *cache = proxy_cache_new(loop, budget);

        for (size_t i = 0; i < array_len(targets); i++) {
                proxy_cache_put(cache, targets[i], "subject", body, USEC_NEVER);
                assert_non_null(proxy_cache_get(cache, "a", USEC_NEVER));
        }
        for (size_t i = 0; i < array_len(targets); i++)
                assert_int_equal(proxy_cache_get(cache, targets[i], USEC_NEVER) != NULL, i != 1);
        assert_in_range(proxy_cache_bytes(cache), 4 * len, share);
        proxy_cache_drop_subject(cache, "subject");
        assert_int_equal(proxy_cache_bytes(cache), 0);
        proxy_cache_free(cache);
        budget_free(budget);
        loop_free(loop);
        (void)state;
}

static void lease_call_keeps_only_its_id_and_increment(void **state)
{
        static const struct {
                const char *rest, *sent, *forwarded;
        } cases[] = {
                {"/b", "{\"lease_id\":\"a\",\"increment\":5,\"x\":1}", "{\"lease_id\":\"a\",\"increment\":5}"},
                {"/a", "{\"x\":\"&lease_id=b&increment=5&\"}", "{\"lease_id\":\"a\"}"},
                {"/a", "", "{\"lease_id\":\"a\"}"},
                {"/a", "increment=1h", "{\"lease_id\":\"a\",\"increment\":\"1h\"}"},
                {"/b", "x=1&lease_id=%61&increment=%22", "{\"lease_id\":\"a\",\"increment\":\"\\\"\"}"},
                {"", "lease_id=a%00b", NULL},
                {"", "lease_id=%", NULL},
                {"/", "lease_id=", NULL},
        };

        (void)state;
        for (size_t i = 0; i < array_len(cases); i++) {
                cleanup_secret struct secret *sent = secret_new_from(cases[i].sent, strlen(cases[i].sent));
                cleanup_free char *id = proxy_lease_call_id(secret_bytes(sent), secret_len(sent), cases[i].rest);
                cleanup_secret struct secret *body = id ? proxy_lease_call_body(sent, id) : NULL;

                assert_string_equal(body ? secret_bytes(body) : "", cases[i].forwarded ? cases[i].forwarded : "");
        }
}

#define T(test) cmocka_unit_test(test)

int main(void)
{
        const struct CMUnitTest tests[] = {
                T(request_has_one_spelling),
                T(patterns_match_as_in_a_vault_policy),
                T(each_operation_needs_its_capability),
                T(only_secrets_engines_can_be_reached),
                T(response_is_judged_by_its_shape),
                T(lease_call_keeps_only_its_id_and_increment),
                T(full_cache_evicts_the_least_recently_used_entry),
        };

        return cmocka_run_group_tests(tests, NULL, NULL);
}
