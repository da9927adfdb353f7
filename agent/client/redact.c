/*
 * agent/client/redact.c: removes the credentials that a server's error quotes.
 *
 * A gateway may escape or truncate what it quotes, so the comparison uses only letters and digits, and finds parts too.
 * A match that reads like prose stays, because a gap in "invalid username or password" would reveal the password.
 */
#include "agent/client/redact.h"

#include <ctype.h>
#include <string.h>

#include "agent/vault/vault_error.h"
#include "common/buf.h"
#include "common/encoding.h"
#include "common/mem.h"
#include "common/secret.h"

/* Shorter matches occur by chance. */
#define WHOLE_MIN 6
#define PART_MIN  12
#define PROSE_MIN 20

#define HEX_DIGITS "0123456789abcdefABCDEF"
#define MARK       '\001' /* Overwrites a quotation. A line has no control characters of its own. */

/* Return: the length of the JSON, URL or HTML escape at the start of text, or else 1. */
static size_t escape_len(const char *text)
{
        size_t name_len = text[0] == '&' ? strspn(text + 1, "#glmopqstux" HEX_DIGITS) : 0;

        if (name_len > 0 && text[name_len + 1] == ';')
                return name_len + 2;
        if (text[0] == '%' && strspn(text + 1, HEX_DIGITS) >= 2)
                return 3;
        if (text[0] == '\\' && text[1] == 'u' && strspn(text + 2, HEX_DIGITS) >= 4)
                return 6;
        return text[0] == '\\' && text[1] && strchr("bfnrt", text[1]) ? 2 : 1;
}

/* Return: new: the letters and digits outside escapes. ret_offsets, which may be NULL, gets the position of each in text. */
static struct secret *letters_of(const char *text, size_t *ret_offsets)
{
        struct secret *letters = secret_new(strlen(text));

        for (size_t i = 0; text[i]; i += escape_len(text + i)) {
                if (!isalnum((unsigned char)text[i]))
                        continue;
                if (ret_offsets)
                        ret_offsets[secret_len(letters)] = i;
                (void)secret_append(letters, text + i, 1);
        }
        return letters;
}

/* Prose consists of words and spaces, and is neither in quotation marks nor the value of an assignment. */
static bool is_prose(const char *line, size_t start, size_t end)
{
        if (start > 0 && strchr("\"'=", line[start - 1]) && (line[start - 1] == '=' || strchr("\"'\\", line[end])))
                return false;
        for (size_t i = start; i < end; i++) {
                unsigned char c = (unsigned char)line[i];
                bool begins_word = i == start || line[i - 1] == ' ';

                if (c != ' ' && !islower(c) && !(begins_word && isupper(c)))
                        return false;
        }
        return true;
}

static void mark_exact(char *line, const char *credential)
{
        size_t len = strlen(credential);

        for (char *found = line; len >= WHOLE_MIN && (found = strcasestr(found, credential)) != NULL; found += len)
                if (!is_prose(line, (size_t)(found - line), (size_t)(found - line) + len))
                        memset(found, MARK, len);
}

static void mark_parts(char *line, const char *credential)
{
        cleanup_free size_t *offsets = mem_new((strlen(line) + 1) * sizeof(*offsets));
        cleanup_secret struct secret *shown = letters_of(line, offsets), *sent = letters_of(credential, NULL);

        for (size_t i = 0; i < secret_len(shown); i++) {
                const char *rest = secret_bytes(shown) + i;
                size_t len = 0, end;
                bool is_whole;

                while (rest[len] && memmem(secret_bytes(sent), secret_len(sent), rest, len + 1))
                        len++;
                if (len < WHOLE_MIN)
                        continue;
                end = offsets[i + len - 1] + 1;
                is_whole = len == secret_len(sent) || (!rest[len] && strstr(line + end, "...")); /* or truncated */
                if (len >= PROSE_MIN || ((is_whole || len >= PART_MIN) && !is_prose(line, offsets[i], end))) {
                        memset(line + offsets[i], MARK, end - offsets[i]);
                        i += len - 1;
                }
        }
}

