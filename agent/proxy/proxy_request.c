/* agent/proxy/proxy_request.c: decodes and checks the method, path, namespace and query of a request. */
#include "agent/proxy/proxy_request.h"

#include <stdbool.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include "agent/config/config_read.h"
#include "common/buf.h"
#include "common/encoding.h"
#include "common/mem.h"
#include "common/utf8.h"

#define PARAMETERS_MAX 64

static const char *read_method(const char *method, struct proxy_request *r)
{
        static const struct {
                const char *sent, *forwarded;
                enum proxy_operation operation;
        } methods[] = {
                {"GET", "GET", PROXY_READ},  {"LIST", "GET", PROXY_LIST},     {"POST", "POST", PROXY_WRITE},
                {"PUT", "PUT", PROXY_WRITE}, {"PATCH", "PATCH", PROXY_PATCH}, {"DELETE", "DELETE", PROXY_DELETE},
        };

        for (size_t i = 0; i < array_len(methods); i++) {
                if (strcmp(method, methods[i].sent) != 0)
                        continue;
                r->method = methods[i].forwarded;
                r->operation = methods[i].operation;
                return NULL;
        }
        return "the proxy accepts only GET, LIST, POST, PUT, PATCH and DELETE";
}

/* --- the query --- */

struct parameters {
        char *pairs[PARAMETERS_MAX]; /* "KEY=VALUE", encoded */
        size_t len;
        bool has_list;
};

static const char *read_list(struct parameters *all, const char *value, struct proxy_request *r)
{
        bool is_list = false;

        if (all->has_list)
                return "a key appears twice in the query";
        all->has_list = true;
        if (*value && !config_parse_bool(value, &is_list))
                return "\"list\" in the query must be true or false";
        if (is_list && r->operation != PROXY_READ && r->operation != PROXY_LIST)
                return "\"list\" in the query applies only to GET";
        if (is_list)
                r->operation = PROXY_LIST;
        return NULL;
}

static const char *add_parameter(struct parameters *all, const char *key, const char *value, struct proxy_request *r)
{
        /* With one of these, Vault or OpenBao performs another operation than the one that was granted. */
        static const char *const refused[] = {"help", "scan", "read_snapshot_id", "recover_snapshot_id"};
        cleanup_buf struct buf pair = BUF_INIT;

        if (strcmp(key, "list") == 0)
                return read_list(all, value, r);
        for (size_t i = 0; i < array_len(refused); i++)
                if (strcmp(key, refused[i]) == 0)
                        return "the proxy does not support help, scan or snapshots in the query";
        if (all->len == PARAMETERS_MAX)
                return "the query has more than 64 keys";
        buf_percent(&pair, key, NULL);
        buf_char(&pair, '=');
        for (size_t i = 0; i < all->len; i++)
                if (strncmp(all->pairs[i], pair.data, pair.len) == 0)
                        return "a key appears twice in the query";
        buf_percent(&pair, value, NULL);
        all->pairs[all->len++] = buf_take(&pair);
        return NULL;
}

static int compare_pairs(const void *a, const void *b)
{
        return strcmp(*(char *const *)a, *(char *const *)b);
}

static const char *read_query(const char *query, struct proxy_request *r)
{
        const char *end = query + strlen(query), *error = NULL;
        struct parameters all = {0};
        struct buf text = BUF_INIT;

        while (!error && query < end) {
                cleanup_free char *key = NULL, *value = NULL;
                size_t value_len = 0;
                int found = form_next(&query, end, &key, &value, &value_len);

                if (found < 0 || (found > 0 && strlen(value) != value_len))
                        error = "the query is not correctly percent-encoded";
                else if (found > 0)
                        error = add_parameter(&all, key, value, r);
        }
        qsort((void *)all.pairs, all.len, sizeof(*all.pairs), compare_pairs);
        for (size_t i = 0; i < all.len; i++) {
                buf_printf(&text, "%s%s", i > 0 ? "&" : "", all.pairs[i]);
                mem_free(all.pairs[i]);
        }
        r->query = buf_take(&text);
        return error;
}

/* --- the namespace and the path --- */

struct span {
        const char *text;
        size_t len;
};

/* "root" and "/" both name the root namespace, whose path is empty. */
static struct span trim_namespace(const char *name)
{
        struct span s = {name ? name + (*name == '/') : "", 0};

        s.len = strlen(s.text);
        s.len -= s.len > 0 && s.text[s.len - 1] == '/';
        if (s.len == strlen("root") && memcmp(s.text, "root", s.len) == 0)
                s.len = 0;
        return s;
}

/* Return: false unless the header names the agent's namespace or one below it. *ret_rest leads from the one to the other. */
static bool find_namespace(const char *header, const char *base, struct span *ret_rest)
{
        struct span named = trim_namespace(header), own = trim_namespace(base);
        size_t skip = own.len > 0 && named.len > own.len ? own.len + 1 : own.len;

        *ret_rest = (struct span){"", 0};
        if (!header || !*header)
                return true;
        if (named.len < own.len || memcmp(named.text, own.text, own.len) != 0 ||
            (skip > own.len && named.text[own.len] != '/'))
                return false;
        *ret_rest = (struct span){named.text + skip, named.len - skip};
        return true;
}

