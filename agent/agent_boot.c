/* agent/agent_boot.c: decides whether the units that are ordered after the agent may start during an outage of Vault. */
#include "agent/agent_parts.h"

#include <sys/stat.h>

#include "agent/client/vault_link.h"
#include "agent/config/config.h"
#include "agent/render/render_config.h"
#include "agent/store/store.h"
#include "common/fs/fs.h"

static bool exists(const char *path)
{
        struct stat st;

        return fs_stat(path, FS_FOLLOW, &st) == 0;
}

/* The files of writeToFile are not known until the template has been rendered. */
static bool templates_have_files(const struct config *c)
{
        const struct renders_config *all = config_part(c, &render_part);

        for (size_t i = 0; i < all->len; i++) {
                const struct render_config *t = &all->items[i];

                if (t->required && (t->writes_files || !exists(t->destination)))
                        return false;
        }
        return true;
}

/* A secret without a file reaches its consumers only through the agent, so it must be available. */
static bool secret_has_files(const struct agent *a, const struct config_secret *s)
{
        const struct store_secret *stored = store_find(a->store, s->name);

        for (size_t i = 0; i < s->outputs_len; i++)
                if (!exists(s->outputs[i].path))
                        return false;
        return s->outputs_len > 0 || (stored && store_current(stored));
}

/* Vault Agent never delays the boot. A one-shot run and the program of exec have not done their job until they get secrets. */
bool agent_boot_may_continue(const struct agent *a)
{
        const struct config *c = a->config;

        if (!c->compat || a->options.exit_after_auth || c->process.has_child || vault_link_is_open(a->link))
                return false;
        for (size_t i = 0; i < c->secrets_len; i++)
                if (c->secrets[i].required && !secret_has_files(a, &c->secrets[i]))
                        return false;
        return templates_have_files(c);
}
