/*
 * agent/output/manifest.c: the digest of a file, or the names in a set.
 *
 * A record holds it as {"sha256", "hashed", "size", "user"} or as {"files": "/NAME/NAME/"}.
 */
#include "agent/output/manifest.h"

#include <fcntl.h>
#include <string.h>
#include <unistd.h>

#include "common/buf.h"
#include "common/digest.h"
#include "common/mem.h"
#include "common/secret.h"

/*
 * The state does not hold a keystore's password, so the digest must not depend on it. This many bytes of a PKCS#12 file reach past the
 * serial number of its first certificate, which is not encrypted, but not to that certificate's end.
 */
#define PKCS12_PUBLIC_LEN 256

struct manifest {
        char *files; /* The names in a set, each between two slashes; NULL for a file. */
        char sha256[DIGEST_HEX_LEN + 1];
        uint64_t hashed; /* The number of leading bytes that the digest covers. */
        uint64_t size;
        uint64_t user;
};

static char *join_names(const struct fs_file *files, size_t len)
{
        cleanup_buf struct buf names = BUF_INIT;

        buf_str(&names, "/");
        for (size_t i = 0; i < len; i++) {
                buf_str(&names, files[i].name);
                buf_str(&names, "/");
        }
        return mem_strndup(names.data, names.len);
}

struct manifest *manifest_new(const struct fs_file *files, size_t len, uid_t user, bool has_password)
{
        struct manifest *m = mem_new(sizeof(*m));

        if (len != 1 || files[0].name) {
                m->files = join_names(files, len);
                return m;
        }
        m->size = files[0].len;
        m->hashed = has_password && m->size > PKCS12_PUBLIC_LEN ? PKCS12_PUBLIC_LEN : m->size;
        m->user = user == (uid_t)-1 ? geteuid() : user;
        digest_bytes_hex(files[0].bytes, m->hashed, m->sha256);
        return m;
}

struct manifest *manifest_free(struct manifest *m)
{
        if (m)
                mem_free(m->files);
        return mem_free(m);
}

json_t *manifest_pack(const struct manifest *m)
{
        if (!m)
                return NULL;
        if (m->files)
                return json_pack("{s:s}", "files", m->files);
        return json_pack("{s:s, s:I, s:I, s:I}", "sha256", m->sha256, "hashed", (json_int_t)m->hashed, "size",
                         (json_int_t)m->size, "user", (json_int_t)m->user);
}

struct manifest *manifest_unpack(const json_t *saved)
{
        const char *sha256 = json_str(saved, "sha256");
        struct manifest *m = mem_new(sizeof(*m));

        m->files = mem_strdup(json_str(saved, "files"));
        if (m->files)
                return m;
        if (!sha256 || strlen(sha256) != DIGEST_HEX_LEN || !json_u64(saved, "hashed", &m->hashed) ||
            !json_u64(saved, "size", &m->size) || !json_u64(saved, "user", &m->user) || m->hashed > m->size)
                return manifest_free(m);
        strcpy(m->sha256, sha256);
        return m;
}

bool manifest_equal(const struct manifest *a, const struct manifest *b)
{
        if (!a || !b)
                return false;
        if (a->files || b->files)
                return a->files && b->files && strcmp(a->files, b->files) == 0;
        return a->size == b->size && a->user == b->user && strcmp(a->sha256, b->sha256) == 0;
}

static int read_file(const char *path, size_t max, struct secret **ret)
{
        struct stat st;
        int r, fd = fs_open(path, O_RDONLY, 0, &st);

        if (fd < 0)
                return fd;
        r = secret_read_fd(fd, max, ret);
        close(fd);
        return r;
}

bool manifest_differs(const struct manifest *m, const char *path)
{
        cleanup_secret struct secret *text = NULL;
        char sha256[DIGEST_HEX_LEN + 1];
        struct stat st;

        if (!m || m->files || fs_stat(path, 0, &st) < 0)
                return false;
        if ((uint64_t)st.st_size != m->size)
                return true;
        /* An unprivileged agent can read neither a private file that root has put here, nor one that it gave away itself. */
        if (read_file(path, m->size, &text) < 0)
                return st.st_uid != m->user;
        if (secret_len(text) != m->size)
                return true;
        digest_bytes_hex(secret_bytes(text), m->hashed, sha256);
        return strcmp(sha256, m->sha256) != 0;
}

json_t *manifest_unlisted(const struct manifest *m, const char *path)
{
        DIR *dir = fs_origin(path) == FS_ORIGIN_SET ? fs_open_directory(path) : NULL;
        const char *listed = m && m->files ? m->files : "";
        json_t *names = json_array();

        if (!dir)
                return names;
        for (const struct dirent *entry; (entry = readdir(dir));) {
                cleanup_free char *delimited = mem_printf("/%s/", entry->d_name);
                bool is_dot = strcmp(entry->d_name, ".") == 0 || strcmp(entry->d_name, "..") == 0;

                if (!is_dot && !strstr(listed, delimited))
                        json_array_append_new(names, json_string_nocheck(entry->d_name));
        }
        closedir(dir);
        return names;
}
