/* agent/state/records.c: the journal of output records. It is one file because every file on a tmpfs occupies a page. */
#include "agent/state/records.h"

#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "agent/state/old_state.h"
#include "agent/state/records_text.h"
#include "agent/state/state.h"
#include "common/buf.h"
#include "common/digest.h"
#include "common/fs/fs.h"
#include "common/mem.h"

#define SPARE_LINES 64 /* The journal is compacted when it has this many more obsolete lines than current ones. */
#define UNSAVED     1  /* A digest that matches no line. */

struct records {
        char *dir, *path;  /* NULL: nothing is saved */
        json_t *unclaimed; /* key -> line */
        size_t current, obsolete;
        char *marker; /* An empty file, which needs no space. It exists while the journal is incomplete. */
        int (*guard)(void *arg);
        void *arg;
        records_convert_fn convert;
        void *convert_arg;
        enum records_trust trust;
        int error; /* the first failure since records_retry() */
};

/* Return: new. The line break comes first, so that a line cut short by a crash cannot damage the next one. */
static char *line_of(const char *key, json_t *record)
{
        cleanup_json json_t *top = json_pack("{s:i, s:s}", "format", STATE_FORMAT, "key", key);
        cleanup_free char *text = NULL;

        json_object_update(top, record);
        text = json_write(top, false);
        return mem_printf("\n%s", text);
}

static uint64_t digest_of(const char *line)
{
        char hex[DIGEST_HEX_LEN + 1];

        digest_hex(line, hex);
        hex[15] = '\0';
        return strtoull(hex, NULL, 16) + UNSAVED + 1;
}

/* Return: new: key -> its last line. The lines stay text, because ten thousand parsed records take ten megabytes. */
static json_t *read_lines(const char *path, bool *ret_damaged)
{
        cleanup_free char *text = records_read_text(path, ret_damaged);
        json_t *lines = json_object();
        bool is_damaged = false;
        char *rest = NULL;

        for (char *line = text ? strtok_r(text, "\n", &rest) : NULL; line; line = strtok_r(NULL, "\n", &rest)) {
                cleanup_json json_t *top = json_read(line, strlen(line), NULL, 0);
                const char *key = json_str(top, "key");

                if (!key)
                        is_damaged = true;
                else if (json_object_size(top) > 2)
                        json_object_set_new(lines, key, json_sprintf("\n%s", line));
                else
                        json_object_del(lines, key);
        }
        if (is_damaged)
                records_warn_damaged(path);
        *ret_damaged = *ret_damaged || is_damaged;
        return lines;
}

static int write_lines(struct records *r, json_t *lines)
{
        cleanup_buf struct buf text = BUF_INIT;
        const char *key;
        json_t *line;

        r->current = json_object_size(lines);
        r->obsolete = 0;
        json_object_foreach (lines, key, line)
                buf_str(&text, json_string_value(line));
        if (text.len > 0)
                return fs_write_reserved(r->path, text.data, text.len);
        return state_dir_remove(r->dir, STATE_JOURNAL_FILE);
}

/* Overwrite a record's lines in place, which needs no space. A stale record could get somebody else's file removed. */
static int erase(const struct records *r, const char *deletion)
{
        bool is_damaged = false;
        cleanup_free char *text = records_read_text(r->path, &is_damaged);
        cleanup_free char *start = mem_printf("%.*s,", (int)strlen(deletion) - 1, deletion);
        int err = 0, fd = open(r->path, O_WRONLY | O_NOFOLLOW | O_CLOEXEC);

        if (fd < 0)
                return errno == ENOENT ? 0 : -errno;
        for (char *at = text; at && err == 0 && (at = strstr(at, start));) {
                size_t len = strcspn(at + 1, "\n") + 1;

                memset(at, '\n', len);
                err = pwrite(fd, at, len, at - text) < 0 ? -errno : 0;
        }
        close(fd);
        return err;
}

static void compact(struct records *r)
{
        bool is_damaged = false;
        cleanup_json json_t *lines = read_lines(r->path, &is_damaged);

        if (!is_damaged) /* The next start must see the damage. If writing fails, the obsolete lines only take space. */
                (void)write_lines(r, lines);
        r->obsolete = 0;
}

void records_compact(struct records *r)
{
        if (r->obsolete > 0 && (!r->guard || r->guard(r->arg) >= 0))
                compact(r);
}

int records_put(struct records *r, const char *key, json_t *record, uint64_t *digest)
{
        cleanup_free char *line = r->path && (record || *digest) ? line_of(key, record) : NULL;
        uint64_t next = line && record ? digest_of(line) : 0;
        int err;

        if (!line || next == *digest)
                return 0;
        err = r->guard ? r->guard(r->arg) : 0;
        if (err < 0) {
                r->error = err;
                return err;
        }
        err = fs_append(r->path, line, strlen(line));
        if (err < 0 && !record)
                err = erase(r, line);
        if (err < 0) {
                (void)fs_append(r->marker, "", 0);
                r->error = err;
                return r->error;
        }
        r->obsolete += (size_t)(*digest != 0) + !record;
        r->current += (size_t)(record != NULL) - (*digest != 0);
        *digest = next;
        if (r->current == 0 || r->obsolete > r->current + SPARE_LINES)
                compact(r);
        return 0;
}

