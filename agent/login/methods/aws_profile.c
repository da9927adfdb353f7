/*
 * agent/login/methods/aws_profile.c: parses the shared credentials file in place, so that no key is copied to memory that is
 * not wiped. As in the AWS SDK for Go, keys are case-insensitive, values may be quoted, and the last value wins.
 */
#include "agent/login/methods/aws_profile.h"

#include <errno.h>
#include <pwd.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>
#include <unistd.h>

#include "agent/login/methods/aws_sign.h"
#include "common/mem.h"
#include "common/secret.h"
#include "common/text_encoding.h"

#define FILE_MAX ((size_t)1 << 20)
#define PREFIX   "profile"

struct span {
        const char *start, *end;
};

struct parser {
        const char *profile;
        struct aws_keys keys;
        bool in_profile, has_profile;
        bool allows_prefix;      /* The config file spells a header as [profile NAME]. */
        const char *unsupported; /* A key of the profile that names another way to get credentials, or NULL. */
        unsigned line;
        unsigned bad_line; /* The first line that might be part of the profile and was not understood, or 0. */
        char *error;
};

/* systemd sets no HOME for a service that runs as root. The name service is not asked, because it could block. */
static char *home_directory(void)
{
        const char *variable = getenv("HOME");
        struct passwd entry, *found;
        char text[4096], *home = NULL;
        FILE *file;

        if (variable && *variable)
                return mem_strdup(variable);
        file = fopen("/etc/passwd", "re");
        if (!file)
                return NULL;
        while (!home && fgetpwent_r(file, &entry, text, sizeof(text), &found) == 0)
                if (entry.pw_uid == geteuid())
                        home = mem_strdup(entry.pw_dir);
        (void)fclose(file);
        return home;
}

static char *file_path(const char *variable_name, const char *file_name)
{
        const char *variable = getenv(variable_name);
        cleanup_free char *home = NULL;

        if (variable && *variable)
                return mem_strdup(variable);
        home = home_directory();
        return home ? mem_printf("%s/.aws/%s", home, file_name) : NULL;
}

char *aws_profile_path(void)
{
        return file_path("AWS_SHARED_CREDENTIALS_FILE", "credentials");
}

char *aws_profile_config_path(void)
{
        return file_path("AWS_CONFIG_FILE", "config");
}

static size_t length(struct span s)
{
        return (size_t)(s.end - s.start);
}

static bool is_blank(char c)
{
        return c == ' ' || c == '\t';
}

static struct span trim(struct span s)
{
        while (s.start < s.end && is_blank(*s.start))
                s.start++;
        while (s.start < s.end && is_blank(s.end[-1]))
                s.end--;
        return s;
}

static struct span without_comment(struct span s)
{
        for (const char *p = s.start; p < s.end; p++)
                if ((*p == '#' || *p == ';') && (p == s.start || is_blank(p[-1]) || p[-1] == ']'))
                        return (struct span){s.start, p};
        return s;
}

static struct span unquote(struct span s)
{
        if (length(s) >= 2 && (*s.start == '"' || *s.start == '\'') && s.end[-1] == *s.start)
                return (struct span){s.start + 1, s.end - 1};
        return s;
}

static bool is_key(struct span s, const char *name)
{
        return length(s) == strlen(name) && strncasecmp(s.start, name, length(s)) == 0;
}

static void read_value(struct parser *p, const char *name, struct span value, struct secret **slot)
{
        for (const char *c = value.start; c < value.end && !p->error; c++)
                if (*c <= ' ' || *c > '~' || *c == '"' || *c == '\'')
                        p->error = mem_printf("line %u: %s contains a space, a quote or a character that is not "
                                              "printable ASCII; copy the value again",
                                              p->line, name);
        secret_replace(slot, length(value) > 0 ? secret_new_from(value.start, length(value)) : NULL);
}

static void read_setting(struct parser *p, struct span key, struct span value)
{
        static const char *const unsupported[] = {"role_arn",      "credential_process", "sso_session",
                                                  "sso_start_url", "login_session",      "web_identity_token_file"};

        if (is_key(key, "aws_access_key_id"))
                read_value(p, "aws_access_key_id", value, &p->keys.id);
        else if (is_key(key, "aws_secret_access_key"))
                read_value(p, "aws_secret_access_key", value, &p->keys.secret);
        else if (is_key(key, "aws_session_token"))
                read_value(p, "aws_session_token", value, &p->keys.session_token);
        for (size_t i = 0; i < array_len(unsupported); i++)
                if (is_key(key, unsupported[i]))
                        p->unsupported = unsupported[i];
}

static void note_bad_line(struct parser *p)
{
        if (p->bad_line == 0)
                p->bad_line = p->line;
}

