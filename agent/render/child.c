/* agent/render/child.c: one program: started once all variables are there, ended and started anew when they change, and the agent ends with it. */
#include "agent/render/child.h"

#include <errno.h>
#include <signal.h>
#include <string.h>
#include <unistd.h>

#include "agent/render/render.h"
#include "agent/store/holds.h"
#include "common/clock.h"
#include "common/log.h"
#include "common/loop/loop.h"
#include "common/mem.h"
#include "common/secret.h"

#define DEBOUNCE_USEC (2 * USEC_PER_SEC)  /* what changes together leads to one restart */
#define VARIABLE_MAX  ((size_t)128 << 10) /* execve(2) takes no longer one */

struct child {
        struct renders *all;
        struct runner_run *run;   /* NULL: no program runs */
        char *program;            /* for messages */
        struct secret *variables; /* what it has; with restart_on_secret_changes = "never" what it could have */
        json_t *held;             /* the leases in its environment */
        struct loop_timer *timer; /* until a change is acted upon; until a program that was told to end is killed */
        int stop_signo;           /* as configured when it started */
        uint64_t kill_usec;
        bool is_stopping; /* it was told to end */
        bool is_leaving;  /* the agent ends: no other one follows */
        bool is_outdated; /* a reload has changed the exec block */
};

/* --- the variables --- */

int child_set_variable(struct render *r, const struct secret *value, char **ret_error)
{
        const char *name = r->cfg->destination;
        size_t len = secret_len(value);
        cleanup_secret struct secret *entry = secret_new(VARIABLE_MAX);

        if (len > 0 && memchr(secret_bytes(value), '\0', len)) {
                *ret_error = mem_printf(
                        "the value of %s contains a NUL character, which an environment variable cannot hold", name);
                return -EINVAL;
        }
        if (secret_append_str(entry, name) < 0 || secret_append_str(entry, "=") < 0 ||
            (len > 0 && secret_append(entry, secret_bytes(value), len) < 0) || secret_append(entry, "", 1) < 0) {
                *ret_error = mem_printf("the value of %s is too long for an environment variable", name);
                return -E2BIG;
        }
        secret_replace(&r->variable, entry);
        entry = NULL;
        return 0;
}

/* New: "NAME=value" strings, each with its NUL; NULL: not all are there. */
static struct secret *all_variables(const struct renders *all)
{
        struct secret *block = secret_new(all->group->len * VARIABLE_MAX); /* too many are the runner's to refuse */

        for (size_t i = 0; i < all->group->len; i++) {
                const struct render *r = render_at(all, i);

                if (r->target.delivery.state != DELIVERY_WRITTEN || !r->variable ||
                    secret_append(block, secret_bytes(r->variable), secret_len(r->variable)) < 0)
                        return secret_free(block);
        }
        return block;
}

static bool is_given(const struct renders *all, const char *entry)
{
        size_t len = strcspn(entry, "=");

        for (size_t i = 0; i < all->group->len; i++) {
                const char *name = render_at(all, i)->cfg->destination;

                if (strlen(name) == len && strncmp(name, entry, len) == 0)
                        return true;
        }
        return false;
}

/* New, borrowed from the agent's environment and from variables, which take the place of inherited ones. */
static const char **environment_of(const struct renders *all, const struct secret *variables)
{
        const char **list = render_environment(), *entry = secret_bytes(variables),
                   *end = entry + secret_len(variables);
        size_t len = 0;

        for (size_t i = 0; list[i]; i++)
                if (!is_given(all, list[i]))
                        list[len++] = list[i];
        list = mem_resize(list, len + all->group->len + 1, sizeof(*list));
        for (; entry < end; entry += strlen(entry) + 1)
                list[len++] = entry;
        list[len] = NULL;
        return list;
}

/* --- the versions that it uses --- */

/* The environment is the program's "file": its leases are kept until the next program starts, or none does. */
static void use_current(struct child *c)
{
        const struct target_group *g = c->all->group;
        cleanup_json json_t *snapshot = NULL;

        for (size_t i = 0; i < g->len; i++)
                if (g->items[i]->is_private)
                        snapshot_merge(&snapshot, g->items[i]->delivery.written);
        holds_set(g->all->ctx.store, "exec", &c->held, snapshot);
}

/* --- the program --- */

static int code_of(const struct runner_end *end)
{
        if (end->error)
                return end->error == -EPIPE ? 1 : 126;
        return end->signo ? 128 + end->signo : end->exit_code;
}

