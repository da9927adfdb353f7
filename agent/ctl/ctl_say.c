/* agent/ctl/ctl_say.c: how the client speaks: errors on stderr in one line, secrets on stdout and nowhere else. */
#include "agent/ctl/ctl.h"

#include <errno.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "common/buf.h"
#include "common/mem.h"
#include "common/secret.h"
#include "common/utf8.h"

#define ESCAPE_LEN 8
#define LINE_WIDTH 80

/* Return the length of the leading text that is valid UTF-8 and has no control characters except those in `allowed`. */
static size_t harmless_len(const char *text, size_t len, const char *allowed)
{
        size_t at = 0;

        while (at < len) {
                unsigned char c = (unsigned char)text[at];
                size_t size = utf8_one(text + at, len - at);

                if (size == 0 || c == 0x7f || (c == 0xc2 && (unsigned char)text[at + 1] < 0xa0) ||
                    (c < ' ' && (c == 0 || !strchr(allowed, c))))
                        break;
                at += size;
        }
        return at;
}

static size_t escape_byte(char c, char out[ESCAPE_LEN])
{
        if (c == '\n' || c == '\r' || c == '\t')
                return (size_t)snprintf(out, ESCAPE_LEN, "\\%c", c == '\n' ? 'n' : c == '\r' ? 'r' : 't');
        return (size_t)snprintf(out, ESCAPE_LEN, "\\x%02x", (unsigned char)c);
}

char *ctl_escape(const char *text)
{
        struct buf b = BUF_INIT;
        char escape[ESCAPE_LEN];

        for (size_t at = 0, len = strlen(text); at < len; at++) {
                size_t plain = harmless_len(text + at, len - at, "");

                buf_add(&b, text + at, plain);
                at += plain;
                if (at < len)
                        buf_add(&b, escape, escape_byte(text[at], escape));
        }
        return buf_take(&b);
}

__attribute__((format(printf, 3, 0))) static void print_line(FILE *to, const char *prefix, const char *fmt,
                                                             va_list args)
{
        cleanup_free char *escaped = NULL;
        char *line;

        if (vasprintf(&line, fmt, args) < 0)
                mem_exhausted();
        escaped = ctl_escape(line);
        free(line);
        fprintf(to, "%s%s\n", prefix, escaped);
}

void ctl_print(const char *fmt, ...)
{
        va_list args;

        va_start(args, fmt);
        print_line(stdout, "", fmt, args);
        va_end(args);
}

void ctl_print_lines(const char *prefix, const json_t *lines)
{
        for (size_t i = 0; i < json_array_size(lines); i++)
                if (json_is_string(json_array_get(lines, i)))
                        ctl_print("%s%s", prefix, json_string_value(json_array_get(lines, i)));
}

/* A word is never broken, so that a path or an address can be copied. */
void ctl_print_wrapped(const char *text, int indent)
{
        for (int margin = 0; *text; margin = indent) {
                size_t len = strnlen(text, (size_t)(indent - margin)); /* The first line's label stays with a word. */

                len += strcspn(text + len, " ");
                for (size_t i = len; text[i] && i + (size_t)margin < LINE_WIDTH; i++)
                        if (text[i + 1] == ' ' || !text[i + 1])
                                len = i + 1;
                ctl_print("%*s%.*s", margin, "", (int)len, text);
                text += len + strspn(text + len, " ");
        }
}

/**
 * ctl_note() - says on stderr what is going on
 * @fmt: one line without its end
 */
void ctl_note(const char *fmt, ...)
{
        va_list args;

        va_start(args, fmt);
        print_line(stderr, "leasekeeper: ", fmt, args);
        va_end(args);
}

/**
 * ctl_fail() - says on stderr what went wrong
 * @fmt: one line without its end
 *
 * Return: CTL_FAILED.
 */
