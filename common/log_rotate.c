/* common/log_rotate.c: renames a full log file, and deletes old archives. */
#include "common/log_rotate.h"

#include <dirent.h>
#include <errno.h>
#include <inttypes.h>
#include <limits.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "common/clock.h"

#define STAMP_DIGITS 19 /* Fixed, so that the names sort by age. */

struct archive_name {
        const char *stem, *extension;
        size_t stem_len;
};

static bool is_archive(const char *name, const struct archive_name *a)
{
        if (strncmp(name, a->stem, a->stem_len) != 0 || name[a->stem_len] != '-')
                return false;
        name += a->stem_len + 1;
        return strspn(name, "0123456789") == STAMP_DIGITS && strcmp(name + STAMP_DIGITS, a->extension) == 0;
}

static struct archive_name name_archives(const char *path)
{
        const char *name = strrchr(path, '/') + 1, *dot = strrchr(name, '.');

        return (struct archive_name){name, dot ? dot : ".log", dot ? (size_t)(dot - name) : strlen(name)};
}

void log_prune(const char *path, int max_files)
{
        const struct archive_name a = name_archives(path);
        struct dirent **entries = NULL;
        char dir[PATH_MAX], archive[PATH_MAX];
        int keep = max_files;

        if (max_files == 0)
                return;
        snprintf(dir, sizeof(dir), "%.*s", (int)(a.stem - path), path);
        for (int i = scandir(dir, &entries, NULL, alphasort); i-- > 0;) {
                if (is_archive(entries[i]->d_name, &a) && keep-- <= 0 &&
                    snprintf(archive, sizeof(archive), "%s%s", dir, entries[i]->d_name) < (int)sizeof(archive))
                        (void)unlink(archive);
                free(entries[i]);
        }
        free((void *)entries);
}

int log_rotate(const char *path, int max_files)
{
        const struct archive_name a = name_archives(path);
        char archive[PATH_MAX];

        if (snprintf(archive, sizeof(archive), "%.*s-%0*" PRIu64 "%s", (int)(a.stem + a.stem_len - path), path,
                     STAMP_DIGITS, clock_realtime_usec() * 1000, a.extension) >= (int)sizeof(archive))
                return -ENAMETOOLONG;
        if (rename(path, archive) < 0)
                return -errno;
        log_prune(path, max_files);
        return 0;
}
