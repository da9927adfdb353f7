/* agent/keeper/keepers_farewell.c: the end: what is being made is waited for; with on_stop = "revoke" each lease goes that does not with its token. */
#include "agent/keeper/keeper.h"

#include "agent/login/auth.h"
#include "agent/rules/token.h"
#include "agent/state/state.h"
#include "common/log.h"
#include "common/mem.h"
#include "common/secret.h"

#include <string.h>

static bool awaits_answer(const struct keepers *all)
{
        for (const struct keeper *k = all->first; k; k = k->next)
                if (k->call && k->life.in_flight == LIFE_MINT && life_mints(&k->life))
                        return true;
        return auth_is_busy(all->ctx.auth);
}

/* The queue would go on sending until the wait is over, and nobody would hear the last answers. */
static void take_back_queued(struct keepers *all)
{
        const struct instant now = keeper_now();

        for (struct keeper *k = all->first; k; k = k->next)
                if (k->call && k->life.in_flight == LIFE_MINT && vault_link_is_queued(k->call))
                        life_on_unsent(&k->life, now);
        /* Once all draws are given back: secrets of one path share a budget, and each saves it. */
        for (struct keeper *k = all->first; k; k = k->next) {
                if (!k->call || k->life.in_flight != LIFE_WAIT)
                        continue;
                keeper_cancel(k);
                if (k->life.in_flight_drew)
                        keeper_save(k);
        }
}

static void on_answer(void *arg)
{
        struct keepers *all = arg;

        if (!all->on_answer || awaits_answer(all))
                return;
        all->on_answer = NULL;
        all->on_finished(all->finished_arg);
}

int keepers_finish(struct keepers *all, void (*done)(void *arg), void *arg)
{
        take_back_queued(all);
        vault_link_recheck(all->ctx.link); /* The last revocations must not fail because the probe had slowed down. */
        auth_on_progress(all->ctx.auth, on_answer, all);
        auth_drain(all->ctx.auth);
        if (all->phase != KEEPERS_STOPPED)
                all->phase = KEEPERS_FINISHING;
        all->on_answer = awaits_answer(all) ? on_answer : NULL;
        all->on_finished = done;
        all->finished_arg = arg;
        return all->on_answer != NULL;
}

struct revocation { /* of one lease */
        struct farewell *farewell;
        const struct keeper *keeper;
        const struct token *token; /* whose revocation takes the lease with it; NULL: it is revoked by itself */
        bool succeeded;
};

struct farewell {
        unsigned left;
        void (*done)(void *arg);
        void *arg;
        size_t len;
        struct revocation items[]; /* those of one keeper are adjacent */
};

static void over(struct farewell *f)
{
        if (--f->left > 0)
                return;
        f->done(f->arg);
}

static void on_revoked(const struct vault_reply *reply, void *arg)
{
        struct revocation *r = arg;

        r->succeeded = reply->outcome == VAULT_OK;
        if (!r->succeeded)
                log_warn("%s: revoking a lease at shutdown failed: %s (%ld)", r->keeper->name, reply->error,
                         reply->status);
        over(r->farewell);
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

static void revoke(const struct keeper *k, const struct lease *l, struct farewell *f)
{
        const struct keepers_context *ctx = &k->all->ctx;
        struct vault_request request;
        struct revocation *r;

        if (*l->id == '\0' || !l->claim.token || !token_alive(l->claim.token, keeper_now()))
                return;
        r = &f->items[f->len++];
        *r = (struct revocation){.farewell = f, .keeper = k};
        if (auth_can_revoke(ctx->auth, l->claim.token) && is_of_one_namespace(l, l->claim.token)) {
                r->token = l->claim.token;
                return;
        }
        f->left++;
        vault_request_lease(&request, VAULT_LEASE_REVOKE, l->id);
        vault_link_send(ctx->link, LINK_TOKEN, &request, l->claim.token, 0, on_revoked, r);
}

void keepers_revoke_rest(struct keepers *all, void (*done)(void *arg), void *arg)
{
        struct farewell *f;
        size_t most = 0;

        for (const struct keeper *k = all->first; k; k = k->next)
                most += 1 + k->life.replaced_len;
        f = all->farewell = mem_new(sizeof(*f) + most * sizeof(f->items[0]));
        f->left = 1; /* itself, until all are sent */
        f->done = done;
        f->arg = arg;
        for (const struct keeper *k = all->first; k; k = k->next) {
                if (k->life.has_current)
                        revoke(k, &k->life.current, f);
                for (size_t i = 0; i < k->life.replaced_len; i++)
                        revoke(k, &k->life.replaced[i], f);
        }
        over(f);
}

unsigned keepers_forget_revoked(struct keepers *all)
{
        const struct farewell *f = all->farewell;
        unsigned left = 0;

        for (size_t i = 0; i < f->len;) {
                const struct keeper *k = f->items[i].keeper;
                unsigned before = left;

                for (; i < f->len && f->items[i].keeper == k; i++)
                        left += f->items[i].token ? token_alive(f->items[i].token, keeper_now())
                                                  : !f->items[i].succeeded;
                if (left == before && k->state != KEEPER_SUPERSEDED)
                        state_remove_secret(all->ctx.state, k->name);
        }
        return left;
}
