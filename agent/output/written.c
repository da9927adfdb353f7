/*
 * agent/output/written.c: the files that hold secrets: files.jsonl in state_dir, a line {"format","secret","path","directory"} for each.
 * One list for all: on tmpfs each file takes a page.
 */
#include "agent/output/written.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "agent/output/output.h"
#include "common/buf.h"
#include "common/fs/fs.h"
#include "common/json/json.h"
#include "common/log.h"
#include "common/mem.h"

#define LIST       "files.jsonl"
#define LIST_MAX   ((size_t)256 << 20)
#define OLD_PREFIX "files-" /* earlier versions: one file a secret, {"files":[{"path","directory"}]} */
#define OLD_SUFFIX ".json"

static void add_members(struct buf *text, const struct written_file *file)
{
        buf_str(text, "\"secret\":");
        buf_json_str(text, file->secret, strlen(file->secret));
        buf_str(text, ",\"path\":");
        buf_json_str(text, file->path, strlen(file->path));
        buf_str(text, file->is_directory ? ",\"directory\":true}" : ",\"directory\":false}");
}

/* The line break comes first: what a kill has cut short does not spoil the next line. */
static void add_line(struct buf *text, const struct written_file *file)
{
        buf_printf(text, "\n{\"format\":%d,", OUTPUT_RECORD_FORMAT);
        add_members(text, file);
}

off_t written_add(const char *state_dir, const struct written_file *file)
{
        cleanup_free char *path = mem_printf("%s/" LIST, state_dir);
        cleanup_buf struct buf text = BUF_INIT;

        add_line(&text, file);
        return fs_append(path, text.data, text.len);
}

/* A list that somebody removed has begun anew, and has other lines at the old places. */
static int blank(int fd, struct buf *line, off_t at)
{
        cleanup_free char *there = mem_new(line->len + 1);
        ssize_t len = pread(fd, there, line->len + 1, at);

        if (len < 0)
                return -errno;
        if (memcmp(there, line->data, line->len) != 0)
                return 0;
        if ((size_t)len == line->len) /* the last one */
                return ftruncate(fd, at) < 0 ? -errno : 0;
        memset(line->data, '\n', line->len);
        return pwrite(fd, line->data, line->len, at) < 0 ? -errno : 0;
}

int written_drop(const char *state_dir, const struct written_file *file)
{
        cleanup_free char *path = mem_printf("%s/" LIST, state_dir);
        cleanup_buf struct buf line = BUF_INIT, unversioned = BUF_INIT;
        int r, fd = open(path, O_RDWR | O_NOFOLLOW | O_CLOEXEC);

        if (fd < 0)
                return errno == ENOENT ? 0 : -errno;
        add_line(&line, file);
        r = blank(fd, &line, file->at);
        /* The lines of 0.2.0 remain if there was no room to rewrite the list at the start. */
        buf_str(&unversioned, "\n{");
        add_members(&unversioned, file);
        if (r == 0)
                r = blank(fd, &unversioned, file->at);
        close(fd);
        return r;
}

int written_replace(const char *state_dir, struct written_file *files, size_t len)
{
        const struct fs_owner owner = {.uid = (uid_t)-1, .gid = (gid_t)-1, .mode = 0600};
        cleanup_free char *path = mem_printf("%s/" LIST, state_dir);
        cleanup_buf struct buf text = BUF_INIT;

        if (len == 0)
                return unlink(path) < 0 && errno != ENOENT ? -errno : 0;
        for (size_t i = 0; i < len; i++) {
                files[i].at = (off_t)text.len;
                add_line(&text, &files[i]);
        }
        return fs_write_whole(path, text.data, text.len, &owner);
}

/* --- at the start --- */

static bool read_item(const json_t *item, const char *secret, struct written_file *ret)
{
        *ret = (struct written_file){secret, json_str(item, "path"), json_flag(item, "directory"), -1};
        return secret && ret->path && ret->path[0] == '/';
}

static void warn_damaged(const char *path)
{
        log_warn("%s: damaged; the files of removed blocks may remain, so delete them by hand", path);
}

static bool load_line(const char *line, size_t len, off_t at, written_fn fn, void *arg)
{
        cleanup_json json_t *item = json_read(line, len, NULL, 0);
        struct written_file file;

        if (!read_item(item, json_str(item, "secret"), &file))
                return false;
        file.at = at;
        fn(&file, arg);
        return true;
}

/* No line could be struck from it, and a stale path has somebody else's file removed. */
static void set_aside(const char *path, int err)
{
        cleanup_free char *aside = mem_printf("%s.aside", path);

        if (rename(path, aside) == 0)
                log_warn("%s: %s; renamed to %s and ignored; delete the files of removed blocks by hand", path,
                         strerror(-err), aside);
        else
                warn_damaged(path);
}

static void load_list(const char *state_dir, written_fn fn, void *arg)
{
        cleanup_free char *path = mem_printf("%s/" LIST, state_dir), *text = NULL;
        size_t len = 0;
        int err = fs_read_whole(path, LIST_MAX, &text, &len);
        bool is_whole = true;

        if (err < 0 && err != -ENOENT)
                set_aside(path, err);
        for (size_t at = 0, line_len; at < len; at += line_len + 1) {
                line_len = strcspn(text + at, "\n");
                if (line_len > 0 && !load_line(text + at, line_len, (off_t)at - 1, fn, arg))
                        is_whole = false;
        }
        if (!is_whole)
                warn_damaged(path);
}

/* Removed even where the list has no room for it: nothing would keep it true, and a stale path has somebody else's file removed. */
static void load_old(const char *state_dir, const char *secret, written_fn fn, void *arg)
{
        cleanup_free char *path = mem_printf("%s/" OLD_PREFIX "%s" OLD_SUFFIX, state_dir, secret), *text = NULL;
        cleanup_json json_t *top = NULL;
        struct written_file file;
        size_t len, i;
        json_t *item;

        if (fs_read_whole(path, LIST_MAX, &text, &len) < 0 || !(top = json_read(text, len, NULL, 0)))
                warn_damaged(path);
        json_array_foreach (json_object_get(top, "files"), i, item) {
                if (!read_item(item, secret, &file))
                        continue;
                file.at = written_add(state_dir, &file);
                if (file.at < 0 && unlink(path) == 0) /* that makes room */
                        file.at = written_add(state_dir, &file);
                if (file.at < 0)
                        log_warn("%s: cannot record %s in state_dir; delete it by hand when it is no longer needed",
                                 secret, file.path);
                fn(&file, arg);
        }
        (void)unlink(path);
}

void written_load(const char *state_dir, written_fn fn, void *arg)
{
        char **secrets = fs_list_names(state_dir, OLD_PREFIX, OLD_SUFFIX);

        load_list(state_dir, fn, arg);
        for (size_t i = 0; secrets[i]; i++) {
                load_old(state_dir, secrets[i], fn, arg);
                mem_free(secrets[i]);
        }
        mem_free(secrets);
}
