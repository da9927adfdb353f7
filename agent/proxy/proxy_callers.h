/* agent/proxy/proxy_callers.h: the callers that were given one shared lease. They have the same user, but groups and units may differ. */
#ifndef AGENT_PROXY_CALLERS_H
#define AGENT_PROXY_CALLERS_H

#include "agent/store/identity.h"

struct proxy_holder;

struct proxy_callers { /* all zero: none */
        struct identity **items;
        size_t len;
        bool are_unknown; /* The saved record did not name them, and its block is gone, so they cannot be inferred. */
};

void proxy_callers_done(struct proxy_callers *all);
/* Copies a caller that may read the path. Return: false if it was known already. */
bool proxy_callers_add(struct proxy_callers *all, const struct config *c, const char *path, struct identity *caller);
bool proxy_callers_may_read(const struct proxy_callers *all, const struct config *c, const char *path); /* every one of them */

json_t *proxy_callers_save(const struct proxy_callers *all); /* new */
/* If saved is NULL or empty, the callers are inferred from the holder's block. */
void proxy_callers_load(struct proxy_callers *all, const struct config *c, const struct proxy_holder *holder, const json_t *saved);

#endif