void records_set_guard(struct records *r, int (*guard)(void *arg), void *arg)
{
        r->guard = guard;
        r->arg = arg;
}

void records_set_converter(struct records *r, records_convert_fn convert, void *arg)
{
        r->convert = convert;
        r->convert_arg = arg;
}

bool records_retry(struct records *r)
{
        bool has_failed = r->error != 0;

        r->error = 0;
        return has_failed;
}

int records_commit(struct records *r)
{
        if (r->error == 0 && r->dir)
                (void)state_dir_remove(r->dir, STATE_INCOMPLETE_FILE);
        return r->error;
}

void records_forget(struct records *r)
{
        r->current = r->obsolete = 0;
        r->error = r->path ? -ENOENT : 0;
}

enum records_trust records_trust(const struct records *r)
{
        return r->trust;
}

json_t *records_claim(struct records *r, const char *key, uint64_t *ret_digest)
{
        const char *line = json_str(r->unclaimed, key);
        json_t *record = line ? json_read(line, strlen(line), NULL, 0) : NULL;

        *ret_digest = !line ? 0 : r->error ? UNSAVED : digest_of(line);
        json_object_del(r->unclaimed, key);
        if (record && r->convert)
                r->convert(key, record, r->convert_arg);
        return record;
}

void records_sweep(struct records *r, const char *prefix, void (*fn)(const char *name, const json_t *record, void *arg),
                   void *arg)
{
        const char *each;
        json_t *line;
        void *next;

        json_object_foreach_safe (r->unclaimed, next, each, line) {
                cleanup_free char *key = strncmp(each, prefix, strlen(prefix)) == 0 ? mem_strdup(each) : NULL;
                uint64_t digest = 0;
                cleanup_json json_t *record = key ? records_claim(r, key, &digest) : NULL;

                if (!record)
                        continue;
                fn(key + strlen(prefix), record, arg);
                (void)records_put(r, key, NULL, &digest);
        }
}

/* Any number of configurations can send a template to a device such as /dev/null, so that is not counted as a file. */
json_t *records_list_files(const char *dir)
{
        static const char *const prefixes[] = {"file:", "template:"};
        cleanup_free char *path = mem_printf("%s/" STATE_JOURNAL_FILE, dir);
        bool is_damaged = false;
        cleanup_json json_t *lines = read_lines(path, &is_damaged);
        json_t *files = json_object(), *line;
        const char *key;

        json_object_foreach (lines, key, line) {
                for (size_t i = 0; i < array_len(prefixes); i++) {
                        size_t len = strlen(prefixes[i]);

                        if (strncmp(key, prefixes[i], len) == 0 && !fs_is_device(key + len))
                                json_object_set_new(files, key + len, json_true());
                }
        }
        return files;
}

struct records *records_open(const char *dir)
{
        cleanup_json json_t *old = json_object(), *names = json_array();
        struct records *r = mem_new(sizeof(*r));
        const char *key;
        bool is_damaged = false;
        json_t *item;
        size_t i;

        if (!dir)
                return r;
        r->dir = mem_strdup(dir);
        r->path = mem_printf("%s/" STATE_JOURNAL_FILE, dir);
        r->marker = mem_printf("%s/" STATE_INCOMPLETE_FILE, dir);
        r->unclaimed = read_lines(r->path, &is_damaged);
        r->trust = state_dir_owns(dir, STATE_INCOMPLETE_FILE) ? RECORDS_INCOMPLETE : RECORDS_WHOLE;
        (void)state_dir_remove(dir, STATE_INCOMPLETE_FILE);
        if (is_damaged)
                r->trust = RECORDS_DAMAGED;
        old_state_read_records(dir, old, names);
        json_object_foreach (old, key, item) {
                cleanup_free char *line = line_of(key, item);

                json_object_set_new(r->unclaimed, key, json_string(line));
        }
        r->error = write_lines(r, r->unclaimed);
        json_array_foreach (names, i, item) /* They go even if writing failed: nothing would keep them up to date. */
                (void)state_dir_remove(dir, json_string_value(item));
        if (r->error) /* That may have freed some space. */
                r->error = write_lines(r, r->unclaimed);
        return r;
}

struct records *records_free(struct records *r)
{
        json_decref(r->unclaimed);
        mem_free(r->dir);
        mem_free(r->path);
        mem_free(r->marker);
        return mem_free(r);
}
