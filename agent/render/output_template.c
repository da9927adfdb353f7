/* agent/render/output_template.c: template blocks as an output: which there are, from the start to the end. */
#include <stdlib.h>
#include <string.h>

#include "agent/output/hook.h"
#include "agent/render/child.h"
#include "agent/render/render.h"
#include "agent/output/place.h"
#include "agent/store/health.h"
#include "agent/store/store.h"
#include "common/clock.h"
#include "common/fs/file_watch.h"
#include "common/log.h"
#include "common/loop/loop.h"
#include "common/mem.h"
#include "common/metrics/metrics.h"
#include "common/name_map.h"
#include "common/parse.h"
#include "common/secret.h"

#define PATIENCE_USEC (5 * USEC_PER_SEC)
#define NAMED_MAX     20

static void on_again(void *arg)
{
        struct render *r = arg;

        r->latest_usec = 0;
        render_set_due(r);
}

static void on_store(struct store_secret *s, enum store_change change, void *arg)
{
        struct renders *all = arg;

        if (store_is_stopping(s)) {
                all->is_ending = true;
                render_wants_stop(all->wants);
        }
        if (change == STORE_FAILING && !all->is_ending) /* commands wait for its templates no longer */
                loop_timer_in(all->commands, 0);
        if (change == STORE_FAILING)
                render_wants_tell(all->wants, s, false, render_on_failing);
        if (store_is_stopping(s) || (change != STORE_NEW && change != STORE_METADATA && change != STORE_LOST))
                return;
        render_wants_tell(all->wants, s, store_is_removed(s), render_on_changed);
        if (render_wants_have_idle(all->wants))
                loop_timer_in(all->timer, 0); /* for the sweep */
}

static void on_commands(void *arg)
{
        render_command_next(arg);
}

static void render_free(struct render *r)
{
        render_wants_drop(r->all->wants, &r->edges);
        target_free(r->target);
        target_free(r->command);
        render_hooks_free(r);
        secret_free(r->variable);
        json_decref(r->saved);
        json_decref(r->earlier);
        loop_timer_free(r->wait);
        file_watch_free(r->watch);
        for (char **file = r->files; file && *file; file++)
                mem_free(*file);
        mem_free(r->files);
        mem_free(r);
}

static void free_old(struct renders *all)
{
        while (all->old_len > 0)
                render_free(all->old[--all->old_len]);
        all->old = mem_free(all->old);
}

static int in_order(const void *a, const void *b)
{
        const struct render *x = *(struct render *const *)a, *y = *(struct render *const *)b;

        return (x->cfg > y->cfg) - (x->cfg < y->cfg); /* of one list in the configuration */
}

/* Return: is all of it done? */
static bool render_some(struct renders *all)
{
        uint64_t end = clock_boottime_usec() + LOOP_SLICE_USEC;
        size_t done = 0;

        if (all->due_len == 0)
                return true;
        qsort(all->due, all->due_len, sizeof(struct render *), in_order);
        for (; done < all->due_len && (done == 0 || clock_boottime_usec() < end); done++) {
                struct render *r = all->due[done];

                r->due = false;
                render_now(r);
        }
        all->due_len -= done;
        if (all->due_len > 0)
                memmove(all->due, all->due + done, all->due_len * sizeof(struct render *));
        return all->due_len == 0;
}

static void on_timer(void *arg)
{
        struct renders *all = arg;

        if (all->is_ending)
                return;
        if (!render_some(all)) {
                loop_timer_in(all->timer, 0);
                return;
        }
        free_old(all);
        render_owed_tell(all);
        render_wants_sweep(all->wants);
        render_command_next(all);
        child_look(all->child);
        if (render_may_give_up(all))
                loop_timer_in(all->judge, 0);
}

static struct render *render_new(struct renders *all, const struct render_config *cfg)
{
        struct render *r = mem_new(sizeof(*r));

        r->all = all;
        r->cfg = cfg;
        r->required = cfg->required && (cfg->error_is_fatal || !all->ctx.ends_once_current);
        r->target = target_new(all->ctx.loop, on_again, r);
        r->command = render_command_new(r);
        render_hooks_new(r);
        if (cfg->quiet_usec > 0)
                r->wait = loop_timer_new(all->ctx.loop, on_again, r);
        return r;
}