int ctl_fail(const char *fmt, ...)
{
        va_list args;

        va_start(args, fmt);
        print_line(stderr, "leasekeeper: ", fmt, args);
        va_end(args);
        return CTL_FAILED;
}

int ctl_misuse(const char *command, const char *fmt, ...)
{
        va_list args;
        char *mistake;

        va_start(args, fmt);
        if (vasprintf(&mistake, fmt, args) < 0)
                mem_exhausted();
        va_end(args);
        if (command)
                ctl_note("%s; see leasekeeper help %s", mistake, command);
        else
                ctl_note("%s; see leasekeeper --help", mistake);
        free(mistake);
        return CTL_MISUSE;
}

/**
 * ctl_unreachable() - says on stderr why there was no answer
 * @socket: the agent's
 * @err:    negative errno
 *
 * Return: CTL_FAILED.
 */
int ctl_unreachable(const char *socket, int err)
{
        switch (err) {
        case -ENOENT:
        case -ECONNREFUSED:
                return ctl_fail("%s: nothing is listening on this socket; is leasekeeperd running? Use -socket PATH "
                                "for another socket",
                                socket);
        case -EACCES:
                return ctl_fail("%s: permission denied; check the socket's mode and that the application is in its "
                                "group. If that group is leasekeeper-clients, an operator can join it too. Otherwise "
                                "an operator needs sudo, or -socket with a listener for the operators group",
                                socket);
        case -ETIMEDOUT: return ctl_fail("%s: timed out waiting for the agent", socket);
        case -EPIPE: return ctl_fail("%s: the agent has closed the connection", socket);
        case -EPROTO:
                return ctl_fail(
                        "%s: the response is truncated or is not HTTP; the agent may have reached max_connections",
                        socket);
        default: return ctl_fail("%s: %s", socket, strerror(-err));
        }
}

/**
 * ctl_refused() - says on stderr what the agent had to say against it
 * @r: an answer with a status of 400 or above
 *
 * Return: CTL_FAILED.
 */
int ctl_refused(const struct ctl_reply *r)
{
        cleanup_json json_t *body = ctl_reply_json(r);
        const json_t *errors = json_object_get(body, "errors");
        json_t *item;
        size_t i;

        if (json_array_size(errors) == 0)
                errors = json_object_get(body, "findings");
        if (json_array_size(errors) == 0)
                return ctl_fail("the agent returned HTTP status %d", r->status);
        json_array_foreach (errors, i, item) {
                const char *text = json_is_object(item) ? json_str(item, "text") : json_string_value(item);

                ctl_fail("%s", text ? text : "?");
        }
        return CTL_FAILED;
}

/**
 * ctl_write() - to stdout
 * @bytes: may be secret
 * @len:   their number
 *
 * Return: 0; -errno.
 */
int ctl_write(const void *bytes, size_t len)
{
        const char *at = bytes;

        while (len > 0) {
                ssize_t n = write(STDOUT_FILENO, at, len);

                if (n < 0 && errno == EINTR)
                        continue;
                if (n < 0)
                        return -errno;
                at += n;
                len -= (size_t)n;
        }
        return 0;
}

static int write_escaped(const char *text, size_t len, bool is_json)
{
        int err = 0;

        for (size_t at = 0; err == 0 && at < len;) {
                size_t plain = harmless_len(text + at, len - at, is_json ? "\n\t\r" : "\n\t"), escape_len;
                char escape[ESCAPE_LEN];

                if (plain > 0) {
                        err = ctl_write(text + at, plain);
                        at += plain;
                        continue;
                }
                if (is_json)
                        at += buf_json_escape(text + at, len - at, escape, &escape_len);
                else
                        escape_len = escape_byte(text[at++], escape);
                err = ctl_write(escape, escape_len);
        }
        return err;
}

int ctl_write_json(const char *json, size_t len)
{
        return write_escaped(json, len, true);
}

int ctl_write_lines(const char *text, size_t len)
{
        return write_escaped(text, len, false);
}
