/* agent/client/vault_nodes.c: which node of Vault is asked, and what it must have seen. */
#include "agent/client/vault_nodes.h"

#include <inttypes.h>
#include <string.h>

#include "agent/config/config.h"
#include "agent/config/config_environment.h"
#include "common/base64.h"
#include "common/clock.h"
#include "common/log.h"
#include "common/mem.h"
#include "common/secret.h"

#define FAILED_WRITES_MAX 3 /* of a node that was paused, and goes on as if it still led the others */
#define PROXY_PAUSE_USEC  (30 * USEC_PER_SEC)
#define INDEX_HEADER      "X-Vault-Index: "
#define HEADERS_MAX       8
#define INDEX_MAX         1024
#define CLUSTER_ID        "0123456789abcdefABCDEF-"
#define BASE64            "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789+/-_="

struct vault_node {
        struct http_client *http;
        char *address;
};

struct active_node { /* The target of a standby's redirect. */
        struct active_node *next;
        struct http_client *http;
        char *address;
};

struct vault_nodes {
        struct loop *loop;
        struct config_vault config; /* Only the connection settings, without the address. */
        unsigned conns_max;
        struct active_node *actives;
        struct vault_node *items;
        unsigned len, used;
        unsigned failed; /* nodes that failed since one answered */
        /* Consecutive failed writes at the node in use. */
        unsigned own_failures, proxied_failures;
        /* A client's request may fail on every node, so after causing a failover, such failures do not count until this time. */
        uint64_t proxy_counts_usec;
        uint64_t index_serial;
        char *index;        /* header: what was written last; NULL: nothing yet */
        char *last_index;   /* header: further on than any standby can be; NULL: the cluster's name is not known */
        char *cluster_id;   /* The last one that was seen, or NULL. */
        bool no_forwarding; /* This cluster rejects X-Vault-Inconsistent. */
};

static struct http_client *client_new(const struct vault_nodes *n, const char *address, char **ret_error)
{
        const struct config_vault *config = &n->config;
        cleanup_secret struct secret *headers = config_environment_headers();
        struct http_client_config http = {
                .headers = headers,
                .address = address,
                .ca_cert = config->ca_cert,
                .ca_path = config->ca_path,
                .client_cert = config->client_cert,
                .client_key = config->client_key,
                .server_name = config->tls_server_name,
                .proxy = config->proxy,
                .skip_verify = config->skip_verify,
                .timeout_usec = config->timeout_usec,
                .conns_max = n->conns_max,
        };

        config_environment_trust(&http);
        return http_client_new(n->loop, &http, ret_error);
}

struct vault_nodes *vault_nodes_new(struct loop *loop, const struct config_vault *config, unsigned conns_max,
                                    char **ret_error)
{
        cleanup_free char *addresses = mem_strdup(config->address);
        struct vault_nodes *n = mem_new(sizeof(*n));
        unsigned most = 1;
        char *rest = addresses, *address;

        n->loop = loop;
        n->conns_max = conns_max;
        n->config = (struct config_vault){.ca_cert = mem_strdup(config->ca_cert),
                                          .ca_path = mem_strdup(config->ca_path),
                                          .client_cert = mem_strdup(config->client_cert),
                                          .client_key = mem_strdup(config->client_key),
                                          .tls_server_name = mem_strdup(config->tls_server_name),
                                          .proxy = mem_strdup(config->proxy),
                                          .skip_verify = config->skip_verify,
                                          .follows_standby = config->follows_standby,
                                          .timeout_usec = config->timeout_usec};
        for (const char *p = addresses; *p; p++)
                most += *p == ',';
        n->items = mem_array(most, sizeof(*n->items));
        while ((address = strsep(&rest, ",")) != NULL) {
                struct http_client *http = client_new(n, address, ret_error);

                if (!http)
                        return vault_nodes_free(n);
                n->items[n->len++] = (struct vault_node){.http = http, .address = mem_strdup(address)};
        }
        return n;
}

/* Return: the next one. */
static struct active_node *active_free(struct active_node *a)
{
        struct active_node *next = a->next;

        http_client_free(a->http);
        mem_free(a->address);
        mem_free(a);
        return next;
}

