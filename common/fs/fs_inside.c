/* common/fs/fs_inside.c: decides whether an open file is inside a directory. */
#include "common/fs/fs_inside.h"

#include <fcntl.h>
#include <limits.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "common/mem.h"
#include "common/sys/host.h"

/* Does this absolute path lead to the open file without passing any symbolic link? */
static bool leads_directly_to(const char *path, int fd)
{
        cleanup_free char *names = mem_strdup(path + 1);
        int at = open("/", O_PATH | O_CLOEXEC);
        struct stat found, opened;
        bool is_same;

        for (char *rest = names; rest && at >= 0;) {
                int next = openat(at, strsep(&rest, "/"), O_PATH | O_NOFOLLOW | O_CLOEXEC);

                close(at);
                at = next;
        }
        if (at < 0)
                return false;
        is_same = fstat(at, &found) == 0 && fstat(fd, &opened) == 0 && found.st_dev == opened.st_dev &&
                  found.st_ino == opened.st_ino;
        close(at);
        return is_same;
}

/* /proc is preferred, because it also locates a file that has just been replaced. */
bool fs_is_inside(int fd, const char *path, const char *directory)
{
        cleanup_free char *link = mem_printf("/proc/self/fd/%d", fd), *top = realpath(directory, NULL);
        char real[PATH_MAX] = "";
        size_t len = top ? strlen(top) : 0;
        bool is_located = host_has(HOST_PROC) ? readlink(link, real, sizeof(real) - 1) > 0
                                              : realpath(path, real) && leads_directly_to(real, fd);

        return top && is_located && strncmp(real, top, len) == 0 && (real[len] == '/' || real[len] == '\0' || len == 1);
}
