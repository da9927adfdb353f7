/* agent/login/methods/auth_credentials.c: reads, keeps, removes and forgets what a login shows to Vault. */
#include "agent/login/methods/auth_credentials.h"

#include <errno.h>
#include <limits.h>
#include <stdlib.h>
#include <string.h>
#include <sys/statvfs.h>
#include <unistd.h>

#include "agent/config/config_flags.h"
#include "agent/config/config_read.h"
#include "agent/config/credential.h"
#include "common/fs/fs.h"
#include "common/log.h"
#include "common/mem.h"
#include "common/secret.h"

struct secret *auth_secret_copy(const struct secret *s)
{
        return s ? secret_new_from(secret_bytes(s), secret_len(s)) : NULL;
}

static int base64url_digit(char c)
{
        if (c >= 'A' && c <= 'Z')
                return c - 'A';
        if (c >= 'a' && c <= 'z')
                return c - 'a' + 26;
        if (c >= '0' && c <= '9')
                return c - '0' + 52;
        return c == '-' ? 62 : c == '_' ? 63 : -1;
}

struct secret *auth_base64url_decode(const char *text, size_t len)
{
        cleanup_free unsigned char *bytes = mem_new(len);
        unsigned bits = 0, bits_len = 0;
        size_t used = 0, bytes_len = 0;
        struct secret *decoded;

        while (len > 0 && text[len - 1] == '=')
                len--;
        for (int digit; used < len && (digit = base64url_digit(text[used])) >= 0; used++) {
                bits = (bits & 0xff) << 6 | (unsigned)digit;
                bits_len += 6;
                if (bits_len < 8)
                        continue;
                bits_len -= 8;
                bytes[bytes_len++] = (unsigned char)(bits >> bits_len);
        }
        decoded = used == len ? secret_new_from(bytes, bytes_len) : NULL;
        secret_wipe(bytes, bytes_len);
        return decoded;
}

void auth_credentials_done(struct auth_credentials *c)
{
        secret_free(c->kept);
        secret_free(c->wrapping);
        secret_free(c->seen);
        secret_free(c->role);
        *c = (struct auth_credentials){0};
}

int auth_file_read(const char *path, const char *fresh, struct auth_credentials *c, struct secret **slot,
                   char **ret_error)
{
        struct secret *value = NULL;
        cleanup_free char *why = NULL;
        int r = credential_read(path, c->kind, &value, &why);
        bool is_lost = slot == &c->kept && !c->kept; /* A wrapping token works once, so it is never read again. */

        if (r == -ENODATA && c->kept) /* Not a failure, but its replacement may have gone wrong. */
                *ret_error = mem_printf("%s is empty", path);
        if ((r == -ENOENT || r == -ENODATA) && c->kept)
                return 0; /* removed after reading, as it should be */
        if (r < 0) {
                *ret_error = credential_advice(path, r, why, fresh);
                return r;
        }
        if (!is_lost && c->seen && secret_equal(c->seen, value)) {
                secret_free(value);
                return 0;
        }
        secret_replace(&c->seen, value);
        secret_replace(slot, secret_new_from(secret_bytes(value), secret_len(value)));
        c->from_file = c->from_file || slot == &c->kept;
        return 1;
}

/* A fresh one that came since the last reading is not to be lost unread. */
static bool is_what_was_read(const char *path, const struct auth_credentials *c)
{
        cleanup_secret struct secret *now = NULL;

        return credential_read(path, c->kind, &now, NULL) != 0 || (c->seen && secret_equal(c->seen, now));
}

void auth_read_removal(struct config_reader *r, const struct hcl_node *value, void *field)
{
        bool removes = true;

        config_read_bool(r, value, &removes);
        *(enum auth_removal *)field = removes ? REMOVAL_ALWAYS : REMOVAL_NEVER;
}

/* Return: new: the name that a removal unlinks. */
static char *name_to_unlink(const char *path, bool follow)
{
        char target[PATH_MAX];

        return mem_strdup(follow && realpath(path, target) ? target : path);
}

static bool is_on_writable_tmpfs(const char *file)
{
        cleanup_free char *directory = config_folder_of(file);
        bool is_memory = false;
        struct statvfs fs;

        if (statvfs(directory, &fs) == 0 && fs.f_flag & ST_RDONLY)
                return false;
        return fs_is_memory(directory, &is_memory) == 0 && is_memory;
}

/*
 * The state does not survive a reboot, so a file on a disk may be the only copy that the next boot finds. A site that was built
 * for Vault Agent delivers a new file for each start, and relies on the removal.
 */
bool auth_file_is_to_be_removed(const char *path, bool follow, enum auth_removal removal)
{
        cleanup_free char *file = name_to_unlink(path, follow);

        if (removal != REMOVAL_UNSET)
                return removal == REMOVAL_ALWAYS;
        return config_flags()->compat || is_on_writable_tmpfs(file);
}

void auth_check_removal(struct config_reader *r, const struct hcl_node *at, const char *path, const char *key,
                        enum auth_removal removal)
{
        cleanup_free char *where = config_where(at);
        bool is_memory = true;

        if (!path || removal != REMOVAL_UNSET || r->compat || r->depth != CONFIG_FULL || !config_flags()->is_check)
                return;
        if (access(path, F_OK) == 0 || errno != ENOENT || config_lies_in(path, CONFIG_CREDENTIALS_DIR))
                return;
        if (fs_is_memory(path, &is_memory) == 0 && !is_memory)
                config_warn_since(
                        r, 3, where,
                        "%.200s is on a disk, so a new file there stays after reading; to delete it, set %s = true",
                        path, key);
}

/* A file in memory would not have survived a reboot anyway. */
static void log_removal(const char *file, const char *key)
{
        cleanup_free char *advice = key ? mem_printf("; to keep the file, set %s = false", key) : NULL;
        bool is_memory;

        if (fs_is_memory(file, &is_memory) == 0 && !is_memory)
                log_info("%s: removed after reading, so a login after a reboot needs a new file%s", file,
                         advice ? advice : "");
}

void auth_file_remove(const char *path, bool follow, const char *key, struct auth_credentials *c)
{
        cleanup_free char *file = NULL;

        if (!c->from_file)
                return;
        c->from_file = false;
        if (!is_what_was_read(path, c))
                return;
        file = name_to_unlink(path, follow);
        if (unlink(file) < 0 && errno != ENOENT) {
                log_warn("%s: cannot be removed after reading: %s; it stays readable there", path, strerror(errno));
                return;
        }
        if (!credential_was_removed(path))
                log_removal(file, key);
        credential_mark_removed(path);
}

void auth_file_forget(struct auth_credentials *c)
{
        secret_replace(&c->kept, NULL);
        secret_replace(&c->seen, NULL);
        c->from_file = false;
}
