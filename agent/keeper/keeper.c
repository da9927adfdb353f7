/* agent/keeper/keeper.c: one secret under care: made, configured, finished. What is done for it stands in keeper_step.c. */
#include "agent/keeper/keeper.h"

#include <stdarg.h>
#include <stdio.h>
#include <string.h>

#include "agent/pki/keymaker.h"
#include "agent/pki/keypair.h"
#include "agent/rules/token.h"
#include "agent/store/holds.h"
#include "agent/store/rights.h"
#include "common/clock.h"
#include "common/mem.h"
#include "common/metrics/metrics.h"
#include "common/parse.h"

#define GONE_GRACE_USEC (30 * USEC_PER_SEC) /* the default, where the state does not tell what was configured */

struct instant keeper_now(void)
{
        return (struct instant){
                .boot_usec = clock_boottime_usec(), .wall_usec = clock_realtime_usec(), .random = backoff_random()};
}

const struct mount *keeper_mount(const struct keeper *k)
{
        const struct mount *mount;

        if (!k->source || !k->source->asks_mount)
                return NULL;
        mount = mounts_find(&k->all->mounts, k->cfg->spec.path);
        return !mount && k->hidden_epoch == k->all->mounts.epoch + 1 ? &mount_hidden : mount;
}

/*
 * Before an answer tells: what is mounted there, where it is KV, makes no lease; anything else may make one, and is asked for as if it
 * did. A mount that was not asked about yet is asked first, which makes nothing.
 */
static enum secret_kind kind_by_mount(const struct keeper *k)
{
        const struct mount *mount = keeper_mount(k);

        if (k->source->creates && !k->source->creates(&k->cfg->spec, mount))
                return KIND_STATIC;
        return k->source->asks_mount && (!mount || mount_is_static(mount)) ? KIND_STATIC : k->source->kind;
}

/* What is only read has no budget; what turns out to be leased gets one. */
static void need_budget(struct keeper *k)
{
        if (!life_mints(&k->life) || !k->cfg || k->budget)
                return;
        k->budget = mint_budget_get(&k->all->budgets, k->cfg->spec.path, k->cfg->mint_burst);
        k->life.bucket = &k->budget->bucket;
        /* From 0 on: Prometheus sees no rise in a counter's first appearance. */
        metric_inc(k->all->mints, 0, k->name);
        metric_inc(k->all->budget_waits, 0, k->name);
}

void keeper_set_kind(struct keeper *k, enum secret_kind kind)
{
        k->life.kind = kind;
        need_budget(k);
        if (k->secret)
                store_set_kind(k->secret, kind);
}

void keeper_guess_kind(struct keeper *k)
{
        enum secret_kind kind;

        if (!k->cfg)
                return;
        k->life.config.mints = k->source->creates && k->source->creates(&k->cfg->spec, keeper_mount(k));
        need_budget(k);
        if (k->kind_known)
                return;
        kind = kind_by_mount(k);
        if (kind == KIND_STATIC && k->life.has_current && *k->life.current.id != '\0')
                kind = KIND_DYNAMIC; /* what is served has a lease; the next answer tells */
        keeper_set_kind(k, kind);
}

static struct life_config life_config_of(const struct config_secret *cfg)
{
        const struct source *source;

        if (!cfg)
                return (struct life_config){.grace_usec = GONE_GRACE_USEC};
        source = source_of(&cfg->spec);
        return (struct life_config){.grace_usec = cfg->grace_usec,
                                    .refresh_usec = cfg->refresh_usec,
                                    .verify_usec = cfg->verify_usec,
                                    .renew_at = cfg->renew_at,
                                    .mints = source->creates && source->creates(&cfg->spec, NULL),
                                    .writes = cfg->spec.parameters != NULL};
}

struct keeper *keeper_new(struct keepers *all, const char *name, const struct config_secret *cfg, loop_fn on_due)
{
        const struct life_config config = life_config_of(cfg);
        struct keeper *k = mem_new(sizeof(*k));

        k->all = all;
        k->name = mem_strdup(name);
        k->cfg = cfg;
        k->source = cfg ? source_of(&cfg->spec) : NULL;
        k->timer = loop_timer_new(all->ctx.loop, on_due, k);
        life_init(&k->life, &config, cfg ? kind_by_mount(k) : KIND_DYNAMIC, NULL, clock_realtime_usec() / 1000 - 1);
        need_budget(k);
        k->life.away = !all->can_ask;
        k->life.leaving = !cfg;
        if (cfg) {
                k->secret = store_add(all->ctx.store, cfg, k->life.kind, k->life.last_number + 1);
                store_set_tag(k->secret, k);
                all->nothing_valid++;
        }
        k->next = all->first;
        if (k->next)
                k->next->prev = k;
        all->first = k;
        return k;
}

/* Of several secrets of one path the largest counts. */
static unsigned burst_of(const struct mint_budget *b, unsigned burst)
{
        if (b->refs > 1 && burst < b->bucket.burst)
                return b->bucket.burst;
        return burst > 0 ? burst : 1;
}

/* A budget belongs to a path; other parameters on the same one leave it as it is. */
static void set_budget(struct keeper *k, const struct config_secret *cfg)
{
        if (k->budget && strcmp(k->budget->path, cfg->spec.path) == 0) {
                k->budget->bucket.burst = burst_of(k->budget, cfg->mint_burst);
                return;
        }
        if (k->budget)
                mint_budget_put(&k->all->budgets, k->budget);
        k->budget = NULL;
        k->life.bucket = NULL;
        k->life.in_flight_drew = false; /* the budget that it drew on is gone with the path */
}

