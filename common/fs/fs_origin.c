/*
 * common/fs/fs_origin.c: decides whether the agent may have created what is at a path.
 *
 * Every function of fs.h that replaces or removes an entry, or changes a set of files, asks here first. The agent creates only
 * regular files, links to its own sets, and entries with temporary names.
 */
#include "common/fs/fs_part.h"

#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>
#include <string.h>
#include <sys/random.h>
#include <unistd.h>

#include "common/mem.h"

#define RANDOM_DIGITS 16

int fs_temporary_name(const char *name, char ret_temporary[NAME_MAX + 1])
{
        static __thread uint64_t numbers[32];
        static __thread size_t used;

        if (strlen(name) + RANDOM_DIGITS + 2 > NAME_MAX)
                return -ENAMETOOLONG;
        if (used == 0 && getrandom(numbers, sizeof(numbers), 0) != (ssize_t)sizeof(numbers))
                return errno ? -errno : -EIO;
        snprintf(ret_temporary, NAME_MAX + 1, ".%s.%016" PRIx64, name, numbers[used]);
        used = (used + 1) % array_len(numbers);
        return 0;
}

bool fs_is_temporary_of(const char *entry, const char *name)
{
        size_t len = strlen(entry), name_len;

        if (len < RANDOM_DIGITS + 3 || entry[0] != '.' || entry[len - RANDOM_DIGITS - 1] != '.')
                return false;
        if (strspn(entry + len - RANDOM_DIGITS, "0123456789abcdef") != RANDOM_DIGITS)
                return false;
        name_len = len - RANDOM_DIGITS - 2;
        return !name || (strlen(name) == name_len && memcmp(entry + 1, name, name_len) == 0);
}

char *fs_name_of_temporary(const char *entry)
{
        return fs_is_temporary_of(entry, NULL) ? mem_strndup(entry + 1, strlen(entry) - RANDOM_DIGITS - 2) : NULL;
}

/* Any user could otherwise block an output in a directory like /tmp. */
static bool may_be_planted(const struct fs_place *place, const struct stat *st)
{
        struct stat directory;

        return !fs_is_trusted(st->st_uid) && fstat(place->folder_fd, &directory) == 0 && (directory.st_mode & S_IWOTH);
}

/* Programs reach a directory or a socket through such a link, as with /var/run and /dev/log. */
static bool is_protected_link(const struct fs_place *place, const struct stat *link)
{
        struct stat target;

        if (fstatat(place->folder_fd, place->name, &target, 0) < 0 || S_ISREG(target.st_mode))
                return false;
        return fs_is_trusted(link->st_uid) || link->st_uid == target.st_uid;
}

int fs_place_origin(const struct fs_place *place, char ret_set[NAME_MAX + 1])
{
        char target[NAME_MAX + 1] = "";
        struct stat st;

        if (ret_set)
                *ret_set = '\0';
        if (fstatat(place->folder_fd, place->name, &st, AT_SYMLINK_NOFOLLOW) < 0)
                return errno == ENOENT ? FS_ORIGIN_NONE : -errno;
        if (S_ISREG(st.st_mode))
                return FS_ORIGIN_FILE;
        if (S_ISDIR(st.st_mode))
                return FS_ORIGIN_FOREIGN;
        if (S_ISLNK(st.st_mode) && readlinkat(place->folder_fd, place->name, target, NAME_MAX) < 0)
                return -errno;
        if (fs_is_temporary_of(target, place->name)) {
                if (ret_set)
                        strcpy(ret_set, target);
                return FS_ORIGIN_SET;
        }
        if (may_be_planted(place, &st) || (S_ISLNK(st.st_mode) && !is_protected_link(place, &st)))
                return FS_ORIGIN_FOREIGN;
        return FS_ORIGIN_PROTECTED;
}
