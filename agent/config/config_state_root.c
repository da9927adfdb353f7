/* agent/config/config_state_root.c: keeps a start by root from leaving files that a packaged unit's user cannot replace. */
#include "agent/config/config_state_dir.h"

#include <fnmatch.h>
#include <pwd.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "agent/config/config_flags.h"
#include "agent/state/state_location.h"
#include "common/mem.h"

#define INSTANCES_DIR "/etc/leasekeeper.d/"
#define IN_UNIT_DIRECTORY                                                                                              \
        "root would create %.200s in a directory of the user %s, which breaks the unit that reads this "               \
        "configuration; start that unit, or put \"runuser -u %s --\" before this command"

/* Return: new: the user of the packaged unit that reads this file, or a file in this directory; NULL if there is none. */
static char *unit_user(const char *config_path)
{
        cleanup_free char *path = mem_strdup(config_path), *file = NULL;
        const char *instance;
        struct stat st;

        config_make_absolute(&path);
        file = mem_printf("%s%s", path, stat(path, &st) == 0 && S_ISDIR(st.st_mode) ? "/agent.hcl" : "");
        if (access(file, F_OK) < 0)
                return NULL;
        if (strcmp(file, CONFIG_UNIT_FILE) == 0)
                return mem_strdup("leasekeeper");
        if (fnmatch(INSTANCES_DIR "*/agent.hcl", file, FNM_PATHNAME) != 0)
                return NULL;
        instance = file + strlen(INSTANCES_DIR);
        return mem_printf("leasekeeper-%.*s", (int)strcspn(instance, "/"), instance);
}

static bool is_in_directory_of(const char *path, uid_t uid)
{
        cleanup_free char *parent = config_folder_of(path), *directory = config_nearest_existing(parent);
        struct stat st;

        return stat(directory, &st) == 0 && st.st_uid == uid;
}

/* Return: borrowed: a path that the agent would create in a directory of this user; NULL if there is none. */
static const char *find_created_path(const struct config_reader *r, uid_t uid)
{
        const char *state_dir = r->config->state_dir;

        if (state_dir && is_in_directory_of(state_dir, uid))
                return state_dir;
        for (size_t i = 0; i < r->claims_len; i++)
                if (r->claims[i].kind != CLAIM_INPUT && is_in_directory_of(r->claims[i].path, uid))
                        return r->claims[i].path;
        for (size_t i = 0; i < r->outputs_len; i++)
                if (r->outputs[i] && is_in_directory_of(r->outputs[i], uid))
                        return r->outputs[i];
        return NULL;
}

/* Such a site already runs the agent as root, and the saved login may be its only credential. */
static bool has_login_of_root(const char *state_dir)
{
        struct stat st;

        return state_dir && stat(state_dir, &st) == 0 && st.st_uid == 0 && state_has_login(state_dir);
}

/* The agent's image has the same user and paths, but no unit. A unit that runs the agent as root has stated that user. */
static bool is_started_by_hand(void)
{
        return !config_is_in_container() && !config_is_in_pod() &&
               !(getenv("INVOCATION_ID") && getenv("RUNTIME_DIRECTORY"));
}

/* Return: whether the start is refused. */
static bool check_packaged_config(struct config_reader *r)
{
        cleanup_free char *user = NULL;
        const struct passwd *account;
        const char *path;

        for (size_t i = 0; i < r->paths_len && !user; i++)
                user = unit_user(r->paths[i]);
        account = user && is_started_by_hand() ? getpwnam(user) : NULL;
        path = account && account->pw_uid != 0 ? find_created_path(r, account->pw_uid) : NULL;
        if (!path)
                return false;
        if (has_login_of_root(r->config->state_dir)) {
                config_warn_at(r, r->top,
                               "root's login in %.200s stays in use, but a start as root is refused after the next "
                               "reboot; stop the agent, delete root's files in the directories of the user %s, and "
                               "start the unit or use \"runuser -u %s --\"",
                               r->config->state_dir, user, user);
                return false;
        }
        config_error_at(r, r->top, IN_UNIT_DIRECTORY, path, user, user);
        return true;
}

/* The start would refuse the link anyway, but with the advice to give it to root, which would break the other agent. */
static void check_state_link(struct config_reader *r)
{
        const char *dir = r->config->state_dir;
        const struct passwd *owner;
        struct stat st;

        if (!dir || lstat(dir, &st) < 0 || !S_ISLNK(st.st_mode) || st.st_uid == 0 || !state_link_is_possible(dir))
                return;
        owner = getpwuid(st.st_uid);
        config_error_at(r, r->state_dir_where ? r->state_dir_where : r->top,
                        "state_dir %.200s is a link to the state of another user's agent; put \"runuser -u %s --\" "
                        "before this command, or set another state_dir",
                        dir, owner ? owner->pw_name : "USER");
}

void config_check_start_by_root(struct config_reader *r)
{
        if (geteuid() != 0 || r->depth != CONFIG_FULL || config_flags()->is_check)
                return;
        if (!check_packaged_config(r))
                check_state_link(r);
}
