/* common/fs/fs_mount.h: finds out whether something is mounted at a path. */
#ifndef COMMON_FS_MOUNT_H
#define COMMON_FS_MOUNT_H

#include <stdbool.h>

/* path may be a file. A link at its end is not followed. Before Linux 5.8, the result is false without /proc. Only for the main thread. */
bool fs_is_mount_point(const char *path);

#endif
