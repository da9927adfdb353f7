/*
 * agent/config/config_state_volume.c: in a container, keeps the default state out of a volume that an application mounts, and tells
 * how long the state lasts.
 *
 * A socket or an output in a volume means that an application mounts that volume. The kernel does not tell a shared tmpfs from a
 * private one, so a move only causes a warning. For a private tmpfs it costs nothing.
 */
#include "agent/config/config_state_dir.h"

#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "agent/config/config_flags.h"
#include "agent/state/state_location.h"
#include "common/fs/fs.h"
#include "common/mem.h"

#define SHARED_VOLUME "the volume of " CONFIG_RUN_DIR " also holds %.200s, "
#define OWN_TMPFS     "set state_dir to a tmpfs that outlives the container and that no application mounts"

/*
 * Return: the top directory of the mount that holds path, or will hold it; zero if that is unknown. A second mount of a volume has
 * the same one, and two directories of the host's /run do not.
 */
static struct stat mount_root_of(const char *path)
{
        cleanup_free char *at = config_nearest_existing(path), *real = realpath(at, NULL);
        struct stat root = {0}, st;

        if (!real || stat(real, &root) < 0)
                return root;
        for (char *slash; (slash = strrchr(real, '/')) != NULL; root = st) {
                *slash = '\0';
                if (stat(*real ? real : "/", &st) < 0 || st.st_dev != root.st_dev)
                        break;
        }
        return root;
}

static bool is_in_volume(const char *path, const struct stat *volume)
{
        struct stat root = mount_root_of(path);

        return root.st_dev == volume->st_dev && root.st_ino == volume->st_ino;
}

/* Return: borrowed: a socket or an output in the volume of CONFIG_RUN_DIR; NULL if there is none. */
static const char *find_shared_path(const struct config_reader *r)
{
        const struct stat volume = mount_root_of(CONFIG_RUN_DIR);

        for (size_t i = 0; i < r->claims_len; i++)
                if (config_is_for_application(r->config, &r->claims[i]) && is_in_volume(r->claims[i].path, &volume))
                        return r->claims[i].path;
        for (size_t i = 0; i < r->outputs_len; i++)
                if (r->outputs[i] && is_in_volume(r->outputs[i], &volume))
                        return r->outputs[i];
        return NULL;
}

/* A pod has its own rules, and RUNTIME_DIRECTORY states where the state belongs. */
static bool has_default_in_volume(const struct config_reader *r)
{
        const char *runtime = getenv("RUNTIME_DIRECTORY");

        if (r->depth != CONFIG_FULL || !r->config->is_state_dir_default || (runtime && runtime[0] == '/'))
                return false;
        return !config_is_in_pod() && config_is_in_container() && config_is_writable_memory(CONFIG_RUN_DIR);
}

static bool is_unprotected(const struct config *c)
{
        cleanup_free char *target = config_private_state_dir(c);

        return c->state_dir && config_lies_in(c->state_dir, CONFIG_RUN_DIR) && !target;
}

/* A saved login stays in use wherever it is, because it may be the only credential. A reload therefore never moves the state. */
void config_leave_shared_volume(struct config_reader *r)
{
        struct config *c = r->config;
        cleanup_free char *parent = NULL, *fallback = NULL;
        struct stat volume;

        if (!has_default_in_volume(r) || !is_unprotected(c))
                return;
        parent = config_fallback_dir();
        fallback = mem_printf("%s%s", parent, strrchr(c->state_dir, '/'));
        if (!state_has_login(fallback) && (config_has_saved_login(c) || !find_shared_path(r)))
                return;
        volume = mount_root_of(CONFIG_RUN_DIR);
        c->state_dir = mem_free(c->state_dir);
        c->old_state_dir = mem_free(c->old_state_dir);
        if (config_is_writable_memory(parent) && !is_in_volume(parent, &volume))
                c->state_dir = mem_strdup(fallback);
        /* If all of /run is the volume, a socket relies on the start to create this directory, as it does for the state. */
        if (!config_flags()->is_check && !r->cannot_start)
                (void)fs_mkdir_parents(CONFIG_RUN_DIR, 0700);
}

static void warn_of_move(struct config_reader *r, const char *shared)
{
        const struct config *c = r->config;
        const char *file = config_removed_file(&c->auth);

        if (c->state_dir)
                config_warn_since(r, 3, r->top,
                                  SHARED_VOLUME
                                  "so the token is saved in %.200s instead, and a restart of the container "
                                  "logs in again and replaces the leases; to keep them, " OWN_TMPFS,
                                  shared, c->state_dir);
        else
                config_warn_since(r, 3, r->top,
                                  SHARED_VOLUME "and /dev/shm is not usable, so nothing is saved and each restart logs "
                                                "in again; " OWN_TMPFS,
                                  shared);
        if (file)
                config_warn_since(r, 3, r->top,
                                  "%.200s is removed after reading, so the agent cannot log in after a restart of the "
                                  "container; deliver a new file before each start, or " OWN_TMPFS,
                                  file);
}

void config_report_shared_volume(struct config_reader *r)
{
        const struct config *c = r->config;
        bool saves_no_login = c->saves_no_secrets || c->unsaved_reason;
        const char *shared = !saves_no_login && has_default_in_volume(r) ? find_shared_path(r) : NULL;

        if (!shared)
                return;
        if (is_unprotected(c))
                config_warn_since(r, 3, r->top,
                                  SHARED_VOLUME "so an application that mounts it can read the Vault token that is "
                                                "already saved there; stop the agent, give it a credential and delete "
                                                "%.200s",
                                  shared, c->state_dir);
        else if (!c->state_dir || !config_lies_in(c->state_dir, CONFIG_RUN_DIR))
                warn_of_move(r, shared);
}

/*
 * On a host, each tmpfs lasts until the reboot, and in a pod as long as the pod. Any other container's /dev/shm is emptied at each
 * restart, and nothing tells how long its other mounts last.
 */
bool config_state_outlasts(const struct config *c, const char *file)
{
        cleanup_free char *target = NULL;
        dev_t volume = config_volume_of(file);

        if (!config_saves_secrets(c))
                return false;
        if (config_is_in_pod() || !config_is_in_container() || volume == config_volume_of("/dev/shm"))
                return true;
        target = config_private_state_dir(c);
        return volume == config_volume_of(target ? target : c->state_dir);
}
