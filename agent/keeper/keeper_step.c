/* agent/keeper/keeper_step.c: asks life_next(), does what it says, and goes on when the answer is there. */
#include "agent/keeper/keeper_step.h"

#include "agent/keeper/keeper_confirm.h"
#include "agent/keeper/keeper_lease.h"
#include "agent/keeper/keeper_mint.h"
#include "agent/keeper/keeper_publish.h"
#include "agent/keeper/keeper_state.h"
#include "agent/pki/keymaker.h"
#include "agent/pki/keypair.h"
#include "agent/login/auth.h"
#include "agent/rules/token.h"
#include "agent/state/state.h"
#include "common/log.h"
#include "common/mem.h"
#include "common/metrics/metrics.h"

#define STEPS_MAX       16 /* of one secret at once; more would be a loop without end */
#define SAVE_RETRY_USEC USEC_PER_SEC

/* --- the current version --- */

static void stop_serving(struct keeper *k, uint64_t number, const char *why)
{
        log_warn("%s: version %llu is no longer served: %s", k->name, (unsigned long long)number, why);
        keeper_publish_loss(k, why);
}

static void lose(struct keeper *k, enum life_why why)
{
        bool is_denied = k->life.current.end_usec == 0 && keeper_is_foreign(k);
        const char *reason = is_denied                     ? "it was fetched by another identity"
                             : why != LIFE_WHY_GONE        ? "it has expired"
                             : k->life.kind == KIND_STATIC ? STORE_DELETED
                                                           : "Vault no longer knows its lease";
        uint64_t number = k->life.current.number;
        cleanup_free char *text =
                k->error && why != LIFE_WHY_GONE ? mem_printf("%s; %s", reason, k->error) : mem_strdup(reason);

        keeper_drop_unpublished(k); /* a saved version that was withheld */
        stop_serving(k, number, text);
        life_lost(&k->life, why);
        store_forget_version(k->secret, number);
        keeper_save(k);
        auth_tend(k->all->ctx.auth);
}

static void drop(struct keeper *k, uint64_t number)
{
        life_dropped(&k->life, number);
        keeper_save(k);
        auth_tend(k->all->ctx.auth);
}

static uint64_t end_of_served(const struct keeper *k, struct instant now)
{
        const struct store_version *v = store_current(k->secret);
        const struct lease *lease = v ? life_find(&k->life, v->number) : NULL;

        if (lease)
                return lease->gone ? 0 : lease_end_usec(lease, now);
        return v ? usec_min(v->end_boot_usec, instant_wall_to_boot(now, v->end_wall_usec)) : USEC_NEVER;
}

/* Files and templates count as readers without a name. */
static void expect_outputs(struct keeper *k)
{
        if (k->wanted || k->cfg->outputs_len > 0)
                store_expect_reader(k->secret, k->life.current.number, *k->life.current.id != '\0');
}

/*
 * Saved, then published (rule 10). While it cannot be saved nothing else happens to this secret, but that what is served meanwhile may
 * end. Return: false: it is to be tried again.
 */
static bool publish(struct keeper *k)
{
        struct instant now = keeper_now();
        struct store_version v;
        uint64_t end;

        if (!k->unpublished || k->unconfirmed)
                return true;
        expect_outputs(k);
        if (keeper_save(k) < 0) {
                end = end_of_served(k, now);
                if (end <= now.boot_usec)
                        stop_serving(k, store_current(k->secret)->number,
                                     "it has expired, and its replacement cannot be saved");
                loop_timer_at(k->timer, usec_min(now.boot_usec + SAVE_RETRY_USEC, usec_max(end, now.boot_usec + 1)));
                return false;
        }
        if (k->life.current.gone || lease_end_usec(&k->life.current, now) <= now.boot_usec) {
                keeper_drop_unpublished(k);
                return true;
        }
        life_put_off(&k->life, now.boot_usec - k->unpublished_usec); /* nobody could leave the old one until now */
        v = *k->unpublished; /* who is told of it makes the state be saved again: with what is published by then */
        k->unpublished = mem_free(k->unpublished);
        keeper_publish(k, &v);
        return true;
}

/* --- what is asked --- */

static void on_answer(const struct vault_reply *reply, void *arg)
{
        struct keeper *k = arg;

        keeper_confirm_answer(k, reply);
        if (!k->call && !k->mint_holds_token) /* A replaced token must not stay in memory until the next request. */
                k->asked_with = token_unref(k->asked_with);
        keeper_step(k);
        keepers_look_finished(k->all);
}

static void on_key(struct keypair *key, void *arg)
{
        struct keeper *k = arg;
        struct keeper_ask ask;

        k->key_job = NULL;
        if (k->all->on_finished) {
                keypair_free(key);
                return;
        }
        if (keeper_mint_on_key(k, keeper_now(), key, &ask) == KEEPER_MINT_ASK)
                keeper_call_send(k, &ask, on_answer);
        keeper_step(k);
}

