/* agent/check/check_host.c: examines destinations and commands without writing or running them. */
#include "agent/check/check_host.h"

#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <sys/statvfs.h>
#include <unistd.h>

#include "agent/config/config_read.h"
#include "agent/format/format.h"
#include "agent/output/place.h"
#include "agent/render/render.h"
#include "common/mem.h"
#include "common/secret.h"

static int may_access(const char *path, int mode)
{
        return faccessat(AT_FDCWD, path, mode, AT_EACCESS) < 0 ? -errno : 0;
}

static int may_create(const char *path, bool creates_parents)
{
        cleanup_free char *directory = mem_strdup(path);
        int r;

        config_make_absolute(&directory);
        do {
                char *parent = config_folder_of(directory);

                mem_free(directory);
                directory = parent;
                r = may_access(directory, W_OK | X_OK);
        } while (r == -ENOENT && creates_parents && strcmp(directory, "/") != 0);
        return r;
}

/*
 * fs_overwrite_via() makes a read-only file writable if the agent owns it, or can take it back from the configured user.
 * access(2) reports a lack of permission before a read-only mount, so the mount is checked separately.
 */
static bool may_make_writable(const char *path, const struct stat *st, const struct fs_owner *owner)
{
        bool may_own =
                st->st_uid == geteuid() || (st->st_uid == owner->uid && st->st_nlink == 1 && config_has_cap_chown());
        struct statvfs fs;

        return may_own && (st->st_mode & (S_IRUSR | S_IWUSR)) && may_access(path, W_OK) == -EACCES &&
               statvfs(path, &fs) == 0 && !(fs.f_flag & ST_RDONLY);
}

/* A file that cannot be replaced is overwritten, if fs_overwrite() trusts its owner. */
static int may_write(const char *path, const struct fs_owner *owner, unsigned flags)
{
        struct stat st, directory;
        uid_t self = geteuid();
        int r = fs_stat_with_directory(path, 0, &st, &directory);

        if (r < 0)
                return r == -ENOENT ? may_create(path, flags & CHECK_CREATES_PARENTS) : r;
        if (flags & CHECK_IS_DIRECTORY && !S_ISLNK(st.st_mode))
                return -EEXIST;
        if (S_ISDIR(st.st_mode))
                return -EISDIR;
        if (fs_origin(path) == FS_ORIGIN_PROTECTED)
                return -FS_PROTECTED;
        if (S_ISREG(st.st_mode) && (st.st_uid == 0 || st.st_uid == self || st.st_uid == owner->uid) &&
            (may_access(path, W_OK) == 0 || (!(flags & CHECK_LEAVES_MODE) && may_make_writable(path, &st, owner))))
                return 0;
        if (may_access(path, W_OK) == -EROFS && !S_ISLNK(st.st_mode))
                return -EROFS;
        if (directory.st_mode & S_ISVTX && self != 0 && self != st.st_uid && self != directory.st_uid)
                return -EPERM;
        return may_create(path, false);
}

void check_writable(struct check_row *row, const char *path, const struct fs_owner *owner, unsigned flags)
{
        cleanup_free char *refusal = config_explain_owner(owner);
        int r;

        if (fs_is_null(path))
                return;
        r = may_write(path, owner, flags);
        if (r == -ENOENT)
                check_note(row, CHECK_FAILS, "its directory does not exist");
        else if (r == -EEXIST)
                check_note(row, CHECK_FAILS, PLACE_TAKEN_TEXT);
        else if (r < 0)
                check_note(row, CHECK_FAILS, "user %u cannot write it: %s", (unsigned)geteuid(), fs_strerror(r));
        if (refusal)
                check_note(row, CHECK_FAILS, "%s", refusal);
}

/* Returns the number of the first line that differs, or 0. */
static size_t first_difference(const struct secret *old, const char *bytes, size_t len)
{
        const char *old_bytes = secret_bytes(old);
        size_t old_len = secret_len(old), at = 0, line = 1;

        for (; at < len && at < old_len && old_bytes[at] == bytes[at]; at++)
                line += bytes[at] == '\n';
        return at == len && at == old_len ? 0 : line;
}

