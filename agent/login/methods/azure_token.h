/* agent/login/methods/azure_token.h: fetches the access token and the machine's metadata for an azure login. Nothing is cached. */
#ifndef AGENT_AZURE_TOKEN_H
#define AGENT_AZURE_TOKEN_H

#include "agent/login/methods/auth_method.h"

struct azure_settings {
        char *role, *resource, *scope, *object_id, *client_id;
        bool authenticate_from_environment;
};

/* The fetch is cancelled with cloud_fetch_cancel(). */
struct auth_fetch *azure_token_fetch(struct loop *loop, const struct azure_settings *settings, auth_fetched_fn fn,
                                     void *arg);
/*
 * Returns a new text that names the tenant, the identity and the subject of a federated token, or NULL if that token cannot be
 * read. A system-assigned identity belongs to the machine, and is not looked up. Contacts nothing.
 */
struct secret *azure_token_principal(const struct azure_settings *settings);

#endif
