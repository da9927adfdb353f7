/*
 * agent/config/config_state_volume.c: in a container, refuses the default state in a volume that an application may mount.
 *
 * The kernel does not tell a shared tmpfs from a private one, and moving the state would lose the login at each restart, and move
 * the operators' socket. The user must therefore state where the token belongs.
 */
#include "agent/config/config_state_dir.h"

#include <linux/magic.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/vfs.h>
#include <unistd.h>

#include "agent/state/state_location.h"
#include "common/mem.h"

#define VOLUME "/run/leasekeeper"

static bool exists(const char *path)
{
        return access(path, F_OK) == 0;
}

bool config_is_in_container(void)
{
        struct statfs root;

        if (exists("/run/systemd/system") || exists("/run/openrc"))
                return false;
        return exists("/.dockerenv") || exists("/run/.containerenv") ||
               (statfs("/", &root) == 0 && root.f_type == OVERLAYFS_SUPER_MAGIC);
}

/* A second mount of the volume has the same top directory. Another directory of the host's /run has only the same device. */
static bool is_in_volume(const char *path, const struct stat *volume)
{
        cleanup_free char *at = mem_strdup(path);
        struct stat st;

        config_make_absolute(&at);
        for (char *slash = at + strlen(at); slash; slash = strrchr(at, '/')) {
                *slash = '\0';
                if (stat(at, &st) == 0 && st.st_dev == volume->st_dev && st.st_ino == volume->st_ino)
                        return true;
        }
        return false;
}

/* Return: borrowed: a socket or an output in the volume; NULL if there is none. */
static const char *find_shared_path(const struct config_reader *r, const struct stat *volume)
{
        for (size_t i = 0; i < r->claims_len; i++) {
                const struct config_claim *claim = &r->claims[i];

                if (claim->path != r->config->state_dir && config_is_for_application(r->config, claim) &&
                    is_in_volume(claim->path, volume))
                        return claim->path;
        }
        for (size_t i = 0; i < r->outputs_len; i++)
                if (r->outputs[i] && is_in_volume(r->outputs[i], volume))
                        return r->outputs[i];
        return NULL;
}

/* RUNTIME_DIRECTORY states where the state belongs. An earlier release's login stays until the volume is emptied, and then moves. */
static bool saves_token_there_by_default(const struct config *c)
{
        cleanup_free char *private_dir = NULL;

        if (!c->is_state_dir_default || !config_saves_secrets(c) || getenv("RUNTIME_DIRECTORY"))
                return false;
        if (!config_private_dir_obstacle(VOLUME) && state_has_login(c->state_dir))
                return false;
        private_dir = config_private_state_dir(c);
        return !private_dir && config_lies_in(c->state_dir, VOLUME);
}

/* Return: new. A container's own tmpfs is emptied at each restart, so the advice is a volume. */
static char *advice_on_private_dir(void)
{
        const char *obstacle = config_private_dir_obstacle(VOLUME);

        if (obstacle && exists(VOLUME ".state"))
                return mem_printf(VOLUME ".state cannot be used, because %s; correct that", obstacle);
        return mem_strdup("add a private tmpfs volume on " VOLUME ".state as UPGRADING.md describes");
}

void config_check_shared_volume(struct config_reader *r)
{
        cleanup_free char *advice = NULL;
        struct stat volume, parent;
        const char *shared;

        if (r->depth != CONFIG_FULL || !saves_token_there_by_default(r->config) || !config_is_in_container())
                return;
        if (stat(VOLUME, &volume) < 0 || stat("/run", &parent) < 0 || volume.st_dev == parent.st_dev)
                return;
        shared = find_shared_path(r, &volume);
        if (!shared)
                return;
        advice = advice_on_private_dir();
        config_error_at(r, r->top,
                        "the token would be saved in the same volume as %.200s, where an application could read it; "
                        "%s, or set state_dir = \"%.200s\" if no other container mounts that volume",
                        shared, advice, r->config->state_dir);
}