void check_difference(struct check_row *row, const char *path, const struct fs_owner *owner, const char *bytes,
                      size_t len)
{
        cleanup_secret struct secret *old = NULL;
        struct stat st;
        int fd = fs_open(path, O_RDONLY, FS_FOLLOW, &st), r = fd < 0 ? fd : secret_read_fd(fd, FORMAT_TEXT_MAX, &old);
        size_t line = r < 0 ? 0 : first_difference(old, bytes, len);

        if (fd >= 0)
                close(fd);
        if (r == -ENOENT)
                check_note(row, CHECK_DIFFERS, "it would be created with mode %04o", owner->mode);
        else if (r < 0)
                check_note(row, CHECK_DIFFERS, "it would be replaced, because it cannot be read: %s", fs_strerror(r));
        if (r < 0)
                return;
        if (line > 0)
                check_note(row, CHECK_DIFFERS, "line %zu", line);
        if (owner->mode != (st.st_mode & 0777))
                check_note(row, CHECK_DIFFERS, "the mode would change from %04o to %04o", st.st_mode & 0777,
                           owner->mode);
        if (owner->uid != (uid_t)-1 && owner->uid != st.st_uid)
                check_note(row, CHECK_DIFFERS, "the owner would change from %u to %u", st.st_uid, owner->uid);
        if (owner->gid != (gid_t)-1 && owner->gid != st.st_gid)
                check_note(row, CHECK_DIFFERS, "the group would change from %u to %u", st.st_gid, owner->gid);
        if (row->verdict < CHECK_DIFFERS)
                check_note(row, CHECK_DIFFERS, "it would be replaced with the same content");
}

static bool is_executable(const char *path)
{
        struct stat st;

        return stat(path, &st) == 0 && S_ISREG(st.st_mode) && may_access(path, X_OK) == 0;
}

static void check_program(struct check_row *row, const char *program, const char *search_path)
{
        cleanup_free char *copy = mem_strdup(search_path ? search_path : &RUNNER_PATH[strlen("PATH=")]);
        char *rest = strchr(program, '/') ? NULL : copy;
        bool is_found = !rest && is_executable(program);

        while (rest && !is_found) {
                const char *directory = strsep(&rest, ":");
                cleanup_free char *path = mem_printf("%s/%s", *directory ? directory : ".", program);

                is_found = is_executable(path);
        }
        if (!is_found)
                check_note(row, CHECK_FAILS, "the command %s is missing or is not executable", program);
}

/* Returns a new string, or NULL if only a shell could tell which program the text starts. */
static char *first_program(const char *text)
{
        static const char builtins[] =
                " . : alias case cd command echo eval exec exit export false for function hash if kill printf pwd read "
                "readonly set source test time trap true type ulimit umask unset until wait while ";
        const char *start = text + strspn(text, " \t\n");
        size_t len = strcspn(start, " \t\n;&|");
        cleanup_free char *word = mem_printf(" %.*s ", (int)len, start);

        if (len == 0 || strpbrk(word, "\"'`$\\=(){}[]<>*?~#!") || strstr(builtins, word) ||
            start[len + strspn(start + len, " ")] == '(')
                return NULL;
        return mem_strndup(start, len);
}

void check_command(struct check_row *row, char *const *command, const char *destination)
{
        cleanup_free char *program = NULL;

        if (!command)
                return;
        program = render_program(command, NULL).shell ? first_program(command[0]) : mem_strdup(command[0]);
        if (program && !(destination && strcmp(program, destination) == 0))
                check_program(row, program, getenv("PATH"));
}

bool check_has_change_hook(const struct config_hooks *hooks)
{
        for (size_t i = 0; i < hooks->len; i++)
                if (!hooks->items[i].on_failure)
                        return true;
        return false;
}

void check_hooks(struct check_row *row, const struct config_hooks *hooks)
{
        for (size_t i = 0; i < hooks->len; i++)
                if (hooks->items[i].argv)
                        check_program(row, hooks->items[i].argv[0], NULL);
}
