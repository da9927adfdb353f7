/* agent/render/render_command.c: the commands of templates: after all files of a pass, in the order of the configuration, equal ones once. */
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "agent/config/config.h"
#include "agent/render/render.h"
#include "agent/runner/runner.h"
#include "common/clock.h"
#include "common/log.h"
#include "common/loop/loop.h"
#include "common/mem.h"

static void on_again(void *arg)
{
        struct render *r = arg;

        if (r->in_run) /* that is its try */
                return;
        r->command_due = true;
        r->retry = ++r->all->retries;
        render_command_next(r->all);
}

struct target *render_command_new(struct render *r)
{
        return r->cfg->command ? target_new(r->all->ctx.loop, on_again, r) : NULL;
}

void render_command_due(struct render *r)
{
        if (!r->command)
                return;
        r->owes_command = r->command_due = true;
        r->retry = 0;
        r->in_run = false; /* what runs now may have read the old file */
}

/* --- one command --- */

static bool is_equal(const struct render_config *a, const struct render_config *b)
{
        char **x = a->command, **y = b->command;

        while (*x && *y && strcmp(*x, *y) == 0)
                x++, y++;
        return !*x && !*y;
}

void render_command_inherit(struct render *r, const struct render *old)
{
        r->is_offered = old->is_offered && r->command;
        if (old->is_offered && !r->command)
                render_wants_end_offer(r->all->wants, r->edges, false);
        if (!old->owes_command || !r->command)
                return;
        render_command_due(r);
        r->in_run = old->in_run && is_equal(r->cfg, old->cfg);
        r->command_due = !r->in_run;
}

/* What speaks of the agent alone, or would let its child speak for it. */
static bool is_ours(const char *variable)
{
        static const char *const names[] = {"VAULT_TOKEN=", "BAO_TOKEN=", "NOTIFY_SOCKET=",        "WATCHDOG_",
                                            "LISTEN_",      "MAINPID=",   "CREDENTIALS_DIRECTORY="};

        for (size_t i = 0; i < array_len(names); i++)
                if (strncmp(variable, names[i], strlen(names[i])) == 0)
                        return true;
        return false;
}

/* As Vault Agent's commands have it, but for the above. */
const char **render_environment(void)
{
        size_t len = 0, used = 0;
        const char **all;

        while (environ[len])
                len++;
        all = mem_array(len + 2, sizeof(*all));
        for (size_t i = 0; i < len; i++)
                if (!is_ours(environ[i]))
                        all[used++] = environ[i];
        if (used == 0)
                all[0] = RUNNER_PATH;
        return all;
}

struct runner_command render_program(char *const *command, const char *const *env)
{
        const char *const *argv = (const char *const *)command;
        bool is_text = !argv[1] && strpbrk(argv[0], " \t\n"); /* as Vault Agent tells them apart */

        return (struct runner_command){.argv = is_text ? NULL : argv,
                                       .shell = is_text ? argv[0] : NULL,
                                       .shares_folder = true, /* as with Vault Agent */
                                       .env = env,
                                       .shares_output = true};
}

/* The program has what the command found, also where the file is another one by now. What hooks told of stays until they succeed. */
static void end_offers(const struct renders *all, bool has_succeeded)
{
        for (size_t i = 0; i < all->followed_len; i++) {
                struct render *r = all->followed[i];

                if (!r->is_offered)
                        continue;
                r->is_offered = false;
                render_wants_end_offer(all->wants, r->edges, has_succeeded && !r->hooks);
                render_settle(r);
        }
}

