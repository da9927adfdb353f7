/* agent/output/action.c: runs the pending commands and hooks of all targets, in order, and equal ones only once. */
#include "agent/output/target.h"

#include <inttypes.h>
#include <stdio.h>

#include "agent/config/config.h"
#include "agent/output/place.h"
#include "common/clock.h"
#include "common/log.h"
#include "common/loop/loop.h"
#include "common/mem.h"
#include "common/metrics/metrics.h"

#define LOG_PIECE_MAX  1024
#define ONE_SHOT_TRIES 4

#define lane_foreach(lane, t, a)                                                                                       \
        TAILQ_FOREACH (t, &(lane)->all->busy, busy)                                                                    \
        delivery_foreach(a, &(t)->delivery) if (((a)->role == ACTION_COMMAND) == (lane)->is_commands)

static const char *role_text(const struct action *a)
{
        return a->role == ACTION_ALERT ? "on_failure" : "on_change";
}

/* --- the end of a run --- */

/* Log in pieces that fit a log line, cut at line breaks where possible. */
static void log_output(const struct target *t, const struct action *a, const struct runner_end *end)
{
        const char *text = end->output;

        for (size_t left = end->output_len, len; left > 0; text += len, left -= len) {
                const char *last = left > LOG_PIECE_MAX ? memrchr(text, '\n', LOG_PIECE_MAX) : NULL;

                len = last ? (size_t)(last - text) + 1 : usec_min(left, LOG_PIECE_MAX);
                log_info("%s: %s \"%s\" output: %.*s", target_name(t), role_text(a), a->id,
                         (int)len - (text[len - 1] == '\n'), text);
        }
}

/* Return: new: the action's error; NULL. A command that many templates share is logged for the first of them only. */
static char *report(const struct target *t, const struct action *a, const char *failure, bool is_first)
{
        const char *name = target_name(t);
        char *error;

        if (!failure && a->role != ACTION_COMMAND)
                log_info("%s: %s \"%s\" succeeded", name, role_text(a), a->id);
        else if (!failure && a->error && is_first)
                log_info("template %s: the command succeeded after an earlier failure", name);
        if (!failure)
                return NULL;
        error = a->role == ACTION_COMMAND ? mem_printf("the command of template %s failed: %s", name, failure)
                                          : mem_printf("%s \"%s\" failed: %s", role_text(a), a->id, failure);
        if (!a->error && a->role != ACTION_COMMAND)
                log_error("%s: %s; %sretrying at least once a minute", name, error,
                          a->role == ACTION_HOOK ? "the lease that the program uses is kept until it expires; " : "");
        else if (!a->error && is_first)
                log_error("%s; retrying at least once a minute", error);
        return error;
}

static void on_end(const struct runner_end *end, void *arg)
{
        const struct instant now = {.boot_usec = clock_boottime_usec(), .random = backoff_random()};
        cleanup_free char *failure = runner_end_trouble(end), *fatal = NULL;
        struct action_lane *lane = arg;
        const struct output_context *ctx = &lane->all->ctx;
        bool is_first = true;
        struct target *t;

        lane->run = NULL;
        lane_foreach(lane, t, a)
        {
                if (!a->is_running)
                        continue;
                log_output(t, a, end);
                /* An action may edit or remove its file. Restoring that file would run the action again and again. */
                if (!failure && a->role != ACTION_ALERT && a->found_file_intact && !a->is_outdated)
                        t->stamp = place_stamp(target_name(t));
                delivery_on_end(&t->delivery, a, now, report(t, a, failure, is_first));
                is_first = false;
                if (ctx->ends_once_current && t->is_required && !lane->is_commands &&
                    a->backoff.failures >= ONE_SHOT_TRIES && !fatal)
                        fatal = mem_strdup(a->error);
                target_save(t);
                loop_timer_in(t->group->timer, 0);
        }
        loop_timer_in(lane->all->timer, 0);
        if (fatal)
                store_give_up(ctx->store, fatal);
}

/* --- the start of a run --- */

static struct runner_run *run_hook(struct action_lane *lane, const struct target *t, const struct config_hook *hook)
{
        cleanup_free char *name = mem_printf("LEASEKEEPER_NAME=%s", target_name(t));
        cleanup_free char *version = mem_printf("LEASEKEEPER_VERSION=%" PRIu64, t->version);
        const char *const env[] = {RUNNER_PATH, name, version, NULL};
        const struct runner_command command = {.argv = (const char *const *)hook->argv,
                                               .pid_file = hook->pid_file,
                                               .signo = hook->signo,
                                               .unit = hook->unit,
                                               .action = hook->unit ? hook->action : NULL,
                                               .env = hook->argv ? env : NULL,
                                               .timeout_usec = hook->timeout_usec};

        return runner_run(lane->all->ctx.runner, &command, on_end, lane);
}

static bool may_run(const struct target *t, const struct action *a)
{
        return a->role == ACTION_ALERT || !t->group->kind->may_run || t->group->kind->may_run(t);
}