static void mark_json_form(char *line, const char *credential)
{
        cleanup_json json_t *value = json_string(credential);
        char text[VAULT_ERROR_MAX];
        size_t len = json_dumpb(value, text, sizeof(text), JSON_ENCODE_ANY | JSON_ENSURE_ASCII);

        if (len > 0 && len <= sizeof(text)) {
                text[len - 1] = '\0'; /* The quotation marks are left out. */
                mark_exact(line, text + 1);
        }
        secret_wipe(text, sizeof(text));
}

static void mark_url_form(char *line, const char *credential)
{
        cleanup_secret struct secret *text = secret_new(3 * strlen(credential));

        for (const char *p = credential; *p; p++) {
                char escape[4] = "%";
                bool is_plain = isalnum((unsigned char)*p) || strchr("-._~", *p);

                hex_write(p, 1, escape + 1);
                (void)secret_append(text, is_plain ? p : escape, is_plain ? 1 : 3);
        }
        mark_exact(line, secret_bytes(text));
}

/* The exact forms find a credential that has few ASCII letters and digits, or that itself seems to contain escapes. */
static void mark_credential(char *line, const char *credential)
{
        mark_exact(line, credential);
        mark_json_form(line, credential);
        mark_url_form(line, credential);
        mark_parts(line, credential);
}

/* text follows a field's name. Return: its length up to the end of the value, or of the line if that is unclear; 0 without a value. */
static size_t field_len(const char *text, const char *credential)
{
        size_t colon = strspn(text, "\"'\\"), len;

        if (*text && strchr("=%&", *text))
                return strlen(text);
        if (text[colon] != ':' && text[colon] != '=')
                return 0;
        len = colon + 1 + strspn(text + colon + 1, " ");
        if (colon == 0 && isalpha((unsigned char)text[len]) &&
            strncmp(text + len, credential, strcspn(credential, " ")) != 0)
                return 0; /* This is prose, such as "cannot verify password: account is locked". */
        if (text[len] != '"')
                return strlen(text);
        for (len++; text[len] && text[len] != '"'; len++)
                if (text[len] == '\\' && text[len + 1])
                        len++;
        return len;
}

/* A value that is too short or too ordinary to be searched for is still found by the name of its field. */
static void mark_field(char *line, const char *name, const char *credential)
{
        for (char *found = line; (found = strcasestr(found, name)) != NULL;) {
                found += strlen(name);
                memset(found, MARK, field_len(found, credential));
        }
}

/* Whole words are hidden, because the punctuation around a match may belong to the credential. */
static void hide_marked(char **line)
{
        struct buf text = BUF_INIT;

        for (const char *word = *line; *word;) {
                size_t len = *word == ' ' ? 1 : strcspn(word, " ");

                if (memchr(word, MARK, len))
                        buf_str(&text, "<hidden>");
                else
                        buf_add(&text, word, len);
                word += len;
        }
        secret_wipe(*line, strlen(*line));
        mem_free(*line);
        *line = buf_take(&text);
}

void redact_credential(char **line, const struct secret *credential)
{
        if (!credential)
                return;
        mark_credential(*line, secret_bytes(credential));
        hide_marked(line);
}

void redact_request(char **line, const struct vault_request *request)
{
        cleanup_json json_t *body = NULL;

        if (!request->credentials || !request->body)
                return;
        body = json_read(secret_bytes(request->body), secret_len(request->body), NULL, 0);
        for (const struct vault_credential *field = request->credentials; field->name; field++) {
                const char *credential = json_str(body, field->name);

                if (!credential)
                        continue;
                if (field->may_be_weak)
                        mark_field(*line, field->name, credential);
                mark_credential(*line, credential);
        }
        hide_marked(line);
}
