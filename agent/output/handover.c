/*
 * agent/output/handover.c: passes the work of actions that are gone to the remaining actions on the same secrets. An action is
 * gone when a reload or restart removes it or its target, or when its record is lost.
 *
 * A new template names its secrets only when it runs. Until then the leases are held under HOLDER, and saved like a record.
 */
#include "agent/output/target.h"

#include "agent/config/config.h"
#include "agent/keeper/demand.h"
#include "agent/output/place.h"
#include "agent/state/records.h"
#include "agent/store/holds.h"
#include "common/log.h"
#include "common/mem.h"

#define HOLDER  "removed"
#define PENDING 0 /* Not a version: NAME@0 in the snapshot says that an action on this secret still had to run. */

static void set_orphans(struct targets *all, json_t *snapshot)
{
        cleanup_json json_t *record = snapshot ? json_pack("{s:O}", "written", snapshot) : NULL;

        holds_set(all->ctx.store, HOLDER, &all->orphans, snapshot);
        target_put_record(all, HOLDER, record, &all->orphans_digest);
}

void handover_begin(struct targets *all)
{
        cleanup_json json_t *record = records_claim(all->records, HOLDER, &all->orphans_digest);

        holds_set(all->ctx.store, HOLDER, &all->orphans, json_object_get(record, "written"));
}

void handover_add(struct targets *all, const struct target *t, json_t *holds, bool is_pending)
{
        cleanup_json json_t *orphans = NULL;
        const char *key;
        json_t *unused;

        for (const struct dependency *d = t && is_pending ? t->dependencies : NULL; d; d = d->next)
                if (d->secret)
                        snapshot_add(&orphans, store_name(d->secret), PENDING);
        json_object_foreach (is_pending ? holds : NULL, key, unused) {
                cleanup_free char *name = snapshot_secret(key);

                snapshot_add(&orphans, name, PENDING);
        }
        snapshot_merge(&orphans, holds);
        if (!orphans)
                return;
        if (!all->removed)
                all->removed = json_object();
        json_object_update(all->removed, orphans);
}

void handover_hold(struct targets *all)
{
        snapshot_merge(&all->removed, all->orphans);
        if (all->removed)
                set_orphans(all, all->removed);
        snapshot_set(&all->removed, NULL);
}

static void inherit(struct target *t, json_t *applied, bool is_unknown)
{
        delivery_inherit(&t->delivery, applied, is_unknown);
        target_save(t);
        actions_wake(t);
}

static void pass_to_dependents(struct store_secret *s, json_t *applied)
{
        struct dependency *d;

        TAILQ_FOREACH (d, &store_dependents(s)->list, of_secret)
                if (d->target)
                        inherit(d->target, applied, false);
}

static bool is_version(const char *key, const char *name, uint64_t number)
{
        cleanup_free char *other = snapshot_key(name, number);

        return strcmp(key, other) == 0;
}

/* A block that makes the same request takes the place of an implicit secret, so its actions count too. */
static void pass_on(struct store *store, const char *key)
{
        cleanup_free char *name = snapshot_secret(key);
        struct store_secret *s = store_find(store, name);
        const struct config_secret *cfg = s ? store_config(s) : NULL;
        cleanup_json json_t *applied = is_version(key, name, PENDING) ? NULL : json_pack("{s:b}", key, true);

        if (!s)
                return;
        if (!store_current(s) || !is_version(key, name, store_current(s)->number))
                pass_to_dependents(s, applied);
        for (struct store_secret *block = NULL;
             cfg->origin == ORIGIN_IMPLICIT && (block = store_next_at(store, cfg->spec.path, block));)
                if (block != s && spec_same(&store_config(block)->spec, &cfg->spec))
                        pass_to_dependents(block, applied);
}

/* A pending run may be that of a closed template, so it waits until the configuration is corrected. */
static bool must_wait(const struct targets *all, const char *key)
{
        cleanup_free char *name = snapshot_secret(key);

        return all->ctx.config->has_closed_template && is_version(key, name, PENDING);
}

void handover_settle(struct targets *all)
{
        cleanup_json json_t *waiting = NULL;
        const char *key;
        json_t *unused;

        for (const struct target_group *g = all->groups; g; g = g->next)
                if (!TAILQ_EMPTY(&g->queue))
                        return;
        json_object_foreach (all->orphans, key, unused) {
                cleanup_free char *name = must_wait(all, key) ? snapshot_secret(key) : NULL;

                if (name)
                        snapshot_add(&waiting, name, PENDING);
                else
                        pass_on(all->ctx.store, key);
        }
        if (all->orphans || all->orphans_digest)
                set_orphans(all, waiting);
}

/* Any live lease of the target's secrets may be in its file or in use. */
static void recover(struct target *t, bool is_damaged)
{
        cleanup_json json_t *leases = NULL;
        bool has_replaced = false;
        struct fs_owner unused;

        for (const struct dependency *d = t->dependencies; d && t->group->all->ctx.keepers; d = d->next) {
                cleanup_json json_t *own = d->secret ? keepers_leases(d->secret) : NULL;

                has_replaced = has_replaced || json_object_size(own) > 1;
                snapshot_merge(&leases, own);
        }
        if ((!is_damaged && !has_replaced) || (t->has_file && place_stamp(target_name(t), 0, &unused) == 0))
                return;
        if (t->has_file && t->delivery.state != DELIVERY_WRITTEN)
                snapshot_merge(&t->delivery.written, leases);
        if (t->has_file && t->delivery.actions_len == 0)
                holds_note_unconfirmed(t->group->all->ctx.store, leases, NULL);
        inherit(t, leases, true);
}

/* If records are merely missing because the disk was full, no action runs unless a replaced lease depends on it. */
void handover_recover(struct targets *all)
{
        enum records_trust trust = records_trust(all->records);

        if (trust == RECORDS_DAMAGED)
                log_warn("the records of the outputs are damaged; running every command and hook once, and keeping the "
                         "leases "
                         "until they succeed");
        for (const struct target_group *g = trust == RECORDS_WHOLE ? NULL : all->groups; g; g = g->next)
                for (size_t i = 0; i < g->len && !g->kind->is_transient; i++)
                        recover(g->items[i], trust == RECORDS_DAMAGED);
}