/* One run serves all equal actions. Programs run as hooks of different targets are not equal: their environments differ. */
static void start(struct action_lane *lane, const struct target *owner, const struct action *first)
{
        const struct config_hook *hook = first->config;
        struct target *t;

        lane_foreach(lane, t, a)
        {
                if ((t != owner && hook && hook->argv) || delivery_action_due(&t->delivery, a) == USEC_NEVER ||
                    strcmp(a->id, first->id) != 0 || !may_run(t, a))
                        continue;
                delivery_on_start(&t->delivery, a);
                a->found_file_intact = t->check_usec > 0 && place_stamp(target_name(t)) == t->stamp;
        }
        lane->all->round++;
        lane->run = hook ? run_hook(lane, owner, hook) : owner->group->kind->run_command(owner, on_end, lane);
}

/* First attempts precede retries. Hooks that have waited through an earlier run come next, so that none starves. */
static bool precedes(const struct target *t, const struct action *a, const struct target *other, const struct action *b)
{
        if (a->retry_usec != b->retry_usec)
                return a->retry_usec < b->retry_usec;
        return a->role != ACTION_COMMAND && t->round != other->round ? t->round < other->round
                                                                     : t->order < other->order;
}

/* Return: when the next retry is due. */
static uint64_t advance(struct action_lane *lane)
{
        uint64_t now = clock_boottime_usec(), retry = USEC_NEVER;
        const struct target *t, *owner = NULL;
        const struct action *next = NULL;
        bool is_awaited = false;

        lane_foreach(lane, t, a) is_awaited = is_awaited || a->is_running;
        if (lane->run && (is_awaited || lane->is_commands))
                return USEC_NEVER;
        runner_drop(lane->run); /* A removed hook is ended; a removed command may finish. */
        lane->run = NULL;
        lane_foreach(lane, t, a)
        {
                uint64_t due = delivery_action_due(&t->delivery, a);

                if (due > now) {
                        retry = usec_min(retry, due);
                } else if ((!next || precedes(t, a, owner, next)) && may_run(t, a)) {
                        owner = t;
                        next = a;
                }
        }
        if (next)
                start(lane, owner, next);
        return retry;
}

static void on_timer(void *arg)
{
        struct targets *all = arg;
        uint64_t retry = advance(&all->lanes[0]);

        loop_timer_at(all->timer, usec_min(retry, advance(&all->lanes[1])));
        for (struct target *t = TAILQ_FIRST(&all->busy), *next; t; t = next) {
                next = TAILQ_NEXT(t, busy);
                t->is_busy = delivery_status(&t->delivery) != ACTIONS_DONE;
                if (!t->is_busy)
                        TAILQ_REMOVE(&all->busy, t, busy);
        }
}

void actions_wake(struct target *t)
{
        struct targets *all = t->group->all;

        if (!t->is_busy && delivery_status(&t->delivery) != ACTIONS_DONE) {
                TAILQ_INSERT_TAIL(&all->busy, t, busy);
                t->is_busy = true;
        }
        if (!TAILQ_EMPTY(&all->busy))
                loop_timer_in(all->timer, 0);
}

void actions_alert(struct target *t)
{
        delivery_on_alert(&t->delivery);
        actions_wake(t);
}

/* --- for operators --- */

const char *actions_error(const struct target *t, bool of_command)
{
        delivery_foreach(a, &t->delivery) if (a->error && (a->role == ACTION_COMMAND) == of_command) return a->error;
        return NULL;
}

static void write_rows(struct metric_rows *rows, void *arg)
{
        const struct targets *all = arg;

        for (const struct target_group *g = all->groups; g; g = g->next) {
                for (size_t i = 0; i < g->len; i++) {
                        size_t of_role[ACTION_ALERT + 1] = {0};
                        char index[24];

                        delivery_foreach(a, &g->items[i]->delivery)
                        {
                                snprintf(index, sizeof(index), "%zu", of_role[a->role]++);
                                if (a->role != ACTION_COMMAND)
                                        metric_row(rows, !a->error, target_name(g->items[i]), role_text(a), index);
                        }
                }
        }
}

void actions_init(struct targets *all)
{
        TAILQ_INIT(&all->busy);
        all->lanes[0] = (struct action_lane){.all = all, .is_commands = true};
        all->lanes[1] = (struct action_lane){.all = all};
        all->timer = loop_timer_new(all->ctx.loop, on_timer, all);
        if (all->ctx.metrics)
                metrics_add_rows(
                        all->ctx.metrics, METRIC_GAUGE, "leasekeeper_hook_up",
                        "0 while an on_change or on_failure hook is failing, otherwise 1. The index starts at 0.",
                        "name,kind,index", write_rows, all);
}

void actions_done(struct targets *all)
{
        runner_drop(all->lanes[0].run);
        runner_drop(all->lanes[1].run);
        loop_timer_free(all->timer);
}
