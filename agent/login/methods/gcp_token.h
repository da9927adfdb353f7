/* agent/login/methods/gcp_token.h: fetches the JWT for a gcp login. Nothing is cached. */
#ifndef AGENT_GCP_TOKEN_H
#define AGENT_GCP_TOKEN_H

#include "agent/login/methods/auth_method.h"

struct gcp_settings {
        char *type, *role;
        char *service_account; /* NULL or "default": the account of the key, or else of the machine. */
        struct secret *credentials;
        unsigned jwt_exp_minutes; /* 0: the default. */
};

/* The fetch is cancelled with cloud_fetch_cancel(). */
struct auth_fetch *gcp_token_fetch(struct loop *loop, const struct gcp_settings *settings, auth_fetched_fn fn,
                                   void *arg);
/*
 * Returns a new text that names the service account and the owner of the key, or NULL if the key is unusable. The machine's
 * own account belongs to the machine, and is not looked up. Contacts nothing.
 */
struct secret *gcp_token_principal(const struct gcp_settings *settings);

#endif