/* Of two with one destination the later one wins. */
static void make_all(struct renders *all, const struct config *config)
{
        cleanup_name_map struct name_map *last = NULL;

        all->ctx.config = config;
        all->config = config_part(config, &render_part);
        all->patience_usec = clock_boottime_usec() + PATIENCE_USEC;
        last = name_map_new(all->config->len);
        for (size_t i = 0; i < all->config->len; i++)
                name_map_put(last, all->config->items[i].destination, &all->config->items[i]);
        all->items = mem_array(all->config->len + 1, sizeof(struct render *));
        all->followed = mem_array(all->config->len + 1, sizeof(struct render *));
        all->len = all->followed_len = 0;
        for (size_t i = 0; i < all->config->len; i++) {
                const struct render_config *cfg = &all->config->items[i];

                if (name_map_get(last, cfg->destination) != cfg)
                        continue;
                all->items[all->len] = render_new(all, cfg);
                if (all->items[all->len]->command || all->items[all->len]->hooks)
                        all->followed[all->followed_len++] = all->items[all->len];
                all->len++;
        }
        all->followed = mem_resize(all->followed, all->followed_len + 1, sizeof(struct render *));
}

static void refresh_wanted(const struct renders *all)
{
        void *arg;
        const struct store_control *control = store_control(all->ctx.store, &arg);

        if (control->refresh_wanted)
                control->refresh_wanted(all->config->refresh_usec, arg);
}

static void write_up(struct metric_rows *rows, void *arg)
{
        const struct renders *all = arg;

        for (size_t i = 0; i < all->len; i++)
                metric_row(rows, all->items[i]->complete, all->items[i]->cfg->destination);
}

/* What a killed agent left half-written holds secrets. */
static void sweep_folders(const struct renders *all)
{
        for (size_t i = 0; i < all->len; i++)
                if (!all->items[i]->cfg->is_variable)
                        place_sweep(all->swept, all->items[i]->cfg->destination);
}

/* What an earlier life of the agent saved is there at once: each asks for what it needs before the rest of the state counts as gone. */
static int start(const struct output_context *ctx, void **ret_self)
{
        struct renders *all = mem_new(sizeof(*all));

        all->ctx = *ctx;
        all->swept = json_object();
        all->wants = render_wants_new(ctx->store);
        all->timer = loop_timer_new(ctx->loop, on_timer, all);
        all->judge = loop_timer_new(ctx->loop, render_on_judge, all);
        all->commands = loop_timer_new(ctx->loop, on_commands, all);
        make_all(all, ctx->config);
        sweep_folders(all);
        all->child = child_new(all);
        render_owed_load(all);
        refresh_wanted(all);
        store_subscribe(ctx->store, on_store, all);
        metrics_add_rows(ctx->metrics, METRIC_GAUGE, "leasekeeper_template_up",
                         "1 if the template was rendered with the current versions of its secrets.", "template",
                         write_up, all);
        for (size_t i = 0; i < all->len; i++)
                render_now(all->items[i]);
        loop_timer_in(all->timer, 0);
        *ret_self = all;
        return 0;
}

/* Return: new: the old ones by their destinations, which die with the old configuration. */
static struct name_map *retire(struct renders *all)
{
        struct name_map *there = name_map_new(all->len);

        all->old = mem_resize(all->old, all->old_len + all->len + 1, sizeof(struct render *));
        for (size_t i = 0; i < all->len; i++) {
                struct render *r = all->items[i];

                name_map_put(there, r->cfg->destination, r);
                target_stop(r->target);
                r->wait = loop_timer_free(r->wait);
                r->watch = file_watch_free(r->watch);
                all->old[all->old_len++] = r;
        }
        all->due_len = 0;
        mem_free(all->items);
        mem_free(all->followed);
        return there;
}

/* Whose file is as it was, and whose command has not succeeded yet. */
static void inherit(struct renders *all, const struct name_map *there)
{
        for (size_t i = 0; i < all->len; i++) {
                struct render *r = all->items[i], *old = name_map_get(there, r->cfg->destination);

                if (!old)
                        continue;
                r->saved = old->saved;
                r->earlier = old->earlier;
                old->saved = old->earlier = NULL;
                r->complete = old->complete;
                r->was_written = old->was_written;
                render_wants_inherit(r, &r->edges, old->edges);
                render_command_inherit(r, old);
                render_hooks_inherit(r, old);
        }
}

