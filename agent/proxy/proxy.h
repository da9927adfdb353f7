/*
 * agent/proxy/proxy.h: the API proxy (PROXY.md). It checks a caller's request, makes its own request to Vault, and checks the
 * response. No token can be reached through this header, so the socket API may include it.
 */
#ifndef AGENT_PROXY_H
#define AGENT_PROXY_H

#include <stdbool.h>
#include <stdint.h>

#include "agent/proxy/proxy_request.h"
#include "agent/proxy/proxy_response.h"

struct health;
struct policy_view;
struct proxy;
struct proxy_job;
struct store_secret;

struct proxy_context { /* borrowed for the proxy's life; config only until proxy_reconfigure() */
        struct loop *loop;
        struct vault_link *link;
        struct auth *auth;
        struct keepers *keepers;
        struct store *store;
        struct state *state;
        struct metrics *metrics;
        const struct config *config;
};

/* --- for the agent --- */

struct proxy *proxy_new(const struct proxy_context *ctx); /* after keepers_load(); it claims the saved leases */
void proxy_begin(struct proxy *p);                        /* right after keepers_begin() */
struct proxy *proxy_free(struct proxy *p);                /* after the listeners are closed, and before the keepers are freed */
void proxy_reconfigure(struct proxy *p, const struct config *config);
void proxy_save(struct proxy *p);
void proxy_on_token(struct proxy *p, bool is_new_identity);
void proxy_on_gate(struct proxy *p); /* The circuit breaker has changed, or a token has died. */
void proxy_on_lease_check(struct proxy *p, const char *name); /* Vault has responded about that shared lease. */
bool proxy_is_ready(const struct proxy *p); /* false while the proxy is the only output and there is no token */
void proxy_troubles(const struct proxy *p, struct health *h);

/* An operator's rotation revokes the shared leases of one name; with NULL, it is proxy_refresh(). Return: new: a list with that name, if it has any. */
json_t *proxy_rotate(struct proxy *p, const char *name);
void proxy_refresh(struct proxy *p); /* A signal's rotation: the next reads get new leases and values, but nothing is revoked. */

/* Sends no more requests, and calls wake whenever one ends from now on, even in proxy_free(). */
void proxy_drain(struct proxy *p, void (*wake)(void *arg), void *arg);
bool proxy_is_busy(const struct proxy *p);
unsigned proxy_handed_out(const struct proxy *p); /* the number of valid leases that its clients have */
void proxy_hand_over(struct proxy *p); /* With on_stop = "revoke": the keepers get all leases, to revoke them. */

/* --- for the listeners --- */

struct proxy_reply { /* borrowed while the callback runs */
        int status;
        const char *error; /* the text of the agent's own error; NULL if the rest is the response */
        const char *type;
        const char *before, *after; /* The body is between these two. */
        const struct secret *body;  /* NULL: there is only `before` */
        uint64_t retry_after_usec;
        bool is_stale;
        bool is_denied; /* by the agent, which is logged as a denial */
};

struct proxy_call { /* borrowed until the call returns */
        struct policy_view *view;
        const struct secret *body; /* The job may keep a reference. */
        void (*reply)(const struct proxy_reply *reply, void *arg); /* called once, unless the job is abandoned */
        /* The caller sends no more. On TCP, that is the only sign that it may have gone. This may be NULL. */
        bool (*has_closed)(const void *arg);
        void *arg;
        struct proxy_job **ret_job; /* set first; the job is borrowed until the reply */
};

/* True if a write has invalidated the configured secret at path, and the caller may read that path through the proxy instead. */
bool proxy_overrides(const struct proxy *p, struct policy_view *view, const struct store_secret *s, const char *path);

struct budget *proxy_budget(const struct proxy *p); /* borrowed; request bodies count against it */

/* Each may reply before it returns. */
void proxy_serve(struct proxy *p, const struct proxy_call *call, struct proxy_request *request); /* steals its members */
void proxy_serve_lease(struct proxy *p, const struct proxy_call *call, enum proxy_lease_call what, const char *id);
void proxy_abandon(struct proxy_job *job); /* The caller is known to have gone, so a lease that its request creates is revoked. */

#endif
