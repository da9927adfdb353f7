/* agent/agent_boot.c: decides when the units that are ordered after the agent may start although it is not ready (ready_after). */
#include "agent/agent_parts.h"

#include <sys/stat.h>

#include "agent/config/config.h"
#include "agent/config/credential.h"
#include "agent/login/auth.h"
#include "agent/render/render_config.h"
#include "agent/rules/instant.h"
#include "agent/store/store.h"
#include "common/fs/fs.h"

/* The files are checked every 10 s, so a credential that has just arrived gets at least 10 s to produce fresh files. */
#define LOGIN_USEC (20 * USEC_PER_SEC)

/* Sets *is_empty if the file is empty, and never clears it. */
static bool exists(const char *path, bool *is_empty)
{
        struct stat st;

        if (fs_stat(path, FS_FOLLOW, &st) < 0)
                return false;
        *is_empty |= S_ISREG(st.st_mode) && st.st_size == 0;
        return true;
}

/* The files of writeToFile are not known until the template has been rendered. */
static bool templates_have_files(const struct config *c, bool *is_empty)
{
        const struct renders_config *all = config_part(c, &render_part);

        for (size_t i = 0; i < all->len; i++) {
                const struct render_config *t = &all->items[i];

                if (t->required && (t->writes_files || !exists(t->destination, is_empty)))
                        return false;
        }
        return true;
}

/* A secret without a file reaches its consumers only through the agent, so it must be available. */
static bool secret_has_files(const struct agent *a, const struct config_secret *s, bool *is_empty)
{
        const struct store_secret *stored = store_find(a->store, s->name);

        for (size_t i = 0; i < s->outputs_len; i++)
                if (!exists(s->outputs[i].path, is_empty))
                        return false;
        return s->outputs_len > 0 || (stored && store_current(stored));
}

/* Nobody is expected to deliver a credential if the agent has a token, or has itself removed the file after reading it. */
static bool awaits_credential(const struct agent *a)
{
        for (size_t i = 0; i < config_auth_settings(&a->config->auth); i++) {
                const char *path = config_auth_file(&a->config->auth, i);
                bool is_empty = false;

                if (path && !credential_was_removed(path) && (!exists(path, &is_empty) || is_empty))
                        return !auth_token(a->auth);
        }
        return false;
}

/* A one-shot run and the program of exec have not done their job until they get secrets. */
uint64_t agent_boot_deadline(struct agent *a)
{
        const struct config *c = a->config;
        bool is_empty = false;

        if (c->ready_after_usec == USEC_NEVER || a->options.exit_after_auth || c->process.has_child ||
            !templates_have_files(c, &is_empty))
                return USEC_NEVER;
        for (size_t i = 0; i < c->secrets_len; i++)
                if (c->secrets[i].required && !secret_has_files(a, &c->secrets[i], &is_empty))
                        return USEC_NEVER;
        if (is_empty || awaits_credential(a))
                a->provisioning_usec = clock_boottime_usec() + LOGIN_USEC;
        return usec_min(usec_max(a->start_usec + c->ready_after_usec, a->provisioning_usec),
                        a->start_usec + c->ready_limit_usec);
}