/* A header that begins with the agent's namespace stays absolute, because release 0.5.0 accepted no other. */
const char *proxy_namespace_base(const char *header, const char *own, bool may_be_relative)
{
        struct span unused;

        return may_be_relative && !find_namespace(header, own, &unused) ? NULL : own;
}

size_t proxy_path_clean(char *path, size_t len)
{
        size_t kept = 0;

        for (size_t i = 0; i < len; i++)
                if (path[i] != '/' || (kept > 0 && path[kept - 1] != '/'))
                        path[kept++] = path[i];
        kept -= kept > 0 && path[kept - 1] == '/';
        path[kept] = '\0';
        return kept;
}

/* Servers and load balancers disagree on what these mean, so a path that has one could be checked as one thing and served as another. */
static const char *path_fault(const char *path, size_t len)
{
        for (size_t i = 0; i < len; i++)
                if ((unsigned char)path[i] < 0x20 || path[i] == 0x7f || path[i] == '%' || path[i] == '\\')
                        return "the path or namespace contains a control character, a backslash or an encoded %";
        if (!utf8_is_valid(path, len))
                return "the path or namespace is not UTF-8";
        for (const char *at = path;; at++) {
                size_t segment_len = strcspn(at, "/");

                if (segment_len <= 2 && strspn(at, ".") == segment_len)
                        return "the path or namespace has an empty, . or .. segment";
                at += segment_len;
                if (!*at)
                        return NULL;
        }
}

/* A read of sys/mounts/PATH is answered like the mount lookup, which needs no policy. Return: the length of that prefix, or 0. */
static size_t mount_alias_len(const char *path, enum proxy_operation operation)
{
        static const char alias[] = "sys/mounts/";

        if (operation != PROXY_READ || strncmp(path, alias, strlen(alias)) != 0 ||
            strcmp(strrchr(path, '/'), "/tune") == 0)
                return 0;
        return strlen(alias);
}

static const char *read_path(const char *encoded, struct span namespace_, struct proxy_request *r)
{
        cleanup_free char *decoded = NULL;
        struct buf path = BUF_INIT;
        size_t len, skip;

        if (percent_decode(encoded, strlen(encoded), false, &decoded, &len) < 0)
                return "the path is not correctly percent-encoded";
        len = proxy_path_clean(decoded, len);
        if (namespace_.len > 0) {
                buf_add(&path, namespace_.text, namespace_.len);
                buf_char(&path, '/');
        }
        r->namespace_len = path.len;
        skip = mount_alias_len(decoded, r->operation);
        if (skip > 0)
                buf_str(&path, PROXY_MOUNTS_PATH);
        buf_add(&path, decoded + skip, len - skip);
        len = path.len;
        r->path = buf_take(&path);
        return path_fault(r->path, len);
}

int proxy_request_read(const struct proxy_spelling *sent, const char *base, struct proxy_request *ret,
                       const char **ret_error)
{
        struct span namespace_;

        *ret = (struct proxy_request){0};
        *ret_error = read_method(sent->method, ret);
        if (*ret_error)
                return 405;
        if (!find_namespace(sent->namespace_, base, &namespace_)) {
                *ret_error = "permission denied: X-Vault-Namespace must name the agent's namespace or one below it";
                return 403;
        }
        *ret_error = read_query(sent->query, ret);
        if (!*ret_error)
                *ret_error = read_path(sent->path, namespace_, ret);
        return *ret_error ? 400 : 0;
}

/* curl -d labels JSON as a form. Vault tells the two apart by the body's first character. */
const char *proxy_content_header(const char *type)
{
        static const char *const headers[] = {"Content-Type: application/merge-patch+json",
                                              "Content-Type: application/x-www-form-urlencoded"};

        for (size_t i = 0; type && i < array_len(headers); i++) {
                const char *known = headers[i] + strlen("Content-Type: ");

                if (strncasecmp(type, known, strlen(known)) == 0)
                        return headers[i];
        }
        return NULL;
}

void proxy_request_done(struct proxy_request *r)
{
        r->path = mem_free(r->path);
        r->query = mem_free(r->query);
}

char *proxy_request_target(const struct proxy_request *r)
{
        struct buf target = BUF_INIT;

        buf_str(&target, "/v1/");
        buf_percent(&target, r->path, "/");
        if (r->operation == PROXY_LIST)
                buf_str(&target, "?list=true");
        if (*r->query)
                buf_char(&target, r->operation == PROXY_LIST ? '&' : '?');
        buf_str(&target, r->query);
        return buf_take(&target);
}

const char *proxy_operation_text(enum proxy_operation operation)
{
        static const char *const texts[] = {[PROXY_READ] = "read",
                                            [PROXY_LIST] = "list",
                                            [PROXY_WRITE] = "write",
                                            [PROXY_PATCH] = "patch",
                                            [PROXY_DELETE] = "delete"};

        return texts[operation];
}
