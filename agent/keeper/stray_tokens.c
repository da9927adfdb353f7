/* agent/keeper/stray_tokens.c: what an answer made is ours, also where nobody wanted it. */
#include "agent/keeper/stray_tokens.h"

#include "agent/client/vault_link.h"
#include "agent/rules/token.h"
#include "common/clock.h"
#include "common/log.h"
#include "common/loop/loop.h"
#include "common/mem.h"
#include "common/secret.h"

struct stray_token {
        struct stray_tokens *all;
        struct stray_token *next;
        struct token *token;
        struct link_call *call;
        struct loop_timer *timer;
        struct backoff backoff;
};

static void forget(struct stray_token *s)
{
        struct stray_token **place = &s->all->first;

        while (*place != s)
                place = &(*place)->next;
        *place = s->next;
        vault_link_cancel(s->call);
        loop_timer_free(s->timer);
        token_unref(s->token);
        mem_free(s);
}

static void try_later(struct stray_token *s, const struct vault_reply *reply)
{
        uint64_t wait = usec_max(backoff_next(&s->backoff, backoff_random()), reply->retry_after_usec);

        log_warn("revoking an unexpected token failed: %s (%ld); next try in %.1f s", reply->error, reply->status,
                 (double)wait / 1e6);
        loop_timer_in(s->timer, wait);
}

static void on_revoked(const struct vault_reply *reply, void *arg)
{
        struct stray_token *s = arg;
        struct stray_tokens *all = s->all;

        s->call = NULL;
        if (reply->outcome == VAULT_OK || reply->outcome == VAULT_FORBIDDEN)
                forget(s);
        else
                try_later(s, reply);
        if (all->on_answer)
                all->on_answer(all->arg);
}

/* It revokes itself: it may be of another policy than ours. */
static void revoke(void *arg)
{
        struct stray_token *s = arg;
        struct vault_request request;

        vault_request_simple(&request, VAULT_TOKEN_REVOKE);
        s->call = vault_link_send(s->all->link, LINK_TOKEN, &request, s->token, 0, on_revoked, s);
}

void stray_tokens_revoke(struct stray_tokens *all, const struct secret *value)
{
        struct stray_token *s = mem_new(sizeof(*s));

        *s = (struct stray_token){
                .all = all,
                .next = all->first,
                .token = token_new(0, secret_new_from(secret_bytes(value), secret_len(value)), NULL),
                .timer = loop_timer_new(all->loop, revoke, s),
                .backoff = {.base_usec = USEC_PER_SEC, .cap_usec = 60 * USEC_PER_SEC},
        };
        all->first = s;
        revoke(s);
}

void stray_tokens_finish(struct stray_tokens *all, void (*on_answer)(void *arg), void *arg)
{
        all->on_answer = on_answer;
        all->arg = arg;
        for (struct stray_token *s = all->first; s; s = s->next) {
                loop_timer_cancel(s->timer);
                if (!s->call)
                        revoke(s);
        }
}

bool stray_tokens_in_flight(const struct stray_tokens *all)
{
        for (const struct stray_token *s = all->first; s; s = s->next)
                if (s->call)
                        return true;
        return false;
}

void stray_tokens_done(struct stray_tokens *all)
{
        if (all->first)
                log_warn("an unexpected token could not be revoked; it stays valid until it expires");
        while (all->first)
                forget(all->first);
}
