/* agent/config/credential.c: reads a credential file. It refuses what Vault would count as a failed login. */
#include "agent/config/credential.h"

#include <errno.h>
#include <limits.h>
#include <stdbool.h>
#include <stdint.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "common/mem.h"
#include "common/secret.h"
#include "common/text_encoding.h"
#include "common/utf8.h"

#define CREDENTIAL_MAX ((size_t)16 << 10)

static char removed_path[PATH_MAX];

static bool is_unicode_space(uint32_t c)
{
        return c == 0xa0 || (c >= 0x2000 && c <= 0x200a) || c == 0x202f || c == 0x205f || c == 0x3000;
}

static bool is_trimmed(uint32_t c, enum credential_kind kind)
{
        return c == '\r' || c == '\n' || (kind == CREDENTIAL_TOKEN && (c == ' ' || c == '\t' || is_unicode_space(c)));
}

/* Returns the text without the white space around it. */
static struct file_text trim(const struct file_text *file, enum credential_kind kind)
{
        const char *end = file->start + file->len;
        struct file_text value = {0};
        size_t len;

        for (const char *p = file->start; p < end; p += len) {
                len = utf8_one(p, (size_t)(end - p));
                if (is_trimmed(utf8_read(p, len), kind))
                        continue;
                if (!value.start)
                        value.start = p;
                value.len = (size_t)(p + len - value.start);
        }
        return value;
}

/* Names a character that is not part of a credential but was copied along with it. Returns NULL for any other. */
static const char *refused_character(uint32_t c, enum credential_kind kind, bool is_at_edge)
{
        if (c == '\n' || c == '\r' || c == 0x85 || c == 0x2028 || c == 0x2029)
                return "a line break";
        if ((c < 0x20 && !(c == '\t' && kind == CREDENTIAL_PASSWORD)) || (c >= 0x7f && c < 0xa0))
                return "a control character";
        if (c == 0x200b || c == 0x2060)
                return "a zero-width space";
        if (c == 0xfeff)
                return "a byte order mark";
        if (c == 0xad)
                return "a soft hyphen";
        if (c == 0x200e || c == 0x200f || (c >= 0x202a && c <= 0x202e))
                return "an invisible text direction mark";
        if (kind == CREDENTIAL_PASSWORD)
                return NULL;
        if (c == 0x200c || c == 0x200d)
                return "a zero-width character";
        if (c == 0xa0 || c == 0x202f)
                return "a no-break space";
        return is_at_edge && c >= 0x2018 && c <= 0x201f ? "a curly quote" : NULL;
}

static int check_characters(const char *file, const char *start, const char *end, enum credential_kind kind,
                            char **ret_error)
{
        size_t line = 1, column = 1, len;

        for (const char *p = file; p < end; p += len) {
                const char *name;
                uint32_t c;

                len = utf8_one(p, (size_t)(end - p));
                c = utf8_read(p, len);
                name = p < start ? NULL : refused_character(c, kind, p == start || p + len == end);
                if (name) {
                        *ret_error = mem_printf("has %s at line %zu, column %zu; the file must contain only the "
                                                "credential, as one line of plain text",
                                                name, line, column);
                        return c < 0x20 || c == 0x7f ? -EBADMSG : -ENOMSG;
                }
                line += c == '\n';
                column = c == '\n' ? 1 : column + 1;
        }
        return 0;
}

static int read_value(const char *path, enum credential_kind kind, struct secret **ret_value, char **ret_error)
{
        cleanup_secret struct secret *raw = NULL;
        struct file_text file, value;
        int r = secret_read_file(path, CREDENTIAL_MAX, &raw);

        if (r < 0) {
                *ret_error = mem_strdup(r == -EMSGSIZE ? "is larger than 16 KiB, the limit for a credential file"
                                        : r == -EINVAL ? "is not a regular file"
                                                       : strerror(-r));
                return r;
        }
        file = text_encoding_read(secret_bytes(raw), secret_len(raw));
        if (file.error_line > 0) {
                *ret_error = mem_strdup(file.error);
                return -EILSEQ;
        }
        value = trim(&file, kind);
        if (value.len == 0) {
                *ret_error = mem_strdup("empty");
                return -ENODATA;
        }
        r = check_characters(file.start, value.start, value.start + value.len, kind, ret_error);
        if (r == 0)
                *ret_value = secret_new_from(value.start, value.len);
        return r;
}

int credential_read(const char *path, enum credential_kind kind, struct secret **ret_value, char **ret_error)
{
        cleanup_free char *unused = NULL;

        return read_value(path, kind, ret_value, ret_error ? ret_error : &unused);
}

char *credential_advice(const char *path, int error, const char *why, const char *content)
{
        if (error == -EACCES)
                return mem_printf("%s: %s; let the agent's user (uid %u) read the file and enter its directory", path,
                                  why, (unsigned)geteuid());
        return mem_printf("%s: %s; put %s there", path, why, content);
}

void credential_mark_removed(const char *path)
{
        snprintf(removed_path, sizeof(removed_path), "%s", path);
}

bool credential_was_removed(const char *path)
{
        return strcmp(removed_path, path) == 0;
}
