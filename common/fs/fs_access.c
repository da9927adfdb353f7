/* common/fs/fs_access.c: decides what another user could do to a file or directory without the agent's help. */
#include "common/fs/fs_part.h"

#include <endian.h>
#include <fcntl.h>
#include <grp.h>
#include <linux/posix_acl.h>
#include <linux/posix_acl_xattr.h>
#include <pwd.h>
#include <string.h>
#include <sys/xattr.h>
#include <unistd.h>

#define ACCOUNT_MAX  4096
#define GROUPS_MAX   1024
#define ENTRIES_MAX  128
#define UID_MAP_MAX  64
#define OVERFLOW_UID 65534

struct acl {
        struct posix_acl_xattr_header header;
        struct posix_acl_xattr_entry entries[ENTRIES_MAX];
};

bool fs_is_in_user_database(uid_t user)
{
        struct passwd account, *found = NULL;
        char strings[ACCOUNT_MAX];

        return getpwuid_r(user, &account, strings, sizeof(strings), &found) == 0 && found;
}

bool fs_is_member(uid_t user, gid_t group)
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

/* Return: the number of entries; -errno. A directory is opened again, because an O_PATH descriptor gives no access to attributes. */
static int read_acl(int fd, const struct stat *st, struct acl *ret_acl)
{
        int r, readable = S_ISDIR(st->st_mode) ? openat(fd, ".", O_RDONLY | O_DIRECTORY | O_CLOEXEC) : fd;
        ssize_t len = readable < 0 ? -1 : fgetxattr(readable, FS_ACL_ATTRIBUTE, ret_acl, sizeof(*ret_acl));

        r = len < 0 ? -errno : (int)((size_t)len / sizeof(ret_acl->entries[0]));
        if (readable >= 0 && readable != fd)
                close(readable);
        return r == -ENODATA || r == -ENOTSUP ? 0 : r;
}

/* This is the algorithm of acl(5). The kernel sorts users before groups, and the group bits of the mode are the ACL's mask. */
bool fs_permits(int fd, const struct stat *st, uid_t user, mode_t access)
{
        bool others_may = (st->st_mode & access) == access, group_may = ((st->st_mode >> 3) & access) == access;
        struct acl acl = {0};
        int len;

        if (st->st_uid == user)
                return true;
        len = read_acl(fd, st, &acl);
        if (len < 0) /* A directory such as one with mode 0711 does not show its ACL to an unprivileged agent. */
                return len == -EACCES && others_may && group_may;
        if (len == 0)
                return others_may != group_may && fs_is_member(user, st->st_gid) ? group_may : others_may;
        for (int i = 0; i < len; i++) {
                unsigned tag = le16toh(acl.entries[i].e_tag), id = le32toh(acl.entries[i].e_id);
                bool is_granted = group_may && (le16toh(acl.entries[i].e_perm) & access) == access;

                if (tag == ACL_USER && id == user && user != (uid_t)-1)
                        return is_granted;
                if ((tag == ACL_GROUP && fs_is_member(user, id)) ||
                    (tag == ACL_GROUP_OBJ && fs_is_member(user, st->st_gid))) {
                        if (is_granted)
                                return true;
                        others_may = false;
                }
        }
        return others_may;
}

/* The groups of a container's user are not in the agent's user database. */
gid_t fs_implied_group(int fd, const struct stat *directory, uid_t user)
{
        bool is_for_group = (directory->st_mode & (S_IWGRP | S_IXGRP | S_IWOTH)) == (S_IWGRP | S_IXGRP);
        struct acl acl;

        return is_for_group && directory->st_uid != user && read_acl(fd, directory, &acl) == 0 ? directory->st_gid
                                                                                               : (gid_t)-1;
}

/* Only a namespace that maps every user has a range of this length. */
bool fs_may_be_unmapped(uid_t owner)
{
        char map[UID_MAP_MAX] = "";
        int fd;

        if (owner != OVERFLOW_UID)
                return false;
        fd = open("/proc/self/uid_map", O_RDONLY | O_CLOEXEC);
        if (fd >= 0) {
                (void)!read(fd, map, sizeof(map) - 1);
                close(fd);
        }
        return !strstr(map, " 4294967295\n");
}
