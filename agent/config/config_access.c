/* agent/config/config_access.c: whether the agent's user can read the files that the configuration names, and set their owners. */
#include "agent/config/config_read.h"

#include <errno.h>
#include <grp.h>
#include <limits.h>
#include <linux/capability.h>
#include <pwd.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <unistd.h>

#include "common/fs/fs.h"
#include "common/mem.h"

#define UNIT_DIR      "/etc/leasekeeper"
#define INSTANCES_DIR "/etc/leasekeeper.d"
#define UNIT_USER     "leasekeeper"

#define OWNER_WARNINGS_MAX 10 /* Many outputs with one group must not crowd out the errors. */

struct identity {
        uid_t uid;
        gid_t gid;
        gid_t *groups;
        int groups_len;
};

struct config_access {
        char *user;
        struct identity agent, own;
        char **reported; /* Each file gets one warning, however many blocks name it. */
        size_t reported_len;
};

/* Return: new: the user of the unit that reads this -config path; NULL if no packaged unit reads it. */
static char *unit_user(const char *config_path)
{
        cleanup_free char *path = mem_strdup(config_path);
        const char *instance;

        config_make_absolute(&path);
        if (strcmp(path, UNIT_DIR) == 0 || config_lies_in(path, UNIT_DIR))
                return mem_strdup(UNIT_USER);
        if (!config_lies_in(path, INSTANCES_DIR))
                return NULL;
        instance = path + strlen(INSTANCES_DIR "/");
        return mem_printf(UNIT_USER "-%.*s", (int)strcspn(instance, "/"), instance);
}

static bool find_identities(struct config_access *a)
{
        const struct passwd *account = getpwnam(a->user);

        if (!account)
                return false;
        a->agent =
                (struct identity){account->pw_uid, account->pw_gid, mem_array(NGROUPS_MAX, sizeof(gid_t)), NGROUPS_MAX};
        a->own = (struct identity){getuid(), getgid(), mem_array(NGROUPS_MAX, sizeof(gid_t)), 0};
        a->own.groups_len = getgroups(NGROUPS_MAX, a->own.groups);
        return a->own.groups_len >= 0 &&
               getgrouplist(a->user, a->agent.gid, a->agent.groups, &a->agent.groups_len) >= 0;
}

void config_access_begin(struct config_reader *r)
{
        char *user = NULL;

        if (!config_flags()->is_check || r->depth != CONFIG_FULL || geteuid() != 0)
                return;
        for (size_t i = 0; i < r->paths_len && !user; i++)
                user = unit_user(r->paths[i]);
        if (!user)
                return;
        r->access = mem_new(sizeof(*r->access));
        r->access->user = user;
        if (!find_identities(r->access))
                config_access_end(r);
}

void config_access_end(struct config_reader *r)
{
        struct config_access *a = r->access;

        if (!a)
                return;
        for (size_t i = 0; i < a->reported_len; i++)
                mem_free(a->reported[i]);
        mem_free((void *)a->reported);
        mem_free(a->agent.groups);
        mem_free(a->own.groups);
        mem_free(a->user);
        r->access = mem_free(a);
}

/* Only the real IDs change. access(2) uses those, so the kernel decides, with ACLs too, and the process can change back. */
static bool set_real_ids(const struct identity *who)
{
        bool has_groups = setgroups((size_t)who->groups_len, who->groups) == 0;
        bool has_gid = setresgid(who->gid, (gid_t)-1, (gid_t)-1) == 0;

        return setresuid(who->uid, (uid_t)-1, (uid_t)-1) == 0 && has_gid && has_groups;
}

/* False also if the file is missing, which other checks report, or if root may not change its IDs, as in some containers. */
static bool is_denied(const struct config_access *a, const char *path, int mode)
{
        bool denied = set_real_ids(&a->agent) && access(path, mode) < 0 && errno == EACCES;

        (void)set_real_ids(&a->own);
        return denied;
}

/* Return: new: the outermost directory above the absolute path that the agent cannot enter; NULL if there is none. */
static char *closed_directory(const struct config_access *a, const char *path)
{
        for (const char *slash = strchr(path + 1, '/'); slash; slash = strchr(slash + 1, '/')) {
                char *directory = mem_strndup(path, (size_t)(slash - path));

                if (is_denied(a, directory, X_OK))
                        return directory;
                mem_free(directory);
        }
        return NULL;
}

static bool is_first_report(struct config_access *a, const char *path)
{
        for (size_t i = 0; i < a->reported_len; i++)
                if (strcmp(a->reported[i], path) == 0)
                        return false;
        a->reported = mem_resize(a->reported, a->reported_len + 1, sizeof(*a->reported));
        a->reported[a->reported_len++] = mem_strdup(path);
        return true;
}

