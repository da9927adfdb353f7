/*
 * agent/output/output_hook.c: the hooks of secrets and certificates: when they run, what the state remembers of them (hooks-NAME.json in
 * state_dir), and which versions are kept for their sake.
 */
#include "agent/output/output.h"

#include <errno.h>
#include <string.h>
#include <unistd.h>

#include "agent/config/config.h"
#include "agent/output/hook.h"
#include "agent/store/health.h"
#include "agent/store/store.h"
#include "common/fs/fs.h"
#include "common/log.h"
#include "common/loop/loop.h"
#include "common/mem.h"
#include "common/metrics/metrics.h"
#include "common/name_map.h"
#include "common/parse.h"

#define PREFIX    "hooks-"
#define SUFFIX    ".json"
#define FILE_MAX  ((size_t)1 << 20)
#define LOOK_USEC USEC_PER_SEC /* whether files that could not be written are there now */

struct watched { /* a secret with hooks */
        struct output_hook *out;
        char *name;
        struct hooks *hooks; /* NULL: the secret has left the store */
        uint64_t *held;      /* the versions that programs use */
        size_t held_len;
        bool waits; /* for its files */
        bool is_configured;
};

struct output_hook {
        struct output_context ctx;
        struct watched **items;
        size_t len;
        struct name_map *by_name;
        struct loop_timer *look;
};

/* --- what the state remembers --- */

static char *path_of(const struct output_hook *out, const char *name)
{
        return mem_printf("%s/" PREFIX "%s" SUFFIX, out->ctx.config->state_dir, name);
}

static void save(const struct watched *w)
{
        const struct fs_owner owner = {.uid = (uid_t)-1, .gid = (gid_t)-1, .mode = 0600};
        cleanup_json json_t *top =
                json_pack("{s:i, s:o}", "format", OUTPUT_RECORD_FORMAT, "hooks", hooks_save(w->hooks));
        cleanup_free char *path = path_of(w->out, w->name), *text = json_write(top, false);
        int err = w->out->ctx.config->state_dir ? fs_write_whole(path, text, strlen(text), &owner) : 0;

        if (err < 0)
                log_warn("%s: %s: %s; after a restart its hooks may run once more", w->name, path, strerror(-err));
}

static json_t *load(const struct output_hook *out, const char *name)
{
        cleanup_free char *path = path_of(out, name), *text = NULL;
        cleanup_json json_t *top = NULL;
        char error[80];
        size_t len;

        if (out->ctx.config->state_dir && fs_read_whole(path, FILE_MAX, &text, &len) == 0)
                top = json_read(text, len, error, sizeof(error));
        return json_incref(json_object_get(top, "hooks"));
}

static void forget_file(const struct output_hook *out, const char *name)
{
        cleanup_free char *path = path_of(out, name);

        if (out->ctx.config->state_dir && unlink(path) < 0 && errno != ENOENT)
                log_warn("%s: %s", path, strerror(errno));
}

/* Of secrets that left the configuration, or have no hooks any more, while the agent was down. */
static void sweep(const struct output_hook *out)
{
        char **names = out->ctx.config->state_dir ? fs_list_names(out->ctx.config->state_dir, PREFIX, SUFFIX) : NULL;

        for (size_t i = 0; names && names[i]; i++) {
                if (!name_map_get(out->by_name, names[i]))
                        forget_file(out, names[i]);
                mem_free(names[i]);
        }
        mem_free(names);
}

/* --- which versions are in use --- */

static bool is_among(const uint64_t *list, size_t len, uint64_t version)
{
        while (len > 0 && list[len - 1] != version)
                len--;
        return len > 0;
}

/* What a program was told of last is held before what it had before is let go. */
static void hold(struct watched *w, struct store_secret *s)
{
        size_t hooks = w->hooks ? hooks_len(w->hooks) : 0, len = 0;
        uint64_t *used = mem_array(hooks + 1, sizeof(*used));
        cleanup_free uint64_t *before = w->held;
        size_t before_len = w->held_len;

        for (size_t i = 0; i < hooks; i++) {
                uint64_t version = hooks_used_version(w->hooks, i);

                if (version > 0 && !is_among(used, len, version))
                        used[len++] = version;
        }
        w->held = used;
        w->held_len = len;
        for (size_t i = 0; i < len; i++)
                store_hold_version(w->out->ctx.store, s, used[i], STORE_HOOK, true);
        for (size_t i = 0; i < before_len; i++)
                if (!is_among(used, len, before[i]))
                        store_hold_version(w->out->ctx.store, s, before[i], STORE_HOOK, false);
}

static void on_done(void *arg)
{
        struct watched *w = arg;
        struct store_secret *s = store_find(w->out->ctx.store, w->name);

        save(w);
        if (s)
                hold(w, s);
}

/* --- when they run --- */

static void look(struct watched *w, const struct store_secret *s)
{
        const struct store_version *v = store_current(s);

        w->waits = v && !outputs_have_written(w->out->ctx.outputs, s);
        if (w->waits)
                loop_timer_in(w->out->look, LOOK_USEC);
        else if (v)
                hooks_changed(w->hooks, v->number);
}

static void on_look(void *arg)
{
        struct output_hook *out = arg;

        for (size_t i = 0; i < out->len; i++) {
                struct store_secret *s = out->items[i]->waits ? store_find(out->ctx.store, out->items[i]->name) : NULL;

                if (s && out->items[i]->hooks)
                        look(out->items[i], s);
        }
}

