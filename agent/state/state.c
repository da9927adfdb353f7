/* agent/state/state.c: the folder that outlives the process (rule 10). */
#include "agent/state/state.h"

#include <dirent.h>
#include <errno.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "common/clock.h"
#include "common/digest.h"
#include "common/fs/fs.h"
#include "common/log.h"
#include "common/mem.h"
#include "common/parse.h"
#include "common/secret.h"

#define SECRET_PREFIX "secret-"
#define SUFFIX        ".json"
#define TOKENS_FILE   "tokens" SUFFIX

struct state {
        char *dir, *identity;
        int lock_fd;
        json_t *memory; /* without a directory: the contents, by file name */
};

static struct state *state_new(const char *dir, const char *identity, int lock_fd)
{
        struct state *st = mem_new(sizeof(*st));

        st->dir = mem_strdup(dir);
        st->identity = mem_strdup(identity);
        st->lock_fd = lock_fd;
        st->memory = dir ? NULL : json_object();
        return st;
}

int state_open(const char *dir, const char *identity, struct state **ret_state)
{
        cleanup_free char *lock = NULL;
        struct stat sb;
        int fd, r;

        if (!dir) {
                *ret_state = state_new(NULL, identity, -1);
                return 0;
        }
        lock = mem_printf("%s/lock", dir);
        r = fs_mkdir_parents(dir, 0700);
        if (r < 0)
                return r;
        if (stat(dir, &sb) < 0)
                return -errno;
        if (sb.st_uid != geteuid())
                return -EPERM;
        if ((sb.st_mode & 077) != 0 && chmod(dir, 0700) < 0)
                return -errno;
        r = fs_lock(lock, &fd);
        if (r < 0)
                return r;
        if (fs_sweep(dir) < 0) /* they hold secrets, and a kill in a loop would fill the memory with them */
                log_warn("%s: temporary files left by a previous run cannot be removed", dir);
        *ret_state = state_new(dir, identity, fd);
        return 0;
}

struct state *state_free(struct state *st)
{
        if (!st)
                return NULL;
        if (st->dir)
                close(st->lock_fd);
        json_decref(st->memory);
        mem_free(st->dir);
        mem_free(st->identity);
        return mem_free(st);
}

static int write_file(struct state *st, const char *file, json_t *content)
{
        cleanup_json json_t *top = json_pack("{s:i, s:s, s:s, s:o}", "format", STATE_FORMAT, "identity", st->identity,
                                             "boot_id", clock_boot_id(), "content", content);
        cleanup_secret struct secret *text = secret_new(STATE_FILE_MAX);
        cleanup_free char *path = mem_printf("%s/%s", st->dir, file);
        const struct fs_owner owner = {.uid = (uid_t)-1, .gid = (gid_t)-1, .mode = 0600};
        int r;

        if (!top)
                return -EINVAL;
        r = json_write_secret_unsorted(top, text);
        if (r < 0)
                return r;
        return fs_write_whole(path, secret_bytes(text), secret_len(text), &owner);
}

static int set_aside(const char *path, const char *what)
{
        cleanup_free char *aside = mem_printf("%s.aside", path);

        log_warn("%s: %s; moving it to %s and ignoring it", path, what, aside);
        if (rename(path, aside) < 0)
                log_warn("%s: cannot be renamed: %s", path, strerror(errno));
        return -ENOENT;
}

static int read_file(struct state *st, const char *file, json_t **ret_content)
{
        cleanup_free char *path = mem_printf("%s/%s", st->dir, file);
        cleanup_secret struct secret *text = NULL;
        cleanup_json json_t *top = NULL;
        const char *identity, *boot;
        uint64_t format;
        json_t *content;
        char error[160];
        int r;

        r = secret_read_file(path, STATE_FILE_MAX, &text);
        if (r == -ENOENT)
                return r;
        if (r < 0)
                return set_aside(path, strerror(-r));
        top = json_read(secret_bytes(text), secret_len(text), error, sizeof(error));
        if (!json_is_object(top) || !json_u64(top, "format", &format))
                return set_aside(path, "damaged");
        if (format != STATE_FORMAT)
                return set_aside(path, "written by another version of leasekeeperd");
        identity = json_str(top, "identity");
        boot = json_str(top, "boot_id");
        content = json_object_get(top, "content");
        if (!identity || !boot || !json_is_object(content))
                return set_aside(path, "damaged");
        if (!state_identity_fits(identity, st->identity))
                return set_aside(path, "written for another Vault address, namespace, login method or mount");
        if (strcmp(boot, clock_boot_id()) != 0)
                return set_aside(path, "written before the last reboot");
        *ret_content = json_incref(content);
        return 0;
}

