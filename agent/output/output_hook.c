/* agent/output/output_hook.c: the hooks of a secret. They are a target without a file, whose content is the current version. */
#include "agent/config/config.h"
#include "agent/output/target.h"
#include "agent/store/health.h"
#include "common/mem.h"

static struct store_secret *secret_of(const struct target *t)
{
        return t->dependencies ? t->dependencies->secret : NULL;
}

static bool has_on_change(const struct target *t)
{
        return t->delivery.actions_len > 0;
}

static void take_version(struct target *t)
{
        const struct store_version *v = store_current(secret_of(t));
        bool is_changed = v && v->number != t->version;
        cleanup_json json_t *snapshot = NULL;

        if (!v)
                return;
        if (v->lease_id && has_on_change(t))
                snapshot_add(&snapshot, target_name(t), v->number);
        t->version = v->number;
        target_written(t, snapshot, is_changed);
}

/* A hook may be added while a file still has a replaced lease, which the hook's program is then using. */
static void cover_stale_files(struct target *t, struct store_secret *s)
{
        cleanup_json json_t *older = json_object();
        const struct dependency *d;
        const char *key;
        json_t *value;

        TAILQ_FOREACH (d, &store_dependents(s)->list, of_secret) {
                json_t *written = d->target && d->is_stale ? d->target->delivery.written : NULL;

                json_object_foreach (written, key, value) {
                        cleanup_free char *name = snapshot_secret(key);

                        if (strcmp(name, store_name(s)) == 0 && !json_object_get(t->delivery.written, key))
                                json_object_set_nocheck(older, key, value);
                }
        }
        if (json_object_size(older) == 0)
                return;
        delivery_on_older_copy(&t->delivery, older);
        target_save(t);
        actions_wake(t);
}

/* At a start, file blocks are written before the hooks exist. */
static void cover_rewritten_files(struct store_secret *s)
{
        const struct dependency *d;

        TAILQ_FOREACH (d, &store_dependents(s)->list, of_secret)
                if (d->target)
                        target_repeat_hooks(d->target);
}

static void on_secret(struct dependency *d, enum store_change change)
{
        if (change == STORE_NEW)
                take_version(d->target);
        else if (change == STORE_LOST && (store_is_removed(d->secret) || store_is_stopping(d->secret)))
                target_reset(d->target);
}

static bool may_run(const struct target *t)
{
        struct store_secret *s = secret_of(t);

        return s && store_current(s) && !dependency_unwritten(s);
}

static json_t *describe(const struct target *t, bool is_writing)
{
        (void)is_writing;
        return has_on_change(t) ? json_pack("{s:I}", "version", (json_int_t)t->version) : NULL;
}

static const struct target_kind kind = {.prefix = "secret:",
                                        .size = sizeof(struct target),
                                        .follows_files = true,
                                        .on_secret = on_secret,
                                        .may_run = may_run,
                                        .describe = describe};

static void reconfigure(void *self, const struct config *config)
{
        struct target_group *g = self;

        target_group_begin(g, config, config->secrets_len);
        for (size_t i = 0; i < config->secrets_len; i++) {
                const struct config_secret *cfg = &config->secrets[i];
                struct store_secret *s = cfg->hooks.len > 0 ? store_find(g->all->ctx.store, cfg->name) : NULL;
                cleanup_json json_t *record = NULL;
                struct target *t = s ? target_claim(g, cfg->name, &record) : NULL;

                if (!t)
                        continue;
                /* A hook that is added later does not run for the version that is already there. */
                if (!json_u64(record, "version", &t->version) && store_current(s))
                        t->version = store_current(s)->number;
                t->is_required = true;
                target_set_actions(t, NULL, &cfg->hooks);
                dependency_add(t, s)->is_stale = false;
                batch_on_dependencies(t);
                take_version(t);
                cover_stale_files(t, s);
                cover_rewritten_files(s);
        }
        target_group_end(g);
}

static int start(const struct output_context *ctx, void **ret_self)
{
        *ret_self = target_group_new(ctx->targets, &kind);
        reconfigure(*ret_self, ctx->config);
        return 0;
}

/* A hook may itself wait until the agent is ready, so hooks delay only the end of -exit-after-auth. */
static bool is_current(void *self)
{
        const struct target_group *g = self;

        for (size_t i = 0; g->all->ctx.ends_once_current && i < g->len; i++) {
                const struct target *t = g->items[i];

                if (alerts_status(t) != ACTIONS_DONE)
                        return false;
                delivery_foreach(a, &t->delivery) if (a->is_pending && (a->is_running || may_run(t))) return false;
        }
        return true;
}

static void troubles(void *self, struct health *h)
{
        const struct target_group *g = self;

        for (size_t i = 0; i < g->len; i++) {
                const struct target *t = g->items[i], *file = NULL;
                struct store_secret *s = secret_of(t);
                cleanup_free char *failure = actions_report(t, false);
                cleanup_free char *wait = NULL;

                if (s && failure)
                        health_of_secret(h, store_config(s), "a hook is failing", failure);
                else if (s && has_on_change(t) && delivery_status(&t->delivery) == ACTIONS_PENDING)
                        file = dependency_unwritten(s);
                if (!file || file->is_queued || file->delivery.state == DELIVERY_WRITTEN)
                        continue;
                wait = mem_printf("on_change is waiting until %s can be written", target_name(file));
                health_of_secret(h, store_config(s), "a hook is waiting for a file", wait);
        }
}

const struct output_kind output_hook = {.start = start,
                                        .reconfigure = reconfigure,
                                        .is_current = is_current,
                                        .troubles = troubles,
                                        .stop = target_group_free};
