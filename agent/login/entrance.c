/* agent/login/entrance.c: knows every token that must not enter a secret or a template. */
#include "agent/login/entrance.h"

#include <stdlib.h>
#include <string.h>

#include "agent/config/config.h"
#include "agent/config/credential.h"
#include "agent/login/auth.h"
#include "agent/login/methods/auth_method.h"
#include "agent/login/auth_scan.h"
#include "common/buf.h"
#include "common/json/json_text.h"
#include "common/mem.h"
#include "common/secret.h"

#define FIELD_DEPTH_MAX 8
#define FIELD_PATH_MAX  100
#define WINDOW_LEN      ((size_t)128 << 10)
#define OVERLAP_LEN     ((size_t)32 << 10) /* Twice the longest token that a login may return. */

static bool contains_variable(const char *name, const void *bytes, size_t len)
{
        const char *value = getenv(name);
        cleanup_secret struct secret *token = value ? secret_new_from(value, strlen(value)) : NULL;

        return value && strcmp(value, CONFIG_PLACEHOLDER) != 0 && auth_scan(token, NULL, bytes, len);
}

static bool contains_token_file(const struct config_auth *config, const void *bytes, size_t len)
{
        cleanup_secret struct secret *token = NULL;

        return config->method == &auth_token_file.config &&
               credential_read(config_auth_file(config, 0), CREDENTIAL_TOKEN, &token, NULL) == 0 &&
               auth_scan(token, NULL, bytes, len);
}

bool entrance_refuses(const struct auth *auth, const struct config_auth *config, const void *bytes, size_t len)
{
        if (auth_contains_credential(auth, bytes, len))
                return true;
        return config && (contains_variable("VAULT_TOKEN", bytes, len) || contains_variable("BAO_TOKEN", bytes, len) ||
                          contains_token_file(config, bytes, len));
}

/* Go escapes "<", ">" and "&", which a token with a chosen ID may contain. The text is decoded one window at a time. */
static bool refuses_escaped(const struct auth *auth, const char *text, size_t text_len)
{
        size_t cap = text_len + 4 < WINDOW_LEN ? text_len + 4 : WINDOW_LEN, len = 0;
        cleanup_free char *window = mem_new(cap);
        const char *end = text + text_len;
        bool is_refused = false;

        while (text < end && !is_refused) {
                if (len > OVERLAP_LEN) {
                        memmove(window, window + len - OVERLAP_LEN, OVERLAP_LEN);
                        len = OVERLAP_LEN;
                }
                len += json_text_unescape(&text, end, window + len, cap - len);
                is_refused = entrance_refuses(auth, NULL, window, len);
        }
        secret_wipe(window, cap);
        return is_refused;
}

static bool refuses_value(const struct auth *auth, struct json_text value)
{
        return entrance_refuses(auth, NULL, value.p, value.len) ||
               (memchr(value.p, '\\', value.len) && refuses_escaped(auth, value.p, value.len));
}

bool entrance_refuses_json(const struct auth *auth, const struct secret *text)
{
        return text && refuses_value(auth, (struct json_text){.p = secret_bytes(text), .len = secret_len(text)});
}

/* Replaces the object with its first refused field, and appends that field's name, still escaped. Return: false if there is none. */
static bool enter_field(const struct auth *auth, struct json_text *object, struct buf *path)
{
        struct json_text name, value;

        for (const char *pos = NULL;
             object->kind == JSON_TEXT_OBJECT && json_text_next(*object, &pos, &name, &value);) {
                if (!refuses_value(auth, value))
                        continue;
                if (path->len + name.len > FIELD_PATH_MAX || refuses_value(auth, name))
                        return false;
                buf_printf(path, "%s%.*s", path->len > 0 ? "." : "", (int)name.len - 2, name.p + 1);
                *object = value;
                return true;
        }
        return false;
}

char *entrance_locate(const struct auth *auth, const struct secret *text)
{
        cleanup_buf struct buf path = BUF_INIT;
        struct json_text value;
        char unused[1];
        bool has_more = text && json_text_read(secret_bytes(text), secret_len(text), &value, unused, 0) == 0;

        for (unsigned depth = 0; has_more && depth < FIELD_DEPTH_MAX; depth++)
                has_more = enter_field(auth, &value, &path);
        if (path.len == 0 || entrance_refuses(auth, NULL, path.data, path.len))
                return mem_strdup("");
        return mem_printf(" (in the field \"%s\")", path.data);
}
