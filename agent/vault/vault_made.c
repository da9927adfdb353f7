/* agent/vault/vault_made.c: what an answer made at Vault, read out of one that cannot be used: it is to be revoked. */
#include "agent/vault/vault_made.h"

#include "common/http/client/http_client.h"
#include "common/json/json.h"
#include "common/mem.h"
#include "common/parse.h"
#include "common/secret.h"

#include <string.h>

#define NAME_MAX_LEN ((size_t)16384)

/*
 * The text may be cut, too deep, or hold a key twice or a number that no reader takes: it is walked, not parsed, and what comes
 * before the fault counts. Vault writes lease_id before data.
 */
struct walk {
        const char *p, *end;
};

static char next_sign(struct walk *w)
{
        while (w->p < w->end && memchr(" \t\r\n", *w->p, 4))
                w->p++;
        return w->p < w->end ? *w->p : '\0';
}

/* Never past the end. */
static void step(struct walk *w)
{
        if (w->p < w->end)
                w->p++;
}

static bool take(struct walk *w, char sign)
{
        if (next_sign(w) != sign)
                return false;
        step(w);
        return true;
}

/* Leaves p behind the closing quote. */
static bool skip_text(struct walk *w)
{
        if (!take(w, '"'))
                return false;
        while (w->p < w->end) {
                char c = *w->p++;

                if (c == '"')
                        return true;
                if (c == '\\')
                        step(w);
        }
        return false;
}

/* A value of any kind; brackets are counted, not matched. */
static bool skip_value(struct walk *w)
{
        size_t depth = 0;
        char sign;

        while (depth <= HTTP_CLIENT_BODY_MAX && (sign = next_sign(w)) != '\0') {
                if (sign == '"') {
                        if (!skip_text(w))
                                return false;
                        continue;
                }
                if (sign == '{' || sign == '[') {
                        depth++;
                } else if (sign == ',' || sign == '}' || sign == ']') {
                        if (depth == 0)
                                return true;
                        depth -= sign != ',';
                }
                step(w);
        }
        return false;
}

static bool is_key(struct walk w, const char *name)
{
        if (!take(&w, '"'))
                return false;
        for (; *name && w.p < w.end && *w.p == *name; name++)
                w.p++;
        return !*name && w.p < w.end && *w.p == '"';
}

/* Leaves p at the value of the member; false: it does not come before the end, or the fault. */
static bool find_member(struct walk *w, const char *name)
{
        if (!take(w, '{'))
                return false;
        do {
                bool found = is_key(*w, name);

                if (!skip_text(w) || !take(w, ':'))
                        return false;
                if (found)
                        return true;
                if (!skip_value(w))
                        return false;
        } while (take(w, ','));
        return false;
}

/* new: the string at p, if it can be a name: not empty, of printable ASCII; NULL */
static struct secret *read_name(struct walk w)
{
        cleanup_json json_t *value = NULL;
        const char *text;

        if (next_sign(&w) != '"')
                return NULL;
        value = json_loadb(w.p, (size_t)(w.end - w.p), JSON_DECODE_ANY | JSON_DISABLE_EOF_CHECK, NULL);
        text = json_string_value(value);
        if (!text || !*text || json_string_length(value) > NAME_MAX_LEN || !parse_is_printable(text))
                return NULL;
        return secret_new_from(text, json_string_length(value));
}

char *vault_made_lease(const struct secret *body)
{
        struct walk w = {.p = secret_bytes(body), .end = secret_bytes(body) + secret_len(body)};
        cleanup_secret struct secret *name = find_member(&w, "lease_id") ? read_name(w) : NULL;

        return name ? mem_strdup(secret_bytes(name)) : NULL;
}

struct secret *vault_made_token(const struct secret *body)
{
        struct walk w = {.p = secret_bytes(body), .end = secret_bytes(body) + secret_len(body)};

        return find_member(&w, "auth") && find_member(&w, "client_token") ? read_name(w) : NULL;
}