struct vault_nodes *vault_nodes_free(struct vault_nodes *n)
{
        for (unsigned i = 0; n && i < n->len; i++) {
                http_client_free(n->items[i].http);
                mem_free(n->items[i].address);
        }
        if (n) {
                while (n->actives)
                        n->actives = active_free(n->actives);
                mem_free(n->config.ca_cert);
                mem_free(n->config.ca_path);
                mem_free(n->config.client_cert);
                mem_free(n->config.client_key);
                mem_free(n->config.tls_server_name);
                mem_free(n->config.proxy);
                mem_free(n->items);
                mem_free(n->index);
                mem_free(n->last_index);
                mem_free(n->cluster_id);
        }
        return mem_free(n);
}

unsigned vault_nodes_len(const struct vault_nodes *n)
{
        return n->len;
}

unsigned vault_nodes_used(const struct vault_nodes *n)
{
        return n->used;
}

const char *vault_nodes_address(const struct vault_nodes *n)
{
        return n->items[n->used].address;
}

void vault_nodes_use(struct vault_nodes *n, unsigned node)
{
        n->used = node;
        n->own_failures = n->proxied_failures = 0;
}

bool vault_nodes_next(struct vault_nodes *n)
{
        http_client_reconnect(n->items[n->used].http); /* Its name may lead to another node by the next attempt. */
        for (const struct active_node *a = n->actives; a; a = a->next)
                http_client_reconnect(a->http);
        vault_nodes_use(n, (n->used + 1) % n->len);
        if (n->failed < n->len)
                n->failed++;
        return n->failed < n->len;
}

void vault_nodes_answered(struct vault_nodes *n)
{
        n->failed = 0;
}

struct http_call *vault_nodes_ask(struct vault_nodes *n, struct http_client *active, enum vault_op op,
                                  uint64_t timeout_usec, http_reply_fn fn, void *arg)
{
        struct http_client_request request;
        struct vault_request simple;
        struct http_call *call;

        vault_request_simple(&simple, op);
        request = (struct http_client_request){
                .method = simple.method, .path = simple.path, .timeout_usec = timeout_usec, .excludes_lookup = true};
        call = vault_nodes_send(n, &request, &(struct vault_route){.active = active}, fn, arg);
        vault_request_done(&simple);
        return call;
}

void vault_nodes_set_cluster(struct vault_nodes *n, const char *id)
{
        cleanup_free char *state = NULL, *encoded = NULL;

        n->last_index = mem_free(n->last_index);
        if (!id || *id == '\0' || strspn(id, CLUSTER_ID) != strlen(id))
                return;
        if (n->cluster_id && strcmp(n->cluster_id, id) != 0)
                n->no_forwarding = false;
        mem_free(n->cluster_id);
        n->cluster_id = mem_strdup(id);
        state = mem_printf("{\"cluster\":\"%.100s\",\"value\":\"%" PRIu64 "\"}", id, UINT64_MAX);
        encoded = mem_new(BASE64_LEN(strlen(state)) + 1);
        base64_write(state, strlen(state), encoded);
        n->last_index = mem_printf(INDEX_HEADER "%s", encoded);
}

bool vault_nodes_has_cluster(const struct vault_nodes *n)
{
        return n->last_index != NULL && !n->no_forwarding;
}

bool vault_nodes_may_forward(const struct vault_nodes *n)
{
        return !n->no_forwarding;
}

void vault_nodes_stop_forwarding(struct vault_nodes *n)
{
        n->no_forwarding = true;
}

struct http_call *vault_nodes_send(struct vault_nodes *n, const struct http_client_request *request,
                                   struct vault_route *route, http_reply_fn fn, void *arg)
{
        bool names_last_write = request->secret_value && route->consistency != CONSISTENCY_NONE;
        const char *index = route->by_leader ? n->last_index : names_last_write ? n->index : NULL;
        const char *headers[HEADERS_MAX] = {"X-Vault-Request: true", route->namespace_header};
        struct http_client_request whole = *request;
        size_t len = route->namespace_header ? 2 : 1;

        route->node = n->used;
        route->index_serial = n->index_serial;
        route->sent_forward = index && route->consistency == CONSISTENCY_FORWARD && !n->no_forwarding;
        if (index)
                headers[len++] = index;
        if (route->sent_forward)
                headers[len++] = "X-Vault-Inconsistent: forward-active-node";
        for (const char *const *h = request->headers; h && *h && len < HEADERS_MAX - 1; h++)
                headers[len++] = *h;
        whole.headers = headers;
        whole.keep_header = "X-Vault-Index";
        return http_client_send(route->active ? route->active : n->items[n->used].http, &whole, fn, arg);
}