static void on_end(const struct runner_end *end, void *arg)
{
        struct child *c = arg;
        const struct output_context *ctx = &c->all->group->all->ctx;
        cleanup_free char *trouble = runner_end_trouble(end);
        bool was_told = c->is_stopping && !end->error;
        int code = c->is_leaving ? 0 : code_of(end);

        c->run = NULL;
        c->is_stopping = false;
        loop_timer_cancel(c->timer);
        if (was_told && !c->is_leaving) {
                child_look(c);
                return;
        }
        log_info("exec: %s exited%s%s; the agent exits too", c->program, trouble ? ": " : "", trouble ? trouble : "");
        c->is_leaving = true;
        ctx->on_program_end(code, ctx->agent);
}

static void start(struct child *c, struct secret *variables)
{
        const struct child_config *cfg = &c->all->config->child;
        cleanup_free const char **env = environment_of(c->all, variables);
        struct runner_command command = render_program(cfg->command, env);

        command.has_owner = cfg->uid != (uid_t)-1;
        command.uid = cfg->uid;
        command.gid = cfg->gid;
        command.stdout_path = cfg->stdout_path;
        command.stderr_path = cfg->stderr_path;
        use_current(c);
        mem_free(c->program);
        c->program = mem_strdup(command.shell ? "sh" : cfg->command[0]);
        c->stop_signo = cfg->stop_signo;
        c->kill_usec = cfg->kill_usec;
        c->is_outdated = false;
        log_info("exec: starting %s", c->program);
        c->run = runner_run(c->all->group->all->ctx.runner, &command, on_end, c);
}

static void stop(struct child *c)
{
        c->is_stopping = true;
        runner_signal(c->run, c->stop_signo);
        loop_timer_in(c->timer, c->kill_usec);
}

static void act_on_change(struct child *c, struct secret **variables)
{
        if (c->all->config->child.restarts || c->is_outdated) {
                log_info("exec: %s; restarting %s", c->is_outdated ? "the block has changed" : "secrets have changed",
                         c->program);
                stop(c);
                return;
        }
        log_info("exec: secrets have changed; %s keeps running with the old values", c->program);
        secret_replace(&c->variables, *variables);
        *variables = NULL;
}

/* While a secret is lost, a restart would only take the program away. */
static void look(struct child *c, bool is_due)
{
        cleanup_secret struct secret *variables = NULL;

        if (c->is_stopping || c->is_leaving || !TAILQ_EMPTY(&c->all->group->queue))
                return;
        if (!c->all->config->child.command) {
                if (c->run)
                        stop(c);
                else
                        use_current(c);
                return;
        }
        variables = all_variables(c->all);
        if (!variables || (c->run && !c->is_outdated && secret_equal(variables, c->variables))) {
                loop_timer_cancel(c->timer);
        } else if (!c->run) {
                start(c, variables);
                secret_replace(&c->variables, variables);
                variables = NULL;
        } else if (is_due) {
                act_on_change(c, &variables);
        } else if (loop_timer_due(c->timer) == USEC_NEVER) {
                loop_timer_in(c->timer, DEBOUNCE_USEC);
        }
}

void child_look(struct child *c)
{
        look(c, false);
}

static void on_timer(void *arg)
{
        struct child *c = arg;

        if (!c->is_stopping) {
                look(c, true);
                return;
        }
        log_warn("exec: %s did not exit in time; killing it", c->program);
        runner_signal(c->run, SIGKILL);
}

/* --- life --- */

struct child *child_new(struct renders *all)
{
        struct child *c = mem_new(sizeof(*c));

        c->all = all;
        c->timer = loop_timer_new(all->group->all->ctx.loop, on_timer, c);
        return c;
}

struct child *child_free(struct child *c)
{
        if (!c)
                return NULL;
        runner_drop(c->run);
        loop_timer_free(c->timer);
        secret_free(c->variables);
        json_decref(c->held);
        mem_free(c->program);
        return mem_free(c);
}

static bool is_same_command(char *const *a, char *const *b)
{
        while (a && b && *a && *b && strcmp(*a, *b) == 0)
                a++, b++;
        return (!a || !*a) && (!b || !*b);
}

static bool is_same_path(const char *a, const char *b)
{
        return a && b ? strcmp(a, b) == 0 : a == b;
}

void child_configured(struct child *c, const struct child_config *before)
{
        const struct child_config *now = &c->all->config->child;

        c->is_outdated = c->is_outdated || !is_same_command(before->command, now->command) || before->uid != now->uid ||
                         before->gid != now->gid || !is_same_path(before->stdout_path, now->stdout_path) ||
                         !is_same_path(before->stderr_path, now->stderr_path);
}

bool child_is_current(const struct child *c)
{
        return !c->all->config->child.command || (c->run && !c->is_stopping);
}

bool child_leave(struct child *c)
{
        c->is_leaving = true;
        if (c->run && !c->is_stopping)
                stop(c);
        return c->run != NULL;
}
