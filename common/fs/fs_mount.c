/* common/fs/fs_mount.c: see fs_mount.h. */
#include "common/fs/fs_mount.h"

#include <fcntl.h>
#include <libgen.h>
#include <limits.h>
#include <mntent.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "common/mem.h"

/* Return: new: the path as the kernel lists a mount there; NULL if its directory cannot be resolved. */
static char *canonical_path(const char *path)
{
        cleanup_free char *for_directory = mem_strdup(path), *for_name = mem_strdup(path);
        char directory[PATH_MAX];

        if (!realpath(dirname(for_directory), directory))
                return NULL;
        return mem_printf("%s/%s", strcmp(directory, "/") == 0 ? "" : directory, basename(for_name));
}

/* Comparing devices would miss a bind mount from the same file system. */
static bool is_listed(const char *path)
{
        cleanup_free char *canonical = canonical_path(path);
        FILE *mounts = canonical ? setmntent("/proc/self/mounts", "re") : NULL;
        const struct mntent *entry;
        bool is_found = false;

        if (!mounts)
                return false;
        while (!is_found && (entry = getmntent(mounts)))
                is_found = strcmp(entry->mnt_dir, canonical) == 0;
        endmntent(mounts);
        return is_found;
}

bool fs_is_mount_point(const char *path)
{
        struct statx st;

        if (statx(AT_FDCWD, path, AT_SYMLINK_NOFOLLOW, 0, &st) < 0)
                return false;
        if (st.stx_attributes_mask & STATX_ATTR_MOUNT_ROOT) /* Linux 5.8 has added it. */
                return st.stx_attributes & STATX_ATTR_MOUNT_ROOT;
        return is_listed(path);
}
