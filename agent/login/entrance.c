/* agent/login/entrance.c: knows every token that must not enter a secret or a template. */
#include "agent/login/entrance.h"

#include <stdlib.h>
#include <string.h>

#include "agent/config/config.h"
#include "agent/config/credential.h"
#include "agent/login/auth.h"
#include "agent/login/auth_method.h"
#include "agent/login/auth_scan.h"
#include "common/buf.h"
#include "common/json/json_text.h"
#include "common/mem.h"
#include "common/secret.h"

#define FIELD_DEPTH_MAX 8
#define FIELD_PATH_MAX  100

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

/* Go escapes "<", ">" and "&", which a token with a chosen ID may contain. Our own writer does not. */
bool entrance_refuses_json(const struct auth *auth, const struct secret *text)
{
        cleanup_secret struct secret *plain = NULL;
        cleanup_json json_t *tree = NULL;

        if (!text)
                return false;
        if (entrance_refuses(auth, NULL, secret_bytes(text), secret_len(text)))
                return true;
        if (!strstr(secret_bytes(text), "\\u00"))
                return false;
        tree = json_read(secret_bytes(text), secret_len(text), NULL, 0);
        plain = secret_new(2 * secret_len(text));
        return tree && json_write_secret_unsorted(tree, plain) == 0 &&
               entrance_refuses(auth, NULL, secret_bytes(plain), secret_len(plain));
}

static bool refuses_value(const struct auth *auth, struct json_text value)
{
        cleanup_secret struct secret *list = secret_new(value.len + 2);

        (void)secret_append(list, "[", 1);
        (void)secret_append(list, value.p, value.len);
        (void)secret_append(list, "]", 1);
        return entrance_refuses_json(auth, list);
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