/* What no other has taken over; the configuration before is alive still. */
static void forget_old(struct renders *all, const struct renders_config *before, const struct name_map *there)
{
        for (size_t i = 0; i < before->len; i++) {
                struct render *old = name_map_get(there, before->items[i].destination);

                if (old->saved)
                        render_owed_forget(all, before->items[i].destination);
                render_hooks_free(old);
                old->cfg = NULL;
        }
}

static void reconfigure(void *self, const struct config *config)
{
        struct renders *all = self;
        const struct renders_config *before = all->config;
        const struct child_config *child = &all->config->child;
        cleanup_name_map struct name_map *there = retire(all);

        make_all(all, config);
        sweep_folders(all);
        child_configured(all->child, child);
        inherit(all, there);
        forget_old(all, before, there);
        all->earlier_told = false;
        refresh_wanted(all);
        render_wants_reconfigure(all->wants, render_on_changed);
        for (size_t i = 0; i < all->len; i++)
                render_set_due(all->items[i]);
        loop_timer_in(all->timer, 0); /* also where there is none any more */
}

/* With -exit-after-auth there is no later: one that is not required has its try too. */
static bool is_waited_for(const struct render *r)
{
        if (!r->all->ctx.ends_once_current)
                return r->required && !r->complete;
        if (!r->complete)
                return r->required || (!target_trouble(r->target) && !render_wants_fail(r->all->wants, r->edges));
        if (r->required)
                return r->owes_command || !render_hooks_are_done(r);
        return r->command_due || r->in_run || (!render_hooks_are_done(r) && !hooks_trouble(r->hooks));
}

static bool is_current(void *self)
{
        const struct renders *all = self;

        for (size_t i = 0; i < all->len; i++)
                if (is_waited_for(all->items[i]))
                        return false;
        return all->due_len == 0 && child_is_current(all->child);
}

static void add_warning(const char *where, const char *text, void *warnings)
{
        (void)where;
        json_array_append_new(warnings, json_string(text));
}

static void warn(void *self, json_t *warnings)
{
        render_warnings(((const struct renders *)self)->config, add_warning, warnings);
}

/* What waits for a secret is not named: the secret is. */
static void troubles(void *self, struct health *h)
{
        const struct renders *all = self;
        size_t n = 0;

        for (size_t i = 0; i < all->len; i++) {
                const struct render *r = all->items[i];
                const char *trouble = target_trouble(r->target),
                           *failure = r->command ? target_trouble(r->command) : NULL;

                if (trouble && ++n <= NAMED_MAX)
                        health_of_agent(h, "template", "a template cannot be rendered", trouble);
                if (failure && ++n <= NAMED_MAX)
                        health_of_agent(h, "template", "a command is failing", failure);
                failure = r->hooks ? hooks_trouble(r->hooks) : NULL;
                if (failure && ++n <= NAMED_MAX)
                        health_of_agent(h, "template", "a hook is failing", failure);
        }
        if (n > NAMED_MAX)
                health_of_agent(h, "template", "more templates are failing",
                                "more templates are failing; see leasekeeper_template_up");
}

static bool is_busy(const struct render *r)
{
        return r->due || r->latest_usec > 0;
}

static bool has_written(void *self, const struct store_secret *s)
{
        return render_wants_have_written(((const struct renders *)self)->wants, s, is_busy);
}

static void write_hooks(const void *self, struct metric_rows *rows)
{
        const struct renders *all = self;

        for (size_t i = 0; i < all->len; i++)
                if (all->items[i]->hooks)
                        hooks_write_rows(all->items[i]->hooks, rows);
}

static bool leave(void *self)
{
        return child_leave(((struct renders *)self)->child);
}

static void stop(void *self)
{
        struct renders *all = self;

        store_unsubscribe(all->ctx.store, on_store, all);
        render_wants_stop(all->wants);
        all->child = child_free(all->child);
        render_command_drop(all);
        free_old(all);
        for (size_t i = 0; i < all->len; i++)
                render_free(all->items[i]);
        mem_free(all->items);
        mem_free(all->followed);
        mem_free(all->due);
        json_decref(all->swept);
        render_wants_free(all->wants);
        loop_timer_free(all->timer);
        loop_timer_free(all->judge);
        loop_timer_free(all->commands);
        mem_free(all);
}

const struct output_kind output_template = {
        .part = &render_part,
        .start = start,
        .reconfigure = reconfigure,
        .is_current = is_current,
        .has_written = has_written,
        .warn = warn,
        .troubles = troubles,
        .write_hooks = write_hooks,
        .leave = leave,
        .stop = stop,
};
