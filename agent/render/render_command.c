/* agent/render/render_command.c: the command line and environment of template commands and of the exec program. */
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "agent/config/config.h"
#include "agent/render/render.h"
#include "common/mem.h"

const char *const render_withheld_credentials[] = {"VAULT_TOKEN", "BAO_TOKEN", "CREDENTIALS_DIRECTORY", NULL};

static bool is_listed(const char *variable, const char *const *names)
{
        for (; *names; names++)
                if (strncmp(variable, *names, strlen(*names)) == 0 && variable[strlen(*names)] == '=')
                        return true;
        return false;
}

/* The agent's credentials, and what the service manager passes to the agent alone. */
static bool is_ours(const char *variable)
{
        static const char *const protocol[] = {"NOTIFY_SOCKET",  "WATCHDOG_USEC",  "WATCHDOG_PID",
                                               "LISTEN_PID",     "LISTEN_PIDFDID", "LISTEN_FDS",
                                               "LISTEN_FDNAMES", "MAINPID",        NULL};

        return is_listed(variable, render_withheld_credentials) || is_listed(variable, protocol);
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

struct runner_run *render_run_command(const struct target *t, runner_fn on_end, void *arg)
{
        const struct render_config *cfg = ((const struct render *)t)->cfg;
        const struct output_context *ctx = &t->group->all->ctx;
        char **env = command_environment(&ctx->config->vault);
        struct runner_command command = render_program(cfg->command, (const char *const *)env);
        cleanup_free char *key = action_id(cfg->command);
        struct runner_run *run;

        command.key = key;
        command.timeout_usec = cfg->command_usec;
        run = runner_run(ctx->runner, &command, on_end, arg);
        child_config_free_list(env);
        return run;
}
