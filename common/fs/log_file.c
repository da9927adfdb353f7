/* common/fs/log_file.c: writes the log to a file, archives it under the names that Vault Agent uses, and deletes old archives. */
#include "common/fs/log_file.h"

#include <fcntl.h>
#include <inttypes.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "common/clock.h"
#include "common/fs/fs_part.h"
#include "common/mem.h"

#define STAMP_DIGITS 19 /* Fixed, so that the names sort by age. */

struct archive_name {
        const char *stem, *extension;
        size_t stem_len;
};

/* Nothing logs while it holds the lock. */
static struct {
        pthread_mutex_t lock;
        char *path; /* NULL: none */
        int fd;
        struct log_rotation rotation;
        uint64_t since_usec; /* When the file was first opened or last rotated. */
        bool rotation_failed;
} file = {.lock = PTHREAD_MUTEX_INITIALIZER, .fd = -1};

static bool is_archive(const char *name, const struct archive_name *a)
{
        if (strncmp(name, a->stem, a->stem_len) != 0 || name[a->stem_len] != '-')
                return false;
        name += a->stem_len + 1;
        return strspn(name, "0123456789") == STAMP_DIGITS && strcmp(name + STAMP_DIGITS, a->extension) == 0;
}

static struct archive_name name_archives(const char *name)
{
        const char *dot = strrchr(name, '.');

        return (struct archive_name){name, dot ? dot : ".log", dot ? (size_t)(dot - name) : strlen(name)};
}

static int compare_names(const void *a, const void *b)
{
        return strcmp(*(char *const *)a, *(char *const *)b);
}

static void prune(const char *path, int max_files)
{
        const struct archive_name a = name_archives(strrchr(path, '/') + 1);
        cleanup_free char *folder = mem_strndup(path, (size_t)(a.stem - path));
        DIR *dir = max_files != 0 ? fs_open_directory(folder) : NULL;
        cleanup_free char **names = NULL;
        size_t len = 0;

        if (!dir)
                return;
        for (const struct dirent *entry; (entry = readdir(dir));) {
                if (!is_archive(entry->d_name, &a))
                        continue;
                names = mem_resize(names, len + 1, sizeof(*names));
                names[len++] = mem_strdup(entry->d_name);
        }
        if (len > 0)
                qsort(names, len, sizeof(*names), compare_names);
        for (int keep = max_files; len-- > 0; keep--) {
                if (keep <= 0)
                        (void)unlinkat(dirfd(dir), names[len], 0);
                mem_free(names[len]);
        }
        closedir(dir);
}

/* Renames DIR/NAME.EXT to DIR/NAME-NANOSECONDS.EXT. */
static int archive(const char *path)
{
        struct fs_place place = FS_PLACE_NONE;
        int r = fs_place_open(path, &place);
        const struct archive_name a = name_archives(place.name);
        cleanup_free char *name = mem_printf("%.*s-%0*" PRIu64 "%s", (int)a.stem_len, a.stem, STAMP_DIGITS,
                                             clock_realtime_usec() * 1000, a.extension);

        if (r == 0 && renameat(place.folder_fd, place.name, place.folder_fd, name) < 0)
                r = -errno;
        fs_place_close(&place);
        return r;
}

/* A FIFO whose reader is slow loses lines instead of stopping the agent. */
static int open_file(const char *path)
{
        struct stat st;

        return fs_open(path, O_WRONLY | O_CREAT | O_APPEND, FS_FOLLOW | FS_STREAM, &st);
}

static bool is_rotation_due(void)
{
        const struct log_rotation *limit = &file.rotation;
        struct stat st;

        if ((!limit->bytes && !limit->usec) || fstat(file.fd, &st) < 0 || !S_ISREG(st.st_mode) || st.st_size == 0)
                return false;
        return (limit->bytes && (uint64_t)st.st_size >= limit->bytes) ||
               (limit->usec && clock_boottime_usec() - file.since_usec >= limit->usec);
}

/* If it fails, the old file stays in use. Return: -errno for the first failure of a series, otherwise 0. */
static int rotate(void)
{
        int r = archive(file.path), fd = r == 0 || r == -ENOENT ? open_file(file.path) : r;
        bool is_first_failure = fd < 0 && !file.rotation_failed;

        file.rotation_failed = fd < 0;
        if (r == 0)
                prune(file.path, file.rotation.max_files);
        if (fd < 0)
                return is_first_failure ? fd : 0;
        close(file.fd);
        file.fd = fd;
        file.since_usec = clock_boottime_usec();
        return 0;
}

/* A full disk loses only the file's lines. */
static int write_line(const char *line, size_t len)
{
        int r = 0;

        pthread_mutex_lock(&file.lock);
        if (file.fd >= 0 && is_rotation_due())
                r = rotate();
        if (file.fd >= 0)
                (void)!write(file.fd, line, len);
        pthread_mutex_unlock(&file.lock);
        return r;
}

int log_file_open(const char *path, const struct log_rotation *rotation)
{
        int fd = path ? open_file(path) : -1;
        char *copy;

        if (path && fd < 0)
                return fd;
        if (path)
                prune(path, rotation->max_files);
        copy = mem_strdup(path);
        pthread_mutex_lock(&file.lock);
        if (file.fd >= 0)
                close(file.fd);
        else
                file.since_usec = clock_boottime_usec();
        mem_free(file.path);
        file.path = copy;
        file.fd = fd;
        file.rotation = *rotation;
        pthread_mutex_unlock(&file.lock);
        log_set_copy(write_line);
        return 0;
}

void log_file_reopen(void)
{
        cleanup_free char *path = mem_strdup(file.path);
        const struct log_rotation rotation = file.rotation;
        int r = path ? log_file_open(path, &rotation) : 0;

        if (r < 0)
                log_error("opening the log file %s failed: %s; still writing to the old file", path, fs_strerror(r));
}
