/*
 * agent/login/ownership.h: decides whether the agent created a lease or token, and so may revoke it. Pure.
 *
 * The API proxy forwards requests only to secrets engines, so every lease or token in its responses is new.
 */
#ifndef AGENT_OWNERSHIP_H
#define AGENT_OWNERSHIP_H

#include <stdbool.h>

struct spec;
struct token;
struct vault_reply;

/* Did this request create the lease or token that its response names? name is a lease ID or a token, and is not empty. */
bool ownership_is_created(const struct spec *request, const char *name);

/* Which token revoke-self would end, if it were sent with a token of ours. */
enum token_owner {
        OWNER_AGENT,      /* That same token. This is also assumed if the lookup is refused, which many policies do. */
        OWNER_OTHER,      /* A proxy replaces it with its own token, on which the leases of all its clients depend. */
        OWNER_UNANSWERED, /* The lookup must be repeated. */
};

/* lookup is the response to a read of auth/token/lookup-self that was sent with t. */
enum token_owner ownership_of_token(const struct token *t, const struct vault_reply *lookup);

#endif
