/* agent/output/hook.c: the hooks of one thing: which run, with which version each succeeded, what fails. */
#include "agent/output/hook.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "agent/config/config.h"
#include "agent/output/output.h"
#include "agent/output/target.h"
#include "agent/runner/runner_turn.h"
#include "agent/store/store.h"
#include "common/log.h"
#include "common/mem.h"
#include "common/metrics/metrics.h"

#define PIECE_MAX 1024
#define TRIES_MAX 4 /* some seconds, but for what hangs */

struct hook {
        struct hooks *all;
        const struct config_hook *cfg;
        struct target
                *target; /* its version: with which it succeeded last; of on_failure: how often it was wanted then */
        uint64_t wanted, running; /* the same */
        unsigned failures;        /* since it succeeded last */
        struct runner_turn *turn; /* NULL: it neither runs nor waits for its turn */
};

struct hooks {
        struct output_context ctx;
        const char *name;
        void (*on_done)(void *arg);
        void *arg;
        struct hook **items; /* in the order of the configuration */
        size_t len;
        uint64_t version; /* the current one; 0: none */
        uint64_t failures;
};

struct hooks *hooks_new(const struct output_context *ctx, const char *name, void (*on_done)(void *arg), void *arg)
{
        struct hooks *h = mem_new(sizeof(*h));

        *h = (struct hooks){.ctx = *ctx, .name = name, .on_done = on_done, .arg = arg};
        return h;
}

static const char *kind_of(const struct hook *k)
{
        return k->cfg->on_failure ? "on_failure" : "on_change";
}

/* --- a run --- */

static void pursue(struct hook *k);

/* With -exit-after-auth somebody waits for the process's end. */
static void give_up(const struct hook *k)
{
        void *arg;
        const struct store_control *control = store_control(k->all->ctx.store, &arg);

        control->give_up(target_trouble(k->target), arg);
}

static void fail(struct hook *k, const char *trouble)
{
        const char *kept =
                k->cfg->on_failure ? "" : "the last version that it succeeded with is kept until it expires; ";

        if (target_fail(k->target, mem_printf("%s \"%s\" failed: %s", kind_of(k), k->cfg->text, trouble)))
                log_error("%s: %s; %sretrying at least once a minute", k->all->name, target_trouble(k->target), kept);
        if (++k->failures >= TRIES_MAX && k->all->ctx.ends_once_current)
                give_up(k);
}

/* In pieces that fit into a line of the log, cut between lines where there are any. */
static void log_output(const struct hook *k, const struct runner_end *end)
{
        const char *text = end->output;

        for (size_t left = end->output_len; left > 0;) {
                size_t len = left < PIECE_MAX ? left : PIECE_MAX, shown;
                const char *last = len < left ? memrchr(text, '\n', len) : NULL;

                if (last)
                        len = (size_t)(last - text) + 1;
                shown = text[len - 1] == '\n' ? len - 1 : len;
                log_info("%s: %s \"%s\" output: %.*s", k->all->name, kind_of(k), k->cfg->text, (int)shown, text);
                text += len;
                left -= len;
        }
}

static void on_end(const struct runner_end *end, void *arg)
{
        cleanup_free char *trouble = runner_end_trouble(end);
        struct hook *k = arg;
        struct hooks *h = k->all;
        bool is_change = !k->cfg->on_failure;

        k->turn = NULL;
        log_output(k, end);
        if (trouble) {
                fail(k, trouble);
                return;
        }
        (void)target_succeed(k->target, k->running);
        k->failures = 0;
        log_info("%s: %s \"%s\" succeeded", h->name, kind_of(k), k->cfg->text);
        pursue(k);
        if (is_change)
                h->on_done(h->arg);
}

/* What is no program gets no environment: the same signal for several secrets is one command then. */
static void run(struct hook *k)
{
        cleanup_free char *name = mem_printf("LEASEKEEPER_NAME=%s", k->all->name);
        cleanup_free char *version = mem_printf("LEASEKEEPER_VERSION=%" PRIu64, k->all->version);
        const char *const env[] = {RUNNER_PATH, name, version, NULL};
        const struct runner_command command = {.argv = (const char *const *)k->cfg->argv,
                                               .pid_file = k->cfg->pid_file,
                                               .signo = k->cfg->signo,
                                               .unit = k->cfg->unit,
                                               .action = k->cfg->unit ? k->cfg->action : NULL,
                                               .env = k->cfg->argv ? env : NULL,
                                               .timeout_usec = k->cfg->timeout_usec};

        k->running = k->wanted;
        k->turn = runner_turn_take(k->all->ctx.turns, &command, on_end, k);
}

static bool is_done(const struct hook *k)
{
        return k->wanted == 0 || target_version(k->target) == k->wanted;
}

static void pursue(struct hook *k)
{
        if (!k->turn && !is_done(k))
                run(k);
}

static void on_again(void *arg)
{
        pursue(arg);
}

void hooks_changed(struct hooks *h, uint64_t version)
{
        h->version = version;
        for (size_t i = 0; i < h->len; i++) {
                if (h->items[i]->cfg->on_failure)
                        continue;
                h->items[i]->wanted = version;
                pursue(h->items[i]);
        }
}

