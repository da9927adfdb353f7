/* agent/config/config_state_facts.c: the facts about the machine and the login that decide where the state is saved. */
#include "agent/config/config_state_dir.h"

#include <errno.h>
#include <linux/magic.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/vfs.h>
#include <unistd.h>

#include "agent/config/config_method.h"
#include "agent/state/state_location.h"
#include "common/fs/fs.h"
#include "common/mem.h"

#define SERVICE_ACCOUNT "/var/run/secrets/kubernetes.io"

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

bool config_is_in_pod(void)
{
        const char *host = getenv("KUBERNETES_SERVICE_HOST");

        return (host && *host) || access(SERVICE_ACCOUNT, F_OK) == 0;
}

bool config_is_writable_memory(const char *dir)
{
        cleanup_free char *above = config_folder_of(dir);
        bool is_memory = false;

        return fs_is_memory(dir, &is_memory) == 0 && is_memory &&
               access(access(dir, F_OK) == 0 ? dir : above, W_OK | X_OK) == 0;
}

char *config_fallback_dir(void)
{
        return mem_printf("/dev/shm/leasekeeper-%u", (unsigned)geteuid());
}

char *config_nearest_existing(const char *path)
{
        char *at = mem_strdup(path);
        struct stat st;

        config_make_absolute(&at);
        while (stat(at, &st) < 0 && strcmp(at, "/") != 0) {
                char *above = config_folder_of(at);

                mem_free(at);
                at = above;
        }
        return at;
}

/* A second mount of a volume has the same file system. */
dev_t config_volume_of(const char *path)
{
        cleanup_free char *at = config_nearest_existing(path);
        struct stat st;

        return stat(at, &st) == 0 ? st.st_dev : 0;
}

bool config_is_for_application(const struct config *c, const struct config_claim *claim)
{
        return claim->kind != CLAIM_INPUT && claim->path != c->process.pid_file && claim->path != c->process.log_file &&
               claim->path != c->state_dir;
}

bool config_saves_secrets(const struct config *c)
{
        return c->state_dir && !c->saves_no_secrets;
}

/* The start may also adopt a login from the default directory of releases before 0.3.0. */
bool config_has_saved_login(const struct config *c)
{
        cleanup_free char *identity = NULL;

        if (state_has_login(c->state_dir))
                return true;
        if (!c->old_state_dir || !c->auth.method || access(c->state_dir, F_OK) == 0)
                return false;
        identity = config_vault_identity(c);
        return state_has_old_login(c->old_state_dir, identity);
}

const char *config_removed_file(const struct config_auth *auth)
{
        const char *file =
                auth->method && auth->method->removed_file ? auth->method->removed_file(auth->settings) : NULL;
        cleanup_free char *directory = file ? config_folder_of(file) : NULL;

        return file && (access(directory, W_OK) == 0 || errno == ENOENT) ? file : NULL;
}