static void on_change(struct store_secret *s, enum store_change change, void *arg)
{
        struct output_hook *out = arg;
        struct watched *w = name_map_get(out->by_name, store_name(s));

        if (!w || !w->hooks)
                return;
        if (change == STORE_NEW) {
                look(w, s);
        } else if (change == STORE_FAILING) {
                hooks_failing(w->hooks);
        } else if (change == STORE_LOST && (store_is_removed(s) || store_is_stopping(s))) {
                w->hooks = hooks_free(w->hooks);
                forget_file(out, w->name);
        }
}

/* --- which there are --- */

static struct watched *watched_new(struct output_hook *out, const struct config_secret *cfg)
{
        struct watched *w = mem_new(sizeof(*w));

        w->out = out;
        w->name = mem_strdup(cfg->name);
        w->hooks = hooks_new(&out->ctx, w->name, on_done, w);
        return w;
}

static void watched_free(struct watched *w)
{
        hooks_free(w->hooks);
        mem_free(w->held);
        mem_free(w->name);
        mem_free(w);
}

/* Its secret is still there, but no program is told of it any more. */
static void drop(struct watched *w)
{
        struct store_secret *s = store_find(w->out->ctx.store, w->name);

        w->hooks = hooks_free(w->hooks);
        if (s)
                hold(w, s);
        forget_file(w->out, w->name);
        watched_free(w);
}

static void adopt(struct watched *w, const struct config_hooks *cfg)
{
        cleanup_json json_t *saved = load(w->out, w->name);
        const struct store_secret *s = store_find(w->out->ctx.store, w->name);
        const struct store_version *v = s ? store_current(s) : NULL;

        hooks_configure(w->hooks, cfg);
        hooks_adopt(w->hooks, v ? v->number : 0, saved);
}

/* The old configuration is alive still. */
static void configure(struct output_hook *out, const struct config *config)
{
        struct name_map *known = out->by_name;
        struct watched **old = out->items;
        size_t old_len = out->len;

        out->by_name = name_map_new(old_len);
        out->items = mem_array(config->secrets_len + 1, sizeof(struct watched *));
        out->len = 0;
        out->ctx.config = config;
        for (size_t i = 0; i < config->secrets_len; i++) {
                const struct config_secret *cfg = &config->secrets[i];
                struct watched *w = cfg->hooks.len > 0 ? name_map_get(known, cfg->name) : NULL;

                if (cfg->hooks.len == 0)
                        continue;
                if (w && w->hooks) {
                        hooks_configure(w->hooks, &cfg->hooks);
                } else {
                        w = watched_new(out, cfg);
                        adopt(w, &cfg->hooks);
                }
                w->is_configured = true;
                out->items[out->len++] = w;
                name_map_put(out->by_name, w->name, w);
        }
        for (size_t i = 0; i < old_len; i++) {
                if (!old[i]->is_configured)
                        drop(old[i]);
        }
        name_map_free(known);
        mem_free(old);
}

static void look_at_all(struct output_hook *out)
{
        for (size_t i = 0; i < out->len; i++) {
                struct watched *w = out->items[i];
                struct store_secret *s = store_find(out->ctx.store, w->name);

                w->is_configured = false; /* until the next configuration says so */
                save(w);
                if (!s)
                        continue;
                hold(w, s);
                look(w, s);
        }
}

/* --- life --- */

static void write_rows(struct metric_rows *rows, void *arg)
{
        const struct output_hook *out = arg;

        for (size_t i = 0; i < out->len; i++)
                if (out->items[i]->hooks)
                        hooks_write_rows(out->items[i]->hooks, rows);
        outputs_write_hooks(out->ctx.outputs, rows);
}

static int hook_start(const struct output_context *ctx, void **ret_self)
{
        struct output_hook *out = mem_new(sizeof(*out));

        out->ctx = *ctx;
        out->look = loop_timer_new(ctx->loop, on_look, out);
        out->by_name = name_map_new(0);
        configure(out, ctx->config);
        sweep(out);
        store_subscribe(ctx->store, on_change, out);
        look_at_all(out);
        if (ctx->metrics)
                metrics_add_rows(
                        ctx->metrics, METRIC_GAUGE, "leasekeeper_hook_up",
                        "0 while an on_change or on_failure hook is failing, otherwise 1. The index starts at 0.",
                        "name,kind,index", write_rows, out);
        *ret_self = out;
        return 0;
}

static void hook_reconfigure(void *self, const struct config *config)
{
        configure(self, config);
        look_at_all(self);
}

/* A program may itself wait until the agent is ready: it holds back the end of -exit-after-auth alone. */
static bool hook_is_current(void *self)
{
        const struct output_hook *out = self;

        for (size_t i = 0; out->ctx.ends_once_current && i < out->len; i++)
                if (out->items[i]->hooks && (out->items[i]->waits || !hooks_are_done(out->items[i]->hooks)))
                        return false;
        return true;
}

static void hook_troubles(void *self, struct health *h)
{
        const struct output_hook *out = self;

        for (size_t i = 0; i < out->len; i++) {
                const struct watched *w = out->items[i];
                const char *trouble = w->hooks ? hooks_trouble(w->hooks) : NULL;
                const struct store_secret *s = trouble ? store_find(out->ctx.store, w->name) : NULL;

                if (s)
                        health_of_secret(h, store_config(s), "a hook is failing", trouble);
        }
}

static void hook_stop(void *self)
{
        struct output_hook *out = self;

        store_unsubscribe(out->ctx.store, on_change, out);
        for (size_t i = 0; i < out->len; i++)
                watched_free(out->items[i]);
        mem_free(out->items);
        name_map_free(out->by_name);
        loop_timer_free(out->look);
        mem_free(out);
}

const struct output_kind output_hook = {
        .start = hook_start,
        .reconfigure = hook_reconfigure,
        .is_current = hook_is_current,
        .troubles = hook_troubles,
        .stop = hook_stop,
};