static void on_end(const struct runner_end *end, void *arg)
{
        cleanup_free char *trouble = runner_end_trouble(end);
        struct renders *all = arg;
        struct render *first = NULL;

        all->run = NULL;
        end_offers(all, !trouble);
        for (size_t i = 0; i < all->followed_len; i++) {
                struct render *r = all->followed[i];

                if (!r->in_run)
                        continue;
                r->in_run = false;
                if (trouble) { /* one tries again for all of them: a required one, for that is judged */
                        first = first && (first->required || !r->required) ? first : r;
                        continue;
                }
                r->owes_command = false;
                render_settle(r);
                if (target_succeed(r->command, 1))
                        log_info("template %s: the command succeeded after an earlier failure", r->cfg->destination);
        }
        if (first && target_fail(first->command,
                                 mem_printf("the command of template %s failed: %s", first->cfg->destination, trouble)))
                log_error("%s; retrying at least once a minute", target_trouble(first->command));
        render_command_next(all);
        if (render_may_give_up(all))
                loop_timer_in(all->judge, 0);
}

/* New, and so are its texts. Vault Agent tells its commands the way to Vault; the agent's own environment goes before. */
static char **command_environment(const struct config_vault *v)
{
        static const char *const prefixes[] = {"VAULT", "BAO"};
        cleanup_free char *address = mem_strndup(v->address, strcspn(v->address, ","));
        const char *const told[][2] = {{"ADDR", address},
                                       {"CACERT", v->ca_cert},
                                       {"CAPATH", v->ca_path},
                                       {"TLS_SERVER_NAME", v->tls_server_name}};
        cleanup_free const char **own = render_environment();
        size_t len = 0;
        char **env;

        while (own[len])
                len++;
        env = mem_array(len + array_len(prefixes) * array_len(told) + 1, sizeof(*env));
        for (size_t i = 0; i < len; i++)
                env[i] = mem_strdup(own[i]);
        for (size_t p = 0; p < array_len(prefixes); p++) {
                for (size_t i = 0; i < array_len(told); i++) {
                        cleanup_free char *name = mem_printf("%s_%s", prefixes[p], told[i][0]);

                        if (told[i][1] && !getenv(name))
                                env[len++] = mem_printf("%s=%s", name, told[i][1]);
                }
        }
        return env;
}

static void begin(struct renders *all, const struct render_config *cfg)
{
        char **env = command_environment(&all->ctx.config->vault);
        struct runner_command command = render_program(cfg->command, (const char *const *)env);

        command.timeout_usec = cfg->command_usec;
        for (size_t i = 0; i < all->followed_len; i++) {
                struct render *r = all->followed[i];

                if (!r->owes_command || !is_equal(r->cfg, cfg))
                        continue;
                r->in_run = r->is_offered = true;
                r->command_due = false;
                render_wants_offer(all->wants, r->edges);
        }
        all->run = runner_run(all->ctx.runner, &command, on_end, all);
        child_config_free_list(env);
}

/* --- the next --- */

/* At the start secrets come one after the other: their files are waited for, but not for ever. */
static bool waits_for_files(const struct renders *all)
{
        if (clock_boottime_usec() >= all->patience_usec)
                return false;
        for (size_t i = 0; i < all->len; i++)
                if (!all->items[i]->complete && !target_trouble(all->items[i]->target) &&
                    !render_wants_fail(all->wants, all->items[i]->edges))
                        return true;
        return false;
}

/* Those of new files first; those that failed take turns. */
static struct render *next_of(const struct renders *all)
{
        struct render *next = NULL;

        for (size_t i = 0; i < all->followed_len; i++)
                if (all->followed[i]->command_due && (!next || all->followed[i]->retry < next->retry))
                        next = all->followed[i];
        return next;
}

void render_command_next(struct renders *all)
{
        const struct render *next = all->run ? NULL : next_of(all);

        if (all->followed_len == 0 || all->due_len > 0) /* once they are done this is called again */
                return;
        if (waits_for_files(all)) {
                loop_timer_at(all->commands, all->patience_usec);
                return;
        }
        render_hooks_run(all);
        if (next)
                begin(all, next->cfg);
}

void render_command_drop(struct renders *all)
{
        runner_drop(all->run);
        all->run = NULL;
}
