/* agent/proxy/proxy_callers.c: remembers who knows a shared lease, so that the lease ends when one of them loses access. */
#include "agent/proxy/proxy_callers.h"

#include <string.h>

#include "agent/config/config.h"
#include "agent/proxy/proxy_leases.h"
#include "agent/proxy/proxy_rules.h"
#include "common/mem.h"
#include "common/sys/unixsock.h"

/* Each login session is a new unit. Beyond this number, only what a caller's rule names is kept, which bounds the list. */
#define FULL_IDENTITIES_MAX 16

void proxy_callers_done(struct proxy_callers *all)
{
        for (size_t i = 0; i < all->len; i++)
                identity_free(all->items[i]);
        mem_free((void *)all->items);
        *all = (struct proxy_callers){0};
}

static bool contains(const struct proxy_callers *all, const struct identity *caller)
{
        for (size_t i = 0; i < all->len; i++)
                if (identity_equal(all->items[i], caller))
                        return true;
        return false;
}

/* Steals the caller. Return: false if it was known already. */
static bool insert(struct proxy_callers *all, struct identity *caller)
{
        if (contains(all, caller)) {
                identity_free(caller);
                return false;
        }
        all->items = (struct identity **)mem_resize((void *)all->items, all->len + 1, sizeof(struct identity *));
        all->items[all->len++] = caller;
        return true;
}

bool proxy_callers_add(struct proxy_callers *all, const struct config *c, const char *path, struct identity *caller)
{
        struct policy_view *view = identity_view(caller);
        const struct config_proxy *block;

        if (contains(all, caller))
                return false;
        if (all->len < FULL_IDENTITIES_MAX)
                return insert(all, identity_new(view->peer, view->unit));
        block = proxy_block_for(c, view, PROXY_READ, path);
        for (size_t i = 0; block && i < block->allow_len; i++)
                if (policy_view_matches(view, &block->allow[i]))
                        return insert(all, identity_of_rule(view->peer->uid, &block->allow[i]));
        return insert(all, identity_of_rule(view->peer->uid, NULL));
}

/* Any block will do, so that renaming one ends no lease. */
bool proxy_callers_may_read(const struct proxy_callers *all, const struct config *c, const char *path)
{
        for (size_t i = 0; i < all->len; i++)
                if (!proxy_block_for(c, identity_view(all->items[i]), PROXY_READ, path))
                        return false;
        return all->len > 0;
}

json_t *proxy_callers_save(const struct proxy_callers *all)
{
        json_t *list = json_array();

        for (size_t i = 0; i < all->len; i++)
                json_array_append_new(list, identity_save(all->items[i]));
        return list;
}

/* Only the user is known. Unless that is enough, every rule of the lease's own block that could have admitted the user did. */
static void infer(struct proxy_callers *all, const struct config *c, const struct proxy_holder *holder)
{
        (void)insert(all, identity_of_rule(holder->uid, NULL));
        if (proxy_callers_may_read(all, c, holder->path))
                return;
        proxy_callers_done(all);
        for (size_t i = 0; i < c->proxies_len; i++) {
                const struct config_proxy *block = &c->proxies[i];

                for (size_t k = 0; k < block->allow_len && strcmp(block->name, holder->block) == 0; k++) {
                        struct identity *caller = identity_of_rule(holder->uid, &block->allow[k]);

                        if (policy_view_matches(identity_view(caller), &block->allow[k]))
                                (void)insert(all, caller);
                        else
                                identity_free(caller);
                }
        }
}

void proxy_callers_load(struct proxy_callers *all, const struct config *c, const struct proxy_holder *holder,
                        const json_t *saved)
{
        for (size_t i = 0; i < json_array_size(saved); i++)
                (void)insert(all, identity_load(holder->uid, json_array_get(saved, i)));
        if (all->len > 0)
                return;
        infer(all, c, holder);
        all->are_unknown = all->len == 0;
        for (size_t i = 0; i < c->proxies_len; i++)
                all->are_unknown = all->are_unknown && strcmp(c->proxies[i].name, holder->block) != 0;
}
