/* agent/login/entrance.c: knows every token that must not enter a secret or a template. */
#include "agent/login/entrance.h"

#include <stdlib.h>
#include <string.h>

#include "agent/config/credential.h"
#include "agent/login/auth.h"
#include "agent/login/auth_method.h"
#include "agent/login/auth_scan.h"
#include "common/mem.h"
#include "common/secret.h"

static bool contains_variable(const char *name, const void *bytes, size_t len)
{
        const char *value = getenv(name);
        cleanup_secret struct secret *token = value ? secret_new_from(value, strlen(value)) : NULL;

        return auth_scan(token, NULL, bytes, len);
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
