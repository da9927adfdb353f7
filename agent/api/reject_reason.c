/*
 * agent/api/reject_reason.c: the part of a consumer's reason for a reject that is safe to log.
 *
 * A driver's error message may quote the connection string, in any encoding. Encodings cannot be listed, so only what an operator needs
 * is kept: plain words, one error code and the user name. Everything else becomes "*".
 */
#include "agent/api/reject_reason.h"

#include <stdbool.h>
#include <string.h>

#include "common/buf.h"
#include "common/json/json_text.h"
#include "common/mem.h"
#include "common/secret.h"

#define REASON_MAX  200                 /* The log shortens a field further. */
#define DATA_MAX    ((size_t)256 << 10) /* Each word is compared with all of it, on the event loop. */
#define LETTERS_MAX 20
#define DIGITS_MAX  5
#define SIGNIFICANT 3 /* A shorter word occurs in most secrets by accident. */
#define WHITE_SPACE " \t\r\n"
#define PUNCTUATION "\"'()[],.:;"
#define LOWER_CASE  "abcdefghijklmnopqrstuvwxyz"

struct redaction {
        struct json_text object;
        struct secret *username; /* Empty if there is none. */
        bool has_number;
        struct buf out;
};

static bool quotes_a_value(const char *reason, struct json_text object)
{
        struct json_text name, value;
        const char *pos = NULL;

        while (json_text_next(object, &pos, &name, &value)) {
                cleanup_secret struct secret *text = secret_new(value.len);

                if (value.kind == JSON_TEXT_STRING && !json_text_is(name, "username") &&
                    json_text_string(value, text) == 0 && secret_len(text) > 0 &&
                    memmem(reason, strlen(reason), secret_bytes(text), secret_len(text)))
                        return true;
        }
        return false;
}

/* This finds nested values, numbers, and the words of a passphrase. */
static bool is_part_of_a_value(const char *word, size_t len, struct json_text object)
{
        struct json_text name, value;
        const char *pos = NULL;

        while (len >= SIGNIFICANT && json_text_next(object, &pos, &name, &value))
                if (!json_text_is(name, "username") && memmem(value.p, value.len, word, len))
                        return true;
        return false;
}

/* Only the first number is kept, because a list of numbers may be the bytes of a password. */
static bool may_show(struct redaction *r, const char *word)
{
        const char *core = word + strspn(word, PUNCTUATION);
        size_t capital = *core >= 'A' && *core <= 'Z', letters = capital + strspn(core + capital, LOWER_CASE);
        size_t digits = strspn(core, "0123456789"), len = letters + digits;
        bool is_further_number = digits > 0 && r->has_number;

        r->has_number = r->has_number || digits > 0;
        return len > 0 && core[len + strspn(core + len, PUNCTUATION)] == '\0' && letters <= LETTERS_MAX &&
               digits <= DIGITS_MAX && !is_further_number && !is_part_of_a_value(core, len, r->object);
}

static void add_word(struct redaction *r, const char *word)
{
        const char *username = secret_bytes(r->username), *found = *username ? strstr(word, username) : NULL;

        if (r->out.len > 0)
                buf_char(&r->out, ' ');
        if (may_show(r, word))
                buf_str(&r->out, word);
        else if (found)
                buf_printf(&r->out, "%s%s%s", found > word ? "*" : "", username, found[strlen(username)] ? "*" : "");
        else
                buf_char(&r->out, '*');
}

char *reject_reason_redact(const char *reason, const struct secret *data)
{
        struct redaction r = {.out = BUF_INIT};
        struct json_text username = {0};
        char unused[1], *words, *rest = NULL, *shown;

        if (strcmp(reason, "denied") == 0)
                return mem_strdup(reason);
        if (!data || secret_len(data) > DATA_MAX ||
            json_text_read(secret_bytes(data), secret_len(data), &r.object, unused, 0) < 0 ||
            quotes_a_value(reason, r.object))
                return mem_strdup("(withheld: it may contain the secret)");
        (void)json_text_find(r.object, "username", &username);
        r.username = secret_new(username.len);
        if (username.kind == JSON_TEXT_STRING)
                (void)json_text_string(username, r.username);
        words = mem_strdup(reason);
        for (const char *word = strtok_r(words, WHITE_SPACE, &rest); word && r.out.len < REASON_MAX;
             word = strtok_r(NULL, WHITE_SPACE, &rest))
                add_word(&r, word);
        shown = mem_strndup(buf_text(&r.out), r.out.len < REASON_MAX ? r.out.len : REASON_MAX);
        secret_wipe(words, strlen(reason));
        mem_free(words);
        secret_free(r.username);
        buf_done(&r.out);
        return shown;
}
