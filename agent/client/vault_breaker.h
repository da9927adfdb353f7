/* agent/client/vault_breaker.h: the circuit breaker, which stops requests during an outage (LEASES.md, rule 4). */
#ifndef AGENT_VAULT_BREAKER_H
#define AGENT_VAULT_BREAKER_H

#include "agent/vault/vault_api.h"
#include "common/http/client/http_client.h"

struct vault_nodes;

enum breaker_state {
        BREAKER_AVAILABLE,
        BREAKER_SUSPECT,     /* A request has failed, and the others wait for a probe. */
        BREAKER_UNAVAILABLE, /* Requests fail at once. */
        BREAKER_RECHECKING,  /* Vault is unavailable, but requests wait until each node has been probed again. */
};

enum breaker_event { BREAKER_TRIPPED, BREAKER_RECOVERED, BREAKER_RECHECK_FAILED, BREAKER_PROBED };

typedef void (*breaker_read_fn)(enum vault_op op, const struct http_client_reply *http, void *arg, struct vault_reply *ret);
typedef void (*breaker_event_fn)(enum breaker_event event, void *arg);

/* Borrows nodes. read parses the response to each probe. */
struct vault_breaker *vault_breaker_new(struct loop *loop, struct vault_nodes *nodes, breaker_read_fn read,
                                        breaker_event_fn notify, void *arg);
struct vault_breaker *vault_breaker_free(struct vault_breaker *b);
enum breaker_state vault_breaker_state(const struct vault_breaker *b);
char *vault_breaker_error(const struct vault_breaker *b); /* Borrowed: the cause of the outage, or NULL. */

void vault_breaker_suspect(struct vault_breaker *b);                 /* Probes the node in use, and trips if that fails. */
void vault_breaker_trip(struct vault_breaker *b, const char *error); /* Leaves that node without a probe. */
void vault_breaker_distrust_health(struct vault_breaker *b);         /* Probes with a request that needs the leader. */

void vault_breaker_hurry(struct vault_breaker *b, bool hurry);  /* a secret has nothing valid: probe every second */
/*
 * During an outage the probe slows down until something is urgent (outage.h). The token's time replaces the previous one.
 * Of the secrets' times, the earliest that was given since the outage began counts.
 */
void vault_breaker_token_urgent_at(struct vault_breaker *b, uint64_t boot_usec);
void vault_breaker_secret_urgent_at(struct vault_breaker *b, uint64_t boot_usec);
/* For an operator's request: if the probe has slowed down, each node is probed now, and requests wait for the result. */
void vault_breaker_recheck(struct vault_breaker *b);
/* The length of the outage while BREAKER_RECOVERED reports its end, and otherwise 0. */
uint64_t vault_breaker_outage_usec(const struct vault_breaker *b);

#endif
