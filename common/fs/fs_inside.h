/* common/fs/fs_inside.h: decides whether an open file is inside a directory. */
#ifndef COMMON_FS_INSIDE_H
#define COMMON_FS_INSIDE_H

#include <stdbool.h>

/* fd was opened by path. Changing a link on that path afterwards cannot make a file outside the directory pass. */
bool fs_is_inside(int fd, const char *path, const char *directory);

#endif