void config_check_access(struct config_reader *r, const char *where, const char *what, const char *path)
{
        struct config_access *a = r->access;
        cleanup_free char *absolute = NULL, *directory = NULL;
        char target[PATH_MAX];

        if (!a || !path || !*path)
                return;
        absolute = mem_strdup(path);
        config_make_absolute(&absolute);
        if (config_lies_in(absolute, CONFIG_CREDENTIALS_DIR) || !realpath(absolute, target) ||
            !is_denied(a, absolute, R_OK) || !is_first_report(a, absolute))
                return;
        directory = closed_directory(a, target);
        if (!directory)
                directory = closed_directory(a, absolute);
        if (directory)
                config_warn_at(
                        r, where,
                        "%s %.200s cannot be read by the agent's user, %s, who cannot enter %.200s; move the file "
                        "or give that user access, unless the unit's SupplementaryGroups= already does",
                        what, absolute, a->user, directory);
        else
                config_warn_at(r, where,
                               "%s %.200s cannot be read by the agent's user, %s; run chgrp %s and chmod g+r on it, "
                               "unless the unit's SupplementaryGroups= already gives access",
                               what, absolute, a->user, a->user);
}

void config_check_key_access(struct config_reader *r, const struct hcl_node *body, const char *key, const char *path)
{
        cleanup_free char *where = r->access ? config_where(config_member(body, key)) : NULL;

        config_check_access(r, where, key, path);
}

bool config_has_cap_chown(void)
{
        struct __user_cap_header_struct header = {.version = _LINUX_CAPABILITY_VERSION_3};
        struct __user_cap_data_struct sets[_LINUX_CAPABILITY_U32S_3] = {0};

        return syscall(SYS_capget, &header, sets) == 0 && (sets[0].effective & CAP_TO_MASK(CAP_CHOWN));
}

char *config_explain_owner(const struct fs_owner *owner)
{
        if (geteuid() == 0 || config_has_cap_chown())
                return NULL;
        if (owner->uid != (uid_t)-1 && owner->uid != geteuid())
                return mem_printf(
                        "only root can give a file to user %u; set group instead of user, or give the agent CAP_CHOWN",
                        (unsigned)owner->uid);
        if (owner->gid != (gid_t)-1 && owner->gid != getegid() && !group_member(owner->gid))
                return mem_printf(
                        "the agent is not a member of group %u; add that group with SupplementaryGroups= in "
                        "its unit, with usermod -aG %u USER, or with group_add in Compose, and restart the agent",
                        (unsigned)owner->gid, (unsigned)owner->gid);
        return NULL;
}

static bool has_owner(const char *path, uid_t uid, gid_t gid)
{
        struct stat st;

        return fs_stat(path, FS_FOLLOW, &st) == 0 && (uid == (uid_t)-1 || st.st_uid == uid) &&
               (gid == (gid_t)-1 || st.st_gid == gid);
}

/*
 * This is only a warning, because the agent may run as another user, or its unit may add the group. The installers recognise
 * an output that would block the start by the words "is required, but cannot be written".
 */
void config_check_owner(struct config_reader *r, const char *where, const char *path, uid_t uid, gid_t gid,
                        bool in_place, bool is_required)
{
        cleanup_free char *directory = NULL, *refusal = NULL;
        struct fs_owner owner = {.uid = uid, .gid = gid};
        bool blocks_start;
        struct stat st;

        if (!config_flags()->is_check || r->depth != CONFIG_FULL)
                return;
        directory = config_folder_of(path);
        if (fs_stat(directory, FS_FOLLOW, &st) == 0 && (st.st_mode & S_ISGID) && st.st_gid == gid)
                owner.gid = (gid_t)-1; /* A new file gets that group from its directory. */
        if (in_place && fs_stat(path, FS_FOLLOW, &st) == 0 && st.st_gid == gid)
                owner.gid = (gid_t)-1; /* A file that is overwritten keeps its group. */
        refusal = config_explain_owner(&owner);
        if (!refusal || fs_is_null(path))
                return;
        /* The agent overwrites a file that it cannot replace, which can work if the file already has its owner. */
        blocks_start = is_required && !has_owner(path, uid, gid);
        if (r->owner_warnings[blocks_start] == OWNER_WARNINGS_MAX)
                return;
        r->owner_warnings[blocks_start]++;
        config_warn_at(r, where, "%.200s %scannot be written if the agent has the user and groups of this check: %s",
                       path, blocks_start ? "is required, but " : "", refusal);
}