static int save(struct state *st, const char *file, json_t *content)
{
        if (st->dir)
                return write_file(st, file, content);
        return json_object_set_new(st->memory, file, content) < 0 ? -EINVAL : 0;
}

static int load(struct state *st, const char *file, json_t **ret_content)
{
        json_t *content;

        if (st->dir)
                return read_file(st, file, ret_content);
        content = json_object_get(st->memory, file);
        if (!content)
                return -ENOENT;
        *ret_content = json_incref(content);
        return 0;
}

/* No configured name begins with "-". */
char *state_key(const char *name)
{
        char hex[DIGEST_HEX_LEN + 1];

        if (parse_is_name(name, strlen(name)))
                return mem_strdup(name);
        digest_hex(name, hex);
        return mem_printf("-%.40s", hex);
}

/* new */
static char *file_of(const char *name)
{
        cleanup_free char *key = state_key(name);

        return mem_printf(SECRET_PREFIX "%s" SUFFIX, key);
}

int state_save_secret(struct state *st, const char *name, json_t *content)
{
        cleanup_free char *file = file_of(name);

        return save(st, file, content);
}

int state_load_secret(struct state *st, const char *name, json_t **ret_content)
{
        cleanup_free char *file = file_of(name);

        return load(st, file, ret_content);
}

int state_remove_secret(struct state *st, const char *name)
{
        cleanup_free char *file = file_of(name), *path = NULL;

        if (!st->dir) {
                json_object_del(st->memory, file);
                return 0;
        }
        path = mem_printf("%s/%s", st->dir, file);
        return unlink(path) < 0 && errno != ENOENT ? -errno : 0;
}

char **state_list_secrets(struct state *st)
{
        const size_t skip = strlen(SECRET_PREFIX);
        const char *file;
        json_t *content;
        size_t len = 0;
        char **keys;

        if (st->dir)
                return fs_list_names(st->dir, SECRET_PREFIX, SUFFIX);
        keys = mem_array(json_object_size(st->memory) + 1, sizeof(*keys));
        json_object_foreach (st->memory, file, content)
                if (strncmp(file, SECRET_PREFIX, skip) == 0)
                        keys[len++] = mem_strndup(file + skip, strlen(file) - skip - strlen(SUFFIX));
        keys[len] = NULL;
        return keys;
}

int state_save_tokens(struct state *st, json_t *content)
{
        return save(st, TOKENS_FILE, content);
}

int state_load_tokens(struct state *st, json_t **ret_content)
{
        return load(st, TOKENS_FILE, ret_content);
}

int state_remove_all(struct state *st)
{
        DIR *dir = st->dir ? opendir(st->dir) : NULL;
        struct dirent *entry;
        int r = 0;

        if (!st->dir)
                return json_object_clear(st->memory);
        if (!dir)
                return -errno;
        while ((entry = readdir(dir)) != NULL) {
                if (strcmp(entry->d_name, ".") == 0 || strcmp(entry->d_name, "..") == 0 ||
                    strcmp(entry->d_name, "lock") == 0)
                        continue;
                if (unlinkat(dirfd(dir), entry->d_name, 0) < 0 && errno != ENOENT)
                        r = -errno;
        }
        closedir(dir);
        return r;
}

int state_move(struct state *from, struct state *to)
{
        char **keys = state_list_secrets(from);
        json_t *content;
        int r = state_load_tokens(from, &content) == 0 ? state_save_tokens(to, content) : 0;

        for (size_t i = 0; keys[i]; i++) {
                if (r == 0 && state_load_secret(from, keys[i], &content) == 0)
                        r = state_save_secret(to, keys[i], content);
                mem_free(keys[i]);
        }
        mem_free(keys);
        return r < 0 ? r : state_remove_all(from);
}
