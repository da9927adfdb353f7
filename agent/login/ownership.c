/* agent/login/ownership.c: decides whether the agent created a lease or token, and so may revoke it. */
#include "agent/login/ownership.h"

#include <string.h>

#include "agent/rules/token.h"
#include "agent/vault/spec.h"
#include "common/secret.h"

/* Vault chooses each name at random, so a request that contains one is about something that already existed. */
bool ownership_is_created(const struct spec *request, const char *name)
{
        if (strstr(request->path, "auth/token/renew")) /* renew-self names its token only in a header. */
                return false;
        if (request->parameters && strstr(secret_bytes(request->parameters), name))
                return false;
        return !strstr(request->path, name);
}

/* Vault Proxy removes both fields if they are those of its own token, so their absence does not count as a match. */
static bool describes(const json_t *data, const struct token *t)
{
        const char *id = json_str(data, "id"), *accessor = json_str(data, "accessor");

        if (id && strcmp(id, secret_bytes(t->value)) == 0)
                return true;
        return accessor && *accessor && strcmp(accessor, t->accessor) == 0;
}

/* A gateway that blocks lookups sends a page of its own. Its 408 and 429 ask for another attempt. */
static bool is_refused_by_gateway(const struct vault_reply *lookup)
{
        return lookup->status >= 400 && lookup->status < 500 && lookup->status != 408 && lookup->status != 429;
}

enum token_owner ownership_of_token(const struct token *t, const struct vault_reply *lookup)
{
        switch (lookup->outcome) {
        case VAULT_OK: return describes(lookup->data, t) ? OWNER_AGENT : OWNER_OTHER;
        case VAULT_FORBIDDEN:
        case VAULT_NOT_FOUND:
        case VAULT_REFUSED: return OWNER_AGENT;
        case VAULT_UNREACHABLE: return is_refused_by_gateway(lookup) ? OWNER_AGENT : OWNER_UNANSWERED;
        default: return OWNER_UNANSWERED;
        }
}