bool keeper_set_config(struct keeper *k, const struct config_secret *cfg)
{
        const struct config_secret *old = k->cfg;
        bool same = spec_same(&old->spec, &cfg->spec);

        k->life.config = life_config_of(cfg);
        life_reconfigured(&k->life, keeper_now());
        set_budget(k, cfg);
        if (k->unpublished)
                store_version_judge(k->unpublished, old, cfg);
        k->cfg = cfg;
        if (!same) {
                k->source = source_of(&cfg->spec);
                k->kind_known = k->rechecks_mount = k->tries_config = false;
                life_on_parameters(&k->life);
        }
        keeper_guess_kind(k);
        store_set_config(k->all->ctx.store, k->secret, cfg); /* last: it tells the readers */
        return !same || !rights_same(old, cfg);
}

void keeper_drop_unpublished(struct keeper *k)
{
        if (k->unpublished)
                store_version_done(k->unpublished);
        k->unpublished = mem_free(k->unpublished);
        k->unconfirmed = false;
}

void keeper_mint_over(struct keeper *k)
{
        if (k->mint_holds_token)
                k->asked_with->leases--;
        k->mint_holds_token = false;
}

void keeper_give_up(struct keeper *k)
{
        vault_link_cancel(k->call);
        k->call = NULL;
        keeper_mint_over(k);
        keymaker_cancel(k->key_job);
        k->key_job = NULL;
        if (k->leads_lookup) /* the question is open for the next one */
                mounts_asked(&k->all->mounts, k->asked_about, false);
        k->leads_lookup = false;
        k->asked_about = mem_free(k->asked_about);
}

void keeper_free_wanted(struct keeper *k)
{
        if (!k->wanted)
                return;
        mem_free(k->wanted->name);
        spec_done(&k->wanted->spec);
        k->wanted = mem_free(k->wanted);
}

void keeper_free(struct keeper *k)
{
        *(k->prev ? &k->prev->next : &k->all->first) = k->next;
        if (k->next)
                k->next->prev = k->prev;
        keeper_give_up(k);
        token_unref(k->asked_with);
        loop_timer_free(k->timer);
        life_done(&k->life);
        if (k->budget)
                mint_budget_put(&k->all->budgets, k->budget);
        keeper_drop_unpublished(k);
        keeper_free_wanted(k);
        keypair_free(k->key);
        spec_free(k->asked_for);
        mem_free(k->name);
        mem_free(k->error);
        mem_free(k->revoke_error);
        mem_free(k);
}

void keeper_retire(struct keeper *k)
{
        loop_timer_cancel(k->timer);
        keeper_give_up(k);
        life_done(&k->life);
        k->finished = true;
        loop_timer_in(k->all->reaper, 0);
}

/* What a mint under way makes is in no state yet, and nobody else's: it is waited for, and revoked. */
void keeper_hand_over(struct keeper *k)
{
        k->has_heir = true;
        if (k->call && k->life.in_flight == LIFE_MINT)
                life_done(&k->life);
        else
                keeper_retire(k);
}

void keeper_fail(struct keeper *k, const char *fmt, ...)
{
        char text[512];
        va_list ap;
        bool first;

        va_start(ap, fmt);
        vsnprintf(text, sizeof(text), fmt, ap);
        va_end(ap);
        first = !k->error;
        mem_free(k->error);
        k->error = mem_strdup(text);
        if (first && k->secret)
                store_tell_failing(k->all->ctx.store, k->secret);
}

void keeper_good(struct keeper *k)
{
        k->error = mem_free(k->error);
        k->refreshed_usec = clock_realtime_usec();
}

const struct store_version *keeper_current(const struct keeper *k)
{
        const struct store_version *served = k->secret ? store_current(k->secret) : NULL;

        if (!k->life.has_current || k->unpublished)
                return k->life.has_current ? k->unpublished : NULL;
        return served && served->number == k->life.current.number ? served : NULL;
}

bool keeper_is_outdated(const struct keeper *k)
{
        const struct store_version *v = keeper_current(k);

        return v && v->before;
}

/* A removed block is revoked whoever holds it (rule 14). No implicit secret has a name that a block could have. */
static void follow_holds(struct keeper *k, const struct lease *lease)
{
        bool held = *lease->id != '\0' && !k->has_heir && holds_of(k->all->ctx.store, k->name, lease->number) &&
                    (k->cfg || !parse_is_name(k->name, strlen(k->name)));

        if (held != lease->held)
                life_hold(&k->life, keeper_now(), lease->number, held);
}

/* A block's own setting takes precedence over that of the templates. */
static void follow_renew_at(struct keeper *k)
{
        float renew_at = k->cfg->renew_at > 0 ? k->cfg->renew_at : store_dependents(k->secret)->renew_at;

        if (renew_at == k->life.config.renew_at)
                return;
        k->life.config.renew_at = renew_at;
        life_reconfigured(&k->life, keeper_now());
}

void keeper_follow_outputs(struct keeper *k)
{
        const struct store_dependents *dependents = k->wanted && k->secret ? store_dependents(k->secret) : NULL;

        if (k->life.has_current)
                follow_holds(k, &k->life.current);
        for (size_t i = 0; i < k->life.replaced_len; i++)
                follow_holds(k, &k->life.replaced[i]);
        if (k->secret)
                follow_renew_at(k);
        k->life.retiring = dependents && TAILQ_EMPTY(&dependents->list);
        if (!dependents || k->wanted->required == (dependents->required > 0))
                return;
        k->wanted->required = dependents->required > 0;
        if (!k->wanted->required) /* The agent may be ready now. */
                store_set_config(k->all->ctx.store, k->secret, k->wanted);
}

bool keeper_is_unused(const struct keeper *k)
{
        return k->life.retiring && !k->stopped && !(k->life.has_current && k->life.current.held);
}