/* It goes into each request from now on: whatever stands there must not spoil them. */
static bool is_index(const char *text)
{
        size_t len = strlen(text);

        return len > 0 && len <= INDEX_MAX && strspn(text, BASE64) == len;
}

/* Vault's index is v1:CLUSTER:LOCAL:REPLICATED:HMAC, and OpenBao's is {"cluster":ID,"value":NUMBER}. Both sort like versions. */
static bool is_older(const char *index, const char *other)
{
        char a[INDEX_MAX + 1], b[INDEX_MAX + 1];

        return base64_read_string(index, a) && base64_read_string(other, b) && (*a == 'v' || *a == '{') &&
               strverscmp(a, b) < 0;
}

/* Responses overtake each other. But a write that followed the current index replaces it even with a lower one, as after a restore. */
static void keep_index(struct vault_nodes *n, const struct vault_route *route, const char *index)
{
        const char *current = n->index ? n->index + strlen(INDEX_HEADER) : "";
        bool followed = route->index_serial == n->index_serial && route->consistency != CONSISTENCY_NONE;

        if (strcmp(index, current) == 0 || !is_index(index) || (!followed && is_older(index, current)))
                return;
        mem_free(n->index);
        n->index = mem_printf(INDEX_HEADER "%s", index);
        n->index_serial++;
}

void vault_nodes_wrote(struct vault_nodes *n, const struct vault_route *route, bool is_proxied, const char *index)
{
        keep_index(n, route, index);
        if (route->node != n->used)
                return;
        n->proxied_failures = 0;
        if (!is_proxied) /* A client's write may store nothing, like transit/encrypt, and must not hide failing renewals. */
                n->own_failures = 0;
}

bool vault_nodes_write_failed(struct vault_nodes *n, bool is_proxied)
{
        if (is_proxied && clock_boottime_usec() < n->proxy_counts_usec)
                return false;
        *(is_proxied ? &n->proxied_failures : &n->own_failures) += 1;
        if (n->own_failures + n->proxied_failures < FAILED_WRITES_MAX)
                return false;
        if (is_proxied)
                n->proxy_counts_usec = clock_boottime_usec() + PROXY_PAUSE_USEC;
        return true;
}

const char *vault_nodes_path_of(const struct vault_nodes *n, const char *location)
{
        const char *address = vault_nodes_address(n), *base = address;

        if (*location == '/') /* the same host: what stands behind it in the address is left */
                base = strchrnul(strstr(address, "://") + 3, '/');
        if (strncmp(location, base, strlen(base)) == 0)
                location += strlen(base);
        return strncmp(location, "/v1/", strlen("/v1/")) == 0 ? location : NULL;
}

static bool has_scheme(const char *address, const char *scheme)
{
        return strncmp(address, scheme, strlen(scheme)) == 0;
}

char *vault_nodes_redirect_of(const struct vault_nodes *n, const struct http_client_reply *http)
{
        const char *from = vault_nodes_address(n), *to = http->location, *path;

        if (http->status != 307 || !n->config.follows_standby || secret_len(http->body) > 0 ||
            vault_nodes_path_of(n, to))
                return NULL;
        if (has_scheme(from, "unix://") ||
            !(has_scheme(to, "https://") || (has_scheme(to, "http://") && has_scheme(from, "http://"))))
                return NULL;
        path = strstr(to + strcspn(to, ":") + strlen("://"), "/v1/");
        return path ? mem_strndup(to, (size_t)(path - to)) : NULL;
}

struct http_client *vault_nodes_active(struct vault_nodes *n, const char *address)
{
        struct active_node **p = &n->actives;
        cleanup_free char *error = NULL;
        struct http_client *http;

        while (*p && strcmp((*p)->address, address) != 0) {
                if (http_client_is_idle((*p)->http))
                        *p = active_free(*p);
                else
                        p = &(*p)->next;
        }
        if (*p)
                return (*p)->http;
        http = client_new(n, address, &error);
        if (!http) {
                log_warn("cannot follow the redirect of Vault at %s: %s", vault_nodes_address(n), error);
                return NULL;
        }
        log_info("Vault at %s is a standby; following its redirects to %s", vault_nodes_address(n), address);
        *p = mem_new(sizeof(**p));
        **p = (struct active_node){.http = http, .address = mem_strdup(address)};
        return http;
}
