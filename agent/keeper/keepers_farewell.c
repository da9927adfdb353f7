/* agent/keeper/keepers_farewell.c: the end: what is being made is waited for; with on_stop = "revoke" each lease goes that does not with its token. */
#include "agent/keeper/keeper.h"

#include "agent/login/auth.h"
#include "agent/rules/token.h"
#include "agent/state/state.h"
#include "common/log.h"
#include "common/mem.h"
#include "common/secret.h"

#include <string.h>

struct revocation { /* of one lease */
        const struct keeper *keeper;
        const struct token *token; /* whose revocation takes the lease with it; NULL: it is revoked by itself */
        bool in_flight, succeeded;
};

bool keepers_is_busy(const struct keepers *all)
{
        for (const struct keeper *k = all->first; k; k = k->next)
                if (k->request.call && k->life.in_flight == LIFE_MINT && life_mints(&k->life))
                        return true;
        for (size_t i = 0; i < all->final_len; i++)
                if (all->final[i].in_flight)
                        return true;
        return false;
}

/* The queue would go on sending until the wait is over, and nobody would hear the last answers. */
static void take_back_queued(struct keepers *all)
{
        const struct instant now = keeper_now();

        for (struct keeper *k = all->first; k; k = k->next)
                if (k->request.call && k->life.in_flight == LIFE_MINT && vault_link_is_queued(k->request.call))
                        life_on_unsent(&k->life, now);
        /* Once all draws are given back: secrets of one path share a budget, and each saves it. */
        for (struct keeper *k = all->first; k; k = k->next) {
                if (!k->request.call || k->life.in_flight != LIFE_WAIT)
                        continue;
                keeper_cancel(k);
                if (k->life.in_flight_drew)
                        keeper_save(k);
        }
}

void keepers_drain(struct keepers *all, void (*wake)(void *arg), void *arg)
{
        take_back_queued(all);
        vault_link_recheck(all->ctx.link); /* The last revocations must not fail because the probe had slowed down. */
        all->phase = KEEPERS_FINISHING;
        all->wake = wake;
        all->wake_arg = arg;
}

static void on_revoked(const struct vault_reply *reply, void *arg)
{
        struct revocation *r = arg;

        r->in_flight = false;
        r->succeeded = reply->outcome == VAULT_OK;
        if (!r->succeeded)
                log_warn("%s: revoking a lease at shutdown failed: %s (%ld)", r->keeper->name, reply->error,
                         reply->status);
        r->keeper->all->wake(r->keeper->all->wake_arg);
}

/*
 * A token takes the leases of its own namespace with it, and none of those below. Both end in ".ID" of their namespace, but in the
 * topmost one.
 */
static bool is_of_one_namespace(const struct lease *l, const struct token *t)
{
        const char *last = strrchr(l->id, '/'), *end = last ? strchr(last, '.') : NULL;
        size_t len = end ? strlen(end) : 0, value_len = secret_len(t->value);

        return !end || (value_len >= len && strcmp(secret_bytes(t->value) + value_len - len, end) == 0);
}

static void revoke(const struct keeper *k, const struct lease *l)
{
        const struct keepers_context *ctx = &k->all->ctx;
        struct vault_request request;
        struct revocation *r;

        if (*l->id == '\0' || !l->claim.token || !token_alive(l->claim.token, keeper_now()))
                return;
        r = &k->all->final[k->all->final_len++];
        *r = (struct revocation){.keeper = k};
        if (auth_can_revoke(ctx->auth, l->claim.token) && is_of_one_namespace(l, l->claim.token)) {
                r->token = l->claim.token;
                return;
        }
        r->in_flight = true;
        vault_request_lease(&request, VAULT_LEASE_REVOKE, l->id);
        vault_link_send(ctx->link, LINK_TOKEN, &request, l->claim.token, 0, on_revoked, r);
}

void keepers_revoke_rest(struct keepers *all)
{
        size_t most = 0;

        for (const struct keeper *k = all->first; k; k = k->next)
                most += 1 + k->life.replaced_len;
        all->final = mem_array(most, sizeof(*all->final));
        for (const struct keeper *k = all->first; k; k = k->next) {
                if (k->life.has_current)
                        revoke(k, &k->life.current);
                for (size_t i = 0; i < k->life.replaced_len; i++)
                        revoke(k, &k->life.replaced[i]);
        }
}

unsigned keepers_forget_revoked(struct keepers *all)
{
        const struct revocation *items = all->final;
        unsigned left = 0;

        for (size_t i = 0; i < all->final_len;) {
                const struct keeper *k = items[i].keeper;
                unsigned before = left;

                for (; i < all->final_len && items[i].keeper == k; i++)
                        left += items[i].token ? token_alive(items[i].token, keeper_now()) : !items[i].succeeded;
                if (left == before && k->state != KEEPER_SUPERSEDED)
                        state_remove_secret(all->ctx.state, k->name);
        }
        return left;
}