/* Return: KEEPER_MINT_OVER while it is being made beside the loop. */
static enum keeper_mint make_key(struct keeper *k, struct instant now, struct keeper_ask *ret)
{
        enum key_type type = k->asked_for->certificate->key_type;
        struct keypair *key = NULL;

        k->key = keypair_free(k->key);
        k->key_job = keymaker_ask(k->all->keymaker, type, on_key, k);
        if (k->key_job)
                return KEEPER_MINT_OVER;
        (void)keypair_new(type, &key);
        return keeper_mint_on_key(k, now, key, ret);
}

/* MINT, RENEW, LOOK_UP or REVOKE */
static void begin(struct keeper *k, struct instant now, const struct life_action *action)
{
        enum keeper_mint next = KEEPER_MINT_ASK;
        struct keeper_ask ask;

        life_begin(&k->life, now, action);
        if (action->step == LIFE_MINT)
                next = keeper_mint_begin(k, now, action, &ask);
        else if (!keeper_confirm_ask(k, action, &ask))
                keeper_lease_ask(k, action, &ask);
        if (next == KEEPER_MINT_KEY)
                next = make_key(k, now, &ask);
        if (next == KEEPER_MINT_ASK)
                keeper_call_send(k, &ask, on_answer);
}

/* --- the step --- */

static void tell_wait(struct keeper *k, const struct life_action *action, struct instant now)
{
        if (action->budget && !k->said_budget) {
                log_warn("%s: a new version is needed (%s), but the rate limit (mint_burst) of %s has been reached; "
                         "next attempt in %.1f s",
                         k->name, life_why_text(action->why), k->budget->path,
                         (double)(action->at_usec - now.boot_usec) / 1e6);
                metric_inc(k->all->budget_waits, 1, k->name);
        }
        k->said_budget = action->budget;
}

/* What waits is saved; what is on its way was saved with the mint. */
static void save_wish(struct keeper *k)
{
        if (k->life.in_flight == LIFE_WAIT && k->secret && life_open_wish(&k->life) != k->saved_wish)
                keeper_save(k);
}

static void wait(struct keeper *k, const struct life_action *action, struct instant now)
{
        keeper_publish_end(k);
        save_wish(k);
        tell_wait(k, action, now);
        if (k->life.away)
                vault_link_secret_urgent_at(k->all->ctx.link, life_urgent_usec(&k->life, now));
        loop_timer_at(k->timer, keeper_is_unused(k) ? 0 : action->at_usec);
}

static bool is_finished(const struct keeper *k)
{
        return !k->finished && !k->cfg && k->life.replaced_len == 0 && k->life.in_flight == LIFE_WAIT;
}

/* A name that is gone from the config: its leases are revoked or have ended. */
static void finish(struct keeper *k)
{
        struct auth *auth = k->all->ctx.auth;

        log_info("%s: removed, together with its leases", k->name);
        if (!k->has_heir)
                state_remove_secret(k->all->ctx.state, k->name);
        keeper_retire(k);
        auth_tend(auth);
}

/* Return: is there more to do now? */
static bool do_next(struct keeper *k)
{
        struct instant now = keeper_now();
        struct life_action action;

        /* Another secret's lookup may have revealed the mount since the last step, and with it the need for the budget. */
        if (k->life.in_flight == LIFE_WAIT)
                keeper_guess_kind(k);
        keeper_follow_outputs(k);
        k->life.config.lease_threshold = k->wanted ? k->all->config->lease_threshold : 0;
        action = life_next(&k->life, now);
        switch (action.step) {
        case LIFE_WAIT: wait(k, &action, now); return false;
        case LIFE_LOSE: lose(k, action.why); return true;
        case LIFE_DROP: drop(k, action.number); return true;
        case LIFE_STALE: life_stale(&k->life); return true;
        default: break;
        }
        if (k->all->on_finished) { /* nothing is asked any more, but what is served still ends */
                loop_timer_at(k->timer, k->life.has_current ? lease_end_usec(&k->life.current, now) : USEC_NEVER);
                return false;
        }
        if (auth_token(k->all->ctx.auth)) {
                begin(k, now, &action);
                return true;
        }
        loop_timer_in(k->timer, USEC_PER_SEC); /* told soon; without one all would be forbidden */
        return false;
}

void keeper_step(struct keeper *k)
{
        if (k->stopped || k->finished || !publish(k))
                return;
        keeper_confirm_step(k);
        life_match(&k->life, keeper_is_outdated(k));
        for (unsigned i = 0; i < STEPS_MAX; i++) {
                if (is_finished(k))
                        finish(k);
                if (k->finished || !do_next(k)) /* what the last step caused may have finished it, too */
                        return;
        }
        loop_timer_in(k->timer, USEC_PER_SEC);
}