void hooks_failing(struct hooks *h)
{
        h->failures++;
        for (size_t i = 0; i < h->len; i++) {
                if (!h->items[i]->cfg->on_failure)
                        continue;
                h->items[i]->wanted = h->failures;
                pursue(h->items[i]);
        }
}

/* --- what was done before --- */

json_t *hooks_save(const struct hooks *h)
{
        json_t *list = json_array();

        for (size_t i = 0; i < h->len; i++)
                if (!h->items[i]->cfg->on_failure)
                        json_array_append_new(list, json_pack("{s:s, s:I}", "hook", h->items[i]->cfg->text, "version",
                                                              (json_int_t)target_version(h->items[i]->target)));
        return list;
}

static bool is_configured(const struct hooks *h, const char *text)
{
        for (size_t i = 0; i < h->len; i++)
                if (!h->items[i]->cfg->on_failure && strcmp(h->items[i]->cfg->text, text) == 0)
                        return true;
        return false;
}

/* A new hook stands for those that are gone: who corrects one that failed wants it to run. */
static uint64_t version_before(const struct hooks *h, const json_t *saved, const char *text)
{
        uint64_t version, oldest = h->version;
        size_t i;
        json_t *item;

        json_array_foreach (saved, i, item) {
                const char *of = json_str(item, "hook");

                if (!of || !json_u64(item, "version", &version))
                        continue;
                if (strcmp(of, text) == 0)
                        return version;
                if (version < oldest && !is_configured(h, of))
                        oldest = version;
        }
        return oldest;
}

void hooks_adopt(struct hooks *h, uint64_t version, const json_t *saved)
{
        h->version = version;
        for (size_t i = 0; i < h->len; i++)
                if (!h->items[i]->cfg->on_failure)
                        (void)target_succeed(h->items[i]->target, version_before(h, saved, h->items[i]->cfg->text));
}

/* --- which there are --- */

static void hook_free(struct hook *k)
{
        runner_turn_drop(k->turn);
        target_free(k->target);
        mem_free(k);
}

static struct hook *take_old(struct hook **old, size_t len, const struct config_hook *cfg)
{
        for (size_t i = 0; i < len; i++) {
                struct hook *k = old[i];

                if (!k || k->cfg->on_failure != cfg->on_failure || strcmp(k->cfg->text, cfg->text) != 0)
                        continue;
                old[i] = NULL;
                return k;
        }
        return NULL;
}

static struct hook *hook_new(struct hooks *h)
{
        struct hook *k = mem_new(sizeof(*k));

        k->all = h;
        k->target = target_new(h->ctx.loop, on_again, k);
        return k;
}

void hooks_configure(struct hooks *h, const struct config_hooks *config)
{
        cleanup_json json_t *saved = hooks_save(h);
        cleanup_free struct hook **old = h->items;
        cleanup_free bool *is_new = mem_array(config->len + 1, sizeof(*is_new));
        size_t old_len = h->len;

        h->items = mem_array(config->len + 1, sizeof(struct hook *));
        h->len = config->len;
        for (size_t i = 0; i < h->len; i++) {
                h->items[i] = take_old(old, old_len, &config->items[i]);
                is_new[i] = !h->items[i];
                if (is_new[i])
                        h->items[i] = hook_new(h);
                h->items[i]->cfg = &config->items[i];
        }
        for (size_t i = 0; i < old_len; i++)
                if (old[i])
                        hook_free(old[i]);
        for (size_t i = 0; i < h->len; i++)
                if (is_new[i] && !config->items[i].on_failure)
                        (void)target_succeed(h->items[i]->target, version_before(h, saved, config->items[i].text));
}

void hooks_set_fatal(struct hooks *h, bool is_fatal)
{
        h->ctx.ends_once_current = is_fatal;
}

struct hooks *hooks_free(struct hooks *h)
{
        if (!h)
                return NULL;
        for (size_t i = 0; i < h->len; i++)
                hook_free(h->items[i]);
        mem_free(h->items);
        return mem_free(h);
}

/* --- for others to see --- */

bool hooks_are_done(const struct hooks *h)
{
        for (size_t i = 0; i < h->len; i++)
                if (h->items[i]->turn || !is_done(h->items[i]))
                        return false;
        return true;
}

const char *hooks_trouble(const struct hooks *h)
{
        for (size_t i = 0; i < h->len; i++)
                if (target_trouble(h->items[i]->target))
                        return target_trouble(h->items[i]->target);
        return NULL;
}

size_t hooks_len(const struct hooks *h)
{
        return h->len;
}

uint64_t hooks_used_version(const struct hooks *h, size_t i)
{
        return h->items[i]->cfg->on_failure ? 0 : target_version(h->items[i]->target);
}

void hooks_write_rows(const struct hooks *h, struct metric_rows *rows)
{
        size_t of_kind[2] = {0}; /* each kind is counted by itself */

        for (size_t i = 0; i < h->len; i++) {
                const struct hook *k = h->items[i];
                char index[24];

                snprintf(index, sizeof(index), "%zu", of_kind[k->cfg->on_failure]++);
                metric_row(rows, !target_trouble(k->target), h->name, kind_of(k), index);
        }
}
