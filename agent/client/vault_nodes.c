/* agent/client/vault_nodes.c: which node of Vault is asked, and what it must have seen. */
#include "agent/client/vault_nodes.h"

#include <inttypes.h>
#include <string.h>

#include "agent/config/config.h"
#include "agent/config/config_environment.h"
#include "common/base64.h"
#include "common/mem.h"
#include "common/secret.h"

#define FAILED_WRITES_MAX 3 /* of a node that was paused, and goes on as if it still led the others */
#define HEADERS_MAX       8
#define INDEX_MAX         1024
#define CLUSTER_ID        "0123456789abcdefABCDEF-"
#define BASE64            "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789+/-_="

struct vault_node {
        struct http_client *http;
        char *address;
};

struct vault_nodes {
        struct vault_node *items;
        unsigned len, used;
        unsigned failed;        /* nodes that failed since one answered */
        unsigned failed_writes; /* at the one in use, in a row */
        char *index;            /* header: what was written last; NULL: nothing yet */
        char *last_index;       /* header: further on than any standby can be; NULL: the cluster's name is not known */
        char *cluster_id;       /* The last one that was seen, or NULL. */
        bool no_forwarding;     /* This cluster rejects X-Vault-Inconsistent. */
};

static struct http_client *client_new(struct loop *loop, const struct config_vault *config, const char *address,
                                      unsigned conns_max, char **ret_error)
{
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
                .conns_max = conns_max,
        };

        config_environment_trust(&http);
        return http_client_new(loop, &http, ret_error);
}

struct vault_nodes *vault_nodes_new(struct loop *loop, const struct config_vault *config, unsigned conns_max,
                                    char **ret_error)
{
        cleanup_free char *addresses = mem_strdup(config->address);
        struct vault_nodes *n = mem_new(sizeof(*n));
        unsigned most = 1;
        char *rest = addresses, *address;

        for (const char *p = addresses; *p; p++)
                most += *p == ',';
        n->items = mem_array(most, sizeof(*n->items));
        while ((address = strsep(&rest, ",")) != NULL) {
                struct http_client *http = client_new(loop, config, address, conns_max, ret_error);

                if (!http)
                        return vault_nodes_free(n);
                n->items[n->len++] = (struct vault_node){.http = http, .address = mem_strdup(address)};
        }
        return n;
}

struct vault_nodes *vault_nodes_free(struct vault_nodes *n)
{
        for (unsigned i = 0; n && i < n->len; i++) {
                http_client_free(n->items[i].http);
                mem_free(n->items[i].address);
        }
        if (n) {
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

bool vault_nodes_next(struct vault_nodes *n)
{
        n->used = (n->used + 1) % n->len;
        n->failed_writes = 0;
        if (n->failed < n->len)
                n->failed++;
        return n->failed < n->len;
}

void vault_nodes_answered(struct vault_nodes *n)
{
        n->failed = 0;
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
        n->last_index = mem_printf("X-Vault-Index: %s", encoded);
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
        const char *index = route->by_leader ? n->last_index : route->names_last_write ? n->index : NULL;
        const char *headers[HEADERS_MAX] = {"X-Vault-Request: true", route->namespace_header};
        struct http_client_request whole = *request;
        size_t len = route->namespace_header ? 2 : 1;

        if (index)
                headers[len++] = index;
        if (index && !n->no_forwarding)
                headers[len++] = "X-Vault-Inconsistent: forward-active-node";
        for (const char *const *h = request->headers; h && *h && len < HEADERS_MAX - 1; h++)
                headers[len++] = *h;
        whole.headers = headers;
        whole.keep_header = "X-Vault-Index";
        return http_client_send(n->items[n->used].http, &whole, fn, arg);
}

static bool is_write(enum vault_op op, const struct vault_reply *reply)
{
        switch (op) {
        case VAULT_LOGIN:
        case VAULT_UNWRAP:
        case VAULT_TOKEN_RENEW:
        case VAULT_TOKEN_REVOKE:
        case VAULT_WRITE:
        case VAULT_WRITE_BARE:
        case VAULT_PUT:
        case VAULT_ISSUE:
        case VAULT_LEASE_RENEW:
        case VAULT_LEASE_REVOKE: return true;
        case VAULT_READ: return reply->outcome != VAULT_OK || *reply->lease_id;
        default: return false;
        }
}

/* It goes into each request from now on: whatever stands there must not spoil them. */
static bool is_index(const char *text)
{
        size_t len = strlen(text);

        return len > 0 && len <= INDEX_MAX && strspn(text, BASE64) == len;
}

void vault_nodes_keep_index(struct vault_nodes *n, const struct http_client_reply *http)
{
        if (!is_index(http->kept_header))
                return;
        mem_free(n->index);
        n->index = mem_printf("X-Vault-Index: %s", http->kept_header);
}

bool vault_nodes_learn(struct vault_nodes *n, unsigned from, enum vault_op op, const struct http_client_reply *http,
                       const struct vault_reply *reply)
{
        if (!is_write(op, reply))
                return false;
        if (reply->outcome == VAULT_OK)
                vault_nodes_keep_index(n, http);
        if (from != n->used)
                return false;
        if (reply->outcome == VAULT_OK)
                n->failed_writes = 0;
        else if (reply->node_word == VAULT_NODE_FAILS)
                n->failed_writes++;
        return n->len > 1 && (reply->node_word == VAULT_NODE_NO_LEADER || n->failed_writes >= FAILED_WRITES_MAX);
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
