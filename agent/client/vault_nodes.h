/*
 * agent/client/vault_nodes.h: the nodes of one Vault, by their addresses: one is in use, the next one when that fails. Only this
 * directory uses it. Tokens and leases are the cluster's, so that any node may be asked about them.
 */
#ifndef AGENT_VAULT_NODES_H
#define AGENT_VAULT_NODES_H

#include "agent/config/config.h"
#include "common/http/client/http_client.h"
#include "agent/vault/vault_api.h"

#define PROBE_LONG_USEC     (5 * USEC_PER_SEC) /* while nobody else can be asked */
#define PROBE_SHORT_USEC    (3 * USEC_PER_SEC) /* what waits goes on within 5 s */

struct vault_nodes;

/* new; NULL: ret_error (new) says what is wrong. config->address: one, or several with commas between them */
struct vault_nodes *vault_nodes_new(struct loop *loop, const struct config_vault *config, unsigned conns_max,
                                    char **ret_error);
struct vault_nodes *vault_nodes_free(struct vault_nodes *n);

unsigned vault_nodes_len(const struct vault_nodes *n);
unsigned vault_nodes_used(const struct vault_nodes *n);       /* the number of the one in use */
const char *vault_nodes_address(const struct vault_nodes *n); /* of the one in use; borrowed */
bool vault_nodes_next(struct vault_nodes *n);     /* uses the next one; true: it has not failed in this outage yet */
void vault_nodes_use(struct vault_nodes *n, unsigned node);
void vault_nodes_answered(struct vault_nodes *n); /* the one in use is good: the outage is over */

struct vault_route {
        const char *namespace_header; /* or NULL */
        enum consistency consistency;
        struct http_client *active;   /* From vault_nodes_active(). NULL means the node in use. */
        bool by_leader;               /* A standby must forward the request. This requires vault_nodes_has_cluster(). */

        /* vault_nodes_send() sets the rest. */
        unsigned node;
        uint64_t index_serial; /* Identifies the X-Vault-Index that was current. */
        bool sent_forward;
};

/* Every request to Vault is sent here. */
struct http_call *vault_nodes_send(struct vault_nodes *n, const struct http_client_request *request, struct vault_route *route,
                                   http_reply_fn fn, void *arg);
/* Asks about the node in use, or about active, without a token and past the queue. */
struct http_call *vault_nodes_ask(struct vault_nodes *n, struct http_client *active, enum vault_op op, uint64_t timeout_usec,
                                  http_reply_fn fn, void *arg);
void vault_nodes_set_cluster(struct vault_nodes *n, const char *id); /* as its health tells it; NULL: unknown */
bool vault_nodes_has_cluster(const struct vault_nodes *n); /* It is known, and a request can be sent by_leader. */
/*
 * HashiCorp Vault rejects X-Vault-Inconsistent with 400 unless forwarding by header is enabled. After
 * vault_nodes_stop_forwarding() the header is left out, until the cluster ID changes.
 */
bool vault_nodes_may_forward(const struct vault_nodes *n);
void vault_nodes_stop_forwarding(struct vault_nodes *n);

/* Records a successful write, which later requests must see even on a standby. */
void vault_nodes_wrote(struct vault_nodes *n, const struct vault_route *route, bool is_proxied, const char *index);
/* Records a write that the node in use could not store. Return: true if it is time to leave that node. */
bool vault_nodes_write_failed(struct vault_nodes *n, bool is_proxied);

/* The path of a redirect that stays at the node in use; NULL: it leads elsewhere. Borrowed from location. */
const char *vault_nodes_path_of(const struct vault_nodes *n, const char *location);
/* Return: new: the address that a standby's response redirects to; NULL if it is no such redirect, or must not be followed. */
char *vault_nodes_redirect_of(const struct vault_nodes *n, const struct http_client_reply *http);
/* Return: a client for that address, with the configured TLS settings, which must be used at once; NULL if the address is invalid. */
struct http_client *vault_nodes_active(struct vault_nodes *n, const char *address);

#endif