static void read_section(struct parser *p, struct span line)
{
        struct span name = {line.start + 1, line.end - 1};

        p->in_profile = false; /* The keys below a damaged header must not be taken for those of the profile above. */
        if (line.end[-1] != ']') {
                note_bad_line(p);
                return;
        }
        name = trim(name);
        if (p->allows_prefix && length(name) > strlen(PREFIX) && memcmp(name.start, PREFIX, strlen(PREFIX)) == 0 &&
            is_blank(name.start[strlen(PREFIX)]))
                name.start += strlen(PREFIX);
        name = unquote(trim(name));
        p->in_profile = length(name) == strlen(p->profile) && memcmp(name.start, p->profile, length(name)) == 0;
        p->has_profile = p->has_profile || p->in_profile;
}

static void read_line(struct parser *p, struct span line)
{
        const char *separator;
        struct span key;

        line = trim(without_comment(line));
        if (length(line) == 0)
                return;
        if (*line.start == '[') {
                read_section(p, line);
                return;
        }
        for (separator = line.start; separator < line.end && *separator != '=' && *separator != ':';)
                separator++;
        key = trim((struct span){line.start, separator});
        if (separator == line.end) {
                /* It may be the rest of a wrapped value, or a damaged header. Either would give wrong keys. */
                if (p->in_profile && !p->error)
                        p->error = mem_printf("line %u is neither [PROFILE] nor KEY = VALUE", p->line);
                note_bad_line(p);
        } else if (p->in_profile) {
                read_setting(p, key, unquote(trim((struct span){separator + 1, line.end})));
        }
}

static void read_lines(struct parser *p, struct span text)
{
        while (text.start < text.end) {
                const char *end = text.start;

                while (end < text.end && *end != '\n' && *end != '\r')
                        end++;
                p->line++;
                read_line(p, (struct span){text.start, end});
                text.start = end + (end < text.end) + (end[0] == '\r' && end[1] == '\n');
        }
}

/* Returns a new message, or NULL if the profile is complete. */
static char *find_problem(const struct parser *p)
{
        if (!p->has_profile && p->bad_line > 0)
                return mem_printf("has no profile [%.100s], and line %u is neither [PROFILE] nor KEY = VALUE",
                                  p->profile, p->bad_line);
        if (!p->has_profile)
                return mem_printf("has no profile [%.100s]", p->profile);
        if (p->keys.id && p->keys.secret)
                return NULL;
        if (p->unsupported)
                return mem_printf("profile [%.100s] uses %s, which is not supported", p->profile, p->unsupported);
        return mem_printf("profile [%.100s] has no %s", p->profile,
                          p->keys.id ? "aws_secret_access_key" : "aws_access_key_id");
}

/* Returns 0, -EBADMSG or the errno of the read. Unless it is 0, p->error is set. */
static int parse_file(struct parser *p, const char *path)
{
        cleanup_secret struct secret *content = NULL;
        int r = secret_read_file(path, FILE_MAX, &content);
        struct file_text text;

        if (r < 0) {
                p->error = mem_strdup(r == -EMSGSIZE ? "is larger than 1 MiB"
                                      : r == -EINVAL ? "is not a regular file"
                                                     : strerror(-r));
                return r;
        }
        text = text_encoding_read(secret_bytes(content), secret_len(content));
        /* Other programs share this file, and accept a comment in another encoding. UTF-16 would hide every profile. */
        if (memchr(text.start, '\0', text.len))
                p->error = mem_strdup(text.error);
        else
                read_lines(p, (struct span){text.start, text.start + text.len});
        return p->error ? -EBADMSG : 0;
}

static bool may_name_a_source(const struct parser *p)
{
        return p->keys.id || p->keys.secret || p->unsupported || p->bad_line > 0;
}

int aws_profile_read(const char *path, const char *profile, struct aws_keys *ret_keys, char **ret_error)
{
        struct parser p = {.profile = profile};
        int r = parse_file(&p, path);

        if (r == 0) {
                r = may_name_a_source(&p) ? -EBADMSG : -ENOKEY;
                p.error = find_problem(&p);
        }
        if (p.error) {
                aws_keys_done(&p.keys);
                *ret_error = p.error;
                return r;
        }
        *ret_keys = p.keys;
        return 0;
}

int aws_profile_check_no_source(const char *path, const char *profile, bool *ret_exists, char **ret_error)
{
        struct parser p = {.profile = profile, .allows_prefix = true};
        int r = parse_file(&p, path);

        if (r == 0 && may_name_a_source(&p)) {
                r = -EBADMSG;
                if (p.unsupported)
                        p.error =
                                mem_printf("profile [%.100s] uses %s, which is not supported", profile, p.unsupported);
                else if (p.keys.id || p.keys.secret)
                        p.error = mem_printf("profile [%.100s] has keys, but they are read only from [%.100s] in the "
                                             "shared credentials file",
                                             profile, profile);
                else
                        p.error = mem_printf("line %u is neither [PROFILE] nor KEY = VALUE", p.bad_line);
        }
        aws_keys_done(&p.keys);
        *ret_exists = p.has_profile;
        *ret_error = p.error;
        return r;
}
