/* agent/render/private_tmp.c: finds the outputs that no program can read, because they are in the unit's private /tmp. */
#include "agent/render/private_tmp.h"

#include <fnmatch.h>
#include <stdio.h>
#include <string.h>

#include "agent/config/config.h"
#include "agent/config/config_read.h"
#include "agent/render/render_config.h"
#include "common/json/json.h"
#include "common/mem.h"

/* Only the packaged units count, because an agent that runs inside another unit shares /tmp with that unit's programs. */
#define PRIVATE_ROOT "*/systemd-private-*-leasekeeperd[.@]*"

static bool is_temporary(const char *path)
{
        return config_lies_in(path, "/tmp") || config_lies_in(path, "/var/tmp");
}

/* Return: new: an object that maps each mount point to whether it is private; NULL if none is. */
static json_t *read_mounts(void)
{
        FILE *f = fopen("/proc/self/mountinfo", "re");
        cleanup_json json_t *mounts = json_object();
        cleanup_free char *line = NULL;
        bool has_private = false;
        size_t size = 0;

        while (f && getline(&line, &size, f) > 0) {
                char root[1024], point[1024];
                bool is_private;

                if (sscanf(line, "%*s %*s %*s %1023s %1023s", root, point) != 2)
                        continue;
                is_private = fnmatch(PRIVATE_ROOT, root, 0) == 0;
                has_private |= is_private;
                json_object_set_new_nocheck(mounts, point, json_boolean(is_private));
        }
        if (f)
                fclose(f);
        return has_private ? json_incref(mounts) : NULL;
}

/* The innermost mount decides, because BindPaths= can share one directory with the host. */
static bool is_private(const json_t *mounts, const char *path)
{
        cleanup_free char *above = is_temporary(path) ? mem_strdup(path) : NULL;

        while (above && *above) {
                const json_t *mount = json_object_get(mounts, above);

                if (mount)
                        return json_is_true(mount);
                *strrchr(above, '/') = '\0';
        }
        return false;
}

/* A signal or unit hook reaches only programs outside the sandbox, and an on_failure hook delivers nothing. */
static bool has_exec_hook(const struct config_hooks *hooks)
{
        for (size_t i = 0; i < hooks->len; i++)
                if (hooks->items[i].argv && !hooks->items[i].on_failure)
                        return true;
        return false;
}

/* Any such program may read any output, as when one template's command also copies the files of others. */
static bool starts_programs(const struct config *c, const struct renders_config *templates)
{
        for (size_t i = 0; i < c->secrets_len; i++)
                if (has_exec_hook(&c->secrets[i].hooks))
                        return true;
        for (size_t i = 0; i < templates->len; i++)
                if (templates->items[i].command || has_exec_hook(&templates->items[i].hooks))
                        return true;
        return templates->child.command != NULL;
}

static bool is_read_by_agent(const struct config *c, const struct renders_config *templates, const char *path)
{
        for (size_t i = 0; i < c->secrets_len; i++) {
                for (size_t k = 0; k < c->secrets[i].outputs_len; k++) {
                        const char *password_file = c->secrets[i].outputs[k].password_file;

                        if (password_file && strstr(password_file, path))
                                return true;
                }
        }
        for (size_t i = 0; i < templates->len; i++)
                if (templates->items[i].text && strstr(templates->items[i].text, path))
                        return true;
        return config_auth_uses_file(&c->auth, path);
}

static const char *find_hidden(const struct config *c, const struct renders_config *templates, const json_t *mounts)
{
        for (size_t i = 0; i < c->secrets_len; i++) {
                for (size_t k = 0; k < c->secrets[i].outputs_len; k++) {
                        const char *path = c->secrets[i].outputs[k].path;

                        if (is_private(mounts, path) && !is_read_by_agent(c, templates, path))
                                return path;
                }
        }
        for (size_t i = 0; i < templates->len; i++) {
                const struct render_config *t = &templates->items[i];

                /* The destination of a template that calls writeToFile is often only a cache. */
                if (!t->writes_files && is_private(mounts, t->destination) &&
                    !is_read_by_agent(c, templates, t->destination))
                        return t->destination;
        }
        return NULL;
}

char *private_tmp_error(const struct config *config)
{
        const struct renders_config *templates = config_part(config, &render_part);
        cleanup_json json_t *mounts = starts_programs(config, templates) ? NULL : read_mounts();
        const char *path = mounts ? find_hidden(config, templates, mounts) : NULL;

        if (!path)
                return NULL;
        return mem_printf("%s is in the unit's private /tmp, where no other program can read it; move it to the "
                          "unit's directory in /run",
                          path);
}
