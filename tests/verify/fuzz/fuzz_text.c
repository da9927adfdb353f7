/* tests/verify/fuzz/fuzz_text.c: other people's text in what we write: JSON, HTML, URLs, metrics, log lines: it stays one value, on its line. */
#include <string.h>
#include <sys/mman.h>
#include <unistd.h>

#include "common/buf.h"
#include "common/encoding.h"
#include "common/json/json.h"
#include "common/log.h"
#include "common/mem.h"
#include "common/metrics/metrics_text.h"
#include "common/utf8.h"
#include "tests/verify/fuzz/fuzz.h"

#define LINE_MAX_LEN 4096
#define FIELDS_MAX   8

static void write_json(const char *text, size_t len)
{
        cleanup_buf struct buf out = BUF_INIT;
        cleanup_json json_t *read = NULL;

        buf_json_str(&out, text, len);
        read = json_loadb(out.data, out.len, JSON_DECODE_ANY | JSON_ALLOW_NUL, NULL);
        must(json_is_string(read));
        if (utf8_is_valid(text, len))
                must(json_string_length(read) == len && memcmp(json_string_value(read), text, len) == 0);
}

static void write_html(const char *text, size_t len)
{
        static const char *const entities[] = {"&amp;", "&lt;", "&gt;", "&quot;", "&#39;"};
        cleanup_buf struct buf out = BUF_INIT;
        size_t at = 0;

        buf_html(&out, text, len);
        for (size_t i = 0; i < len; i++) {
                const char *found = text[i] ? strchr("&<>\"'", text[i]) : NULL;
                const char *entity = found ? entities[found - "&<>\"'"] : NULL;
                size_t one = entity ? strlen(entity) : 1;

                must(at + one <= out.len && memcmp(out.data + at, entity ? entity : text + i, one) == 0);
                at += one;
        }
        must(at == out.len);
}

static void write_percent(const char *text)
{
        cleanup_buf struct buf out = BUF_INIT;
        cleanup_free char *read = NULL;
        size_t len;

        buf_percent(&out, text, "/");
        must(!strpbrk(buf_text(&out), " ?#&=+\r\n\"<>"));
        must(percent_decode(buf_text(&out), out.len, false, &read, &len) == 0 && strcmp(read, text) == 0);
}

/* As Prometheus reads a label. */
static void write_label(const char *text)
{
        cleanup_buf struct buf out = BUF_INIT;
        const char *p;

        metrics_text_label(&out, "v", text);
        must(out.len >= 4 && memcmp(out.data, "v=\"", 3) == 0 && utf8_is_valid(out.data, out.len));
        for (p = out.data + 3; *p && *p != '"'; p++) {
                must(*p != '\n');
                if (*p == '\\')
                        must(*++p == '\\' || *p == 'n' || *p == '"');
        }
        must(p == out.data + out.len - 1);
}

/* --- log lines: they go to stderr, which is another one for as long --- */

static void log_both(const char *text)
{
        struct log_field fields[FIELDS_MAX];

        for (size_t i = 0; i < FIELDS_MAX; i++)
                fields[i] = (struct log_field){i % 2 ? "odd" : "even", text, 0};
        log_msg(LOG_LEVEL_WARN, "%s: %s", text, text);
        log_fields(LOG_LEVEL_WARN, "event", fields, strlen(text) % (FIELDS_MAX + 1));
}

static void check_line(const char *line, size_t len, bool json)
{
        must(len <= LINE_MAX_LEN && utf8_is_valid(line, len));
        for (size_t i = 0; i < len; i++)
                must((unsigned char)line[i] >= 0x20 && line[i] != 0x7f);
        if (json) {
                json_t *read = json_loadb(line, len, 0, NULL);

                must(json_str(read, "message") && json_str(read, "level"));
                json_decref(read);
        }
}

static void write_log(const char *text, bool json)
{
        static char lines[2 * LINE_MAX_LEN + 2];
        int file = memfd_create("log", MFD_CLOEXEC), err = dup(STDERR_FILENO);
        char *line = lines, *end;
        ssize_t len;

        log_setup("fuzz", LOG_LEVEL_WARN, json);
        must(file >= 0 && err >= 0 && dup2(file, STDERR_FILENO) >= 0);
        log_both(text);
        must(dup2(err, STDERR_FILENO) >= 0);
        len = pread(file, lines, sizeof(lines), 0);
        close(file);
        close(err);
        for (int i = 0; i < 2; i++, line = end + 1) {
                end = memchr(line, '\n', (size_t)(lines + len - line));
                must(end != NULL);
                check_line(line, (size_t)(end - line), json);
        }
        must(line == lines + len);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
        cleanup_free char *text = mem_strndup((const char *)data, size);

        write_json((const char *)data, size);
        write_html((const char *)data, size);
        write_percent(text);
        write_label(text);
        write_log(text, false);
        write_log(text, true);
        return 0;
}
