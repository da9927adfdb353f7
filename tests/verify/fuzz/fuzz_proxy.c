/*
 * tests/verify/fuzz/fuzz_proxy.c: whatever a client sends, Vault is asked for exactly the path that the rules were matched against. The
 * lines of an input are the method, path, query, namespace header, the agent's namespace and a rule. The rest is Vault's response.
 */
#include <fnmatch.h>
#include <string.h>

#include "agent/config/config_pattern.h"
#include "agent/proxy/proxy_response.h"
#include "agent/proxy/proxy_rules.h"
#include "common/buf.h"
#include "common/encoding.h"
#include "common/http/client/http_client.h"
#include "common/mem.h"
#include "common/secret.h"
#include "tests/verify/fuzz/fuzz.h"

enum { METHOD, PATH, QUERY, HEADER, BASE, RULE, LINES };

#define UNRESERVED "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-._~"

/* However often a server on the way decodes or cleans the target, it gets the same path. */
static void check_target(const struct proxy_request *request, const char *target)
{
        size_t path_len = strcspn(target, "?"), len;
        cleanup_free char *decoded = NULL, *framed = mem_printf("/%s/", request->path);
        cleanup_free char *query = mem_printf("&%s", request->query);

        must(strspn(target, UNRESERVED "/%") == path_len);
        must(percent_decode(target + 4, path_len - 4, false, &decoded, &len) == 0);
        must(len == strlen(request->path) && strcmp(decoded, request->path) == 0);
        must(!strpbrk(framed, "%\\\r\n\t") && !strstr(framed, "//") && !strstr(framed, "/./") &&
             !strstr(framed, "/../"));
        must(query[strspn(query, UNRESERVED "%&=")] == '\0');
        must(!strstr(query, "&list=") && !strstr(query, "&scan=") && !strstr(query, "&help="));
        must(proxy_path_needs_lookup(request->path) == (strstr(framed, "/sys/") || strstr(framed, "/auth/") ||
                                                        strstr(framed, "/identity/") || strstr(framed, "/cubbyhole/") ||
                                                        strstr(framed, "/agent-registry/")));
}

static void check_same_again(const struct proxy_request *request, const char *target)
{
        cleanup_free char *path = mem_strndup(target + 4, strcspn(target + 4, "?")), *target_again = NULL;
        const char *query = strchr(target, '?'), *error;
        struct proxy_request again;

        must(proxy_request_read(&(struct proxy_spelling){request->method, path, query ? query + 1 : "", NULL}, NULL,
                                &again, &error) == 0);
        target_again = proxy_request_target(&again);
        must(again.operation == request->operation && strcmp(target_again, target) == 0);
        proxy_request_done(&again);
}

/* Extra slashes change neither the verdict nor the target. */
static void check_extra_slashes(const char *const *lines, const char *base, const char *target)
{
        cleanup_buf struct buf path = BUF_INIT;
        cleanup_free char *other = NULL;
        struct proxy_request request;
        const char *error;

        buf_char(&path, '/');
        for (const char *at = lines[PATH]; *at; at++)
                buf_printf(&path, "%c%s", *at, *at == '/' ? "%2F/" : "");
        buf_char(&path, '/');
        if (proxy_request_read(&(struct proxy_spelling){lines[METHOD], path.data, lines[QUERY], lines[HEADER]}, base,
                               &request, &error) == 0)
                other = proxy_request_target(&request);
        must(target ? other && strcmp(other, target) == 0 : !other);
        proxy_request_done(&request);
}

static char *as_directory(const char *name)
{
        const char *bare = name + (*name == '/');
        char *directory = mem_printf("%s%s", bare, *bare && bare[strlen(bare) - 1] != '/' ? "/" : "");

        if (strcmp(directory, "root/") == 0 || strcmp(directory, "/") == 0)
                *directory = '\0';
        return directory;
}

/* The agent's namespace and the start of the path make up the namespace that the client named. */
static void check_namespace(const struct proxy_request *request, const char *header, const char *base)
{
        cleanup_free char *own = as_directory(base), *named = as_directory(header);
        cleanup_free char *joined = mem_printf("%s%.*s", own, (int)request->namespace_len, request->path);

        must(*header ? strcmp(joined, named) == 0 || strstr(named, "//") : request->namespace_len == 0);
}

/* fnmatch(3) is the reference for rules with one kind of wildcard. */
static void check_rule(const char *rule, const char *path)
{
        size_t len = strlen(rule), plain = strspn(rule, "abc/");
        bool matches = pattern_matches(rule, path);
        cleanup_free char *glob = mem_strdup(rule);

        if (plain == len || (plain == len - 1 && rule[plain] == '*')) {
                must(matches == (fnmatch(rule, path, 0) == 0));
        } else if (rule[strspn(rule, "abc/+")] == '\0') {
                for (size_t i = 0; i < len; i++)
                        if (rule[i] == '+' && (i == 0 || rule[i - 1] == '/') && (i + 1 == len || rule[i + 1] == '/'))
                                glob[i] = '*';
                must(matches == (fnmatch(glob, path, FNM_PATHNAME) == 0));
        }
}

static bool is_set(const json_t *object, const char *key)
{
        return json_object_get(object, key) && !json_is_null(json_object_get(object, key));
}

static void check_response(const char *bytes, size_t len)
{
        cleanup_secret struct secret *body = secret_new_from(bytes, len);
        cleanup_json json_t *tree = json_read(bytes, len, NULL, 0);
        struct proxy_response response;

        for (long status = 200; status <= 400; status += 200) {
                proxy_response_read(&(struct http_client_reply){.status = status, .body = body}, &response);
                must(response.verdict != PROXY_PASS ||
                     (!response.token && !is_set(tree, "auth") && !is_set(tree, "wrap_info")));
                proxy_response_done(&response);
        }
}

static void check_request(const char *const *lines, bool may_be_relative)
{
        const char *base = proxy_namespace_base(lines[HEADER], lines[BASE], may_be_relative), *error;
        cleanup_free char *target = NULL;
        struct proxy_request request;
        int status =
                proxy_request_read(&(struct proxy_spelling){lines[METHOD], lines[PATH], lines[QUERY], lines[HEADER]},
                                   base, &request, &error);

        must(may_be_relative ? status != 403 : base == lines[BASE]);
        if (status == 0) {
                target = proxy_request_target(&request);
                check_target(&request, target);
                /* Without its header, a namespace named sys could read as sys/mounts/PATH. It is never forwarded. */
                if (request.namespace_len == 0 || !proxy_path_is_closed(request.path))
                        check_same_again(&request, target);
                check_namespace(&request, lines[HEADER], base ? base : "");
                check_rule(lines[RULE], request.path);
                must(!proxy_path_may_be_public(request.path) || !proxy_path_needs_lookup(request.path));
        }
        check_extra_slashes(lines, base, target);
        proxy_request_done(&request);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
        cleanup_free char *text = mem_strndup(size ? (const char *)data : "", size);
        const char *lines[LINES];
        char *rest = text;

        for (size_t i = 0; i < LINES; i++)
                lines[i] = rest ? strsep(&rest, "\n") : "";
        if (rest)
                check_response(rest, size - (size_t)(rest - text));
        check_request(lines, false);
        check_request(lines, true);
        return 0;
}
