/* common/fs/fs_access.c: decides what another user could do to a file or directory without the agent's help. */
#include "common/fs/fs_part.h"

#include <fcntl.h>
#include <grp.h>
#include <pwd.h>
#include <sys/xattr.h>
#include <unistd.h>

#define ACCOUNT_MAX 4096
#define GROUPS_MAX  1024

static bool is_member(uid_t user, gid_t group)
{
        struct passwd account, *found = NULL;
        char strings[ACCOUNT_MAX];
        gid_t groups[GROUPS_MAX];
        int len = GROUPS_MAX;

        if (getpwuid_r(user, &account, strings, sizeof(strings), &found) != 0 || !found ||
            getgrouplist(account.pw_name, account.pw_gid, groups, &len) < 0)
                return false;
        for (int i = 0; i < len; i++)
                if (groups[i] == group)
                        return true;
        return false;
}

/* A directory is opened again, because an O_PATH descriptor gives no access to its attributes. */
static bool may_have_acl(int fd, const struct stat *st)
{
        int readable = S_ISDIR(st->st_mode) ? openat(fd, ".", O_RDONLY | O_DIRECTORY | O_CLOEXEC) : fd;
        bool has_none = readable >= 0 && fgetxattr(readable, "system.posix_acl_access", NULL, 0) < 0 &&
                        (errno == ENODATA || errno == ENOTSUP);

        if (readable >= 0 && readable != fd)
                close(readable);
        return !has_none;
}

/* The user database is consulted only if it matters. With an ACL, the group bits are a mask and grant nothing. */
bool fs_permits(int fd, const struct stat *st, uid_t user, mode_t access)
{
        bool others_may = (st->st_mode & access) == access, group_may = ((st->st_mode >> 3) & access) == access;

        if (st->st_uid == user)
                return true;
        if (others_may == group_may || !is_member(user, st->st_gid))
                return others_may;
        return group_may && !may_have_acl(fd, st);
}
