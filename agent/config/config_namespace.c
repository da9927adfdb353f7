/* agent/config/config_namespace.c: translates the agent's paths into those of a policy, which is written in the login's namespace. */
#include "agent/config/config_namespace.h"

#include <string.h>

#include "agent/config/config.h"
#include "common/buf.h"
#include "common/mem.h"

/* Appends the segments of a namespace, each with one slash after it. "root" is reserved for the namespace whose path is empty. */
static void add_namespace(struct buf *b, const char *name)
{
        cleanup_free char *copy = mem_strdup(name);
        char *rest = copy;

        for (const char *part = strsep(&rest, "/"); part; part = strsep(&rest, "/"))
                if (*part && (b->len > 0 || strcmp(part, "root") != 0))
                        buf_printf(b, "%s/", part);
}

char *config_mount_namespace(const struct config *c)
{
        const char *mount = c->auth.mount_path,
                   *auth = strncmp(mount, "auth/", 5) == 0 ? NULL : strstr(mount, "/auth/");

        return mem_strndup(mount, auth ? (size_t)(auth - mount) + 1 : 0);
}

char *config_login_namespace(const struct config *c)
{
        cleanup_free char *in_mount = config_mount_namespace(c);
        cleanup_buf struct buf login = BUF_INIT;

        add_namespace(&login, c->vault.login_namespace ? c->vault.login_namespace : c->vault.namespace_);
        add_namespace(&login, in_mount);
        return mem_strdup(buf_text(&login));
}

char *config_path_from_login(const struct config *c, const char *path)
{
        cleanup_free char *login = config_login_namespace(c);
        cleanup_buf struct buf whole = BUF_INIT;
        size_t len = strlen(login);

        add_namespace(&whole, c->vault.namespace_);
        buf_str(&whole, path);
        return strncmp(buf_text(&whole), login, len) == 0 ? mem_strdup(buf_text(&whole) + len) : NULL;
}

char *config_policy_path(const struct config *c, const char *path)
{
        char *from_login = config_path_from_login(c, path);

        return from_login ? from_login : mem_strdup(path);
}
