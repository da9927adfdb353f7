/* agent/login/methods/auth_token_file.c: no login at all: a token from a file is looked up and kept alive. */
#include <errno.h>
#include <string.h>

#include "agent/config/credential.h"
#include "agent/login/methods/auth_method.h"
#include "common/mem.h"
#include "common/secret.h"

struct token_file {
        char *token_file_path;
};

static const struct config_setting settings[] = {
        {"token_file_path", config_read_string, offsetof(struct token_file, token_file_path),
         SETTING_NEEDED | SETTING_CREDENTIAL, NULL},
};

static int read_token(const struct config_auth *config, struct auth_credentials *c, char **ret_error)
{
        const struct token_file *own = config->settings;
        struct secret *value = NULL;
        cleanup_free char *why = NULL;
        int r = credential_read(own->token_file_path, CREDENTIAL_TOKEN, &value, &why);

        if (r < 0) {
                *ret_error = credential_advice(own->token_file_path, r, why, "a Vault token");
                return r;
        }
        if (c->kept && secret_equal(c->kept, value)) {
                secret_free(value);
                return 0;
        }
        secret_replace(&c->kept, value);
        return 1;
}

static struct secret *subject(const struct auth_credentials *c)
{
        return auth_secret_copy(c->kept);
}

const struct auth_method auth_token_file = {
        .config = {.name = "token_file",
                   .mount_path = "auth/token",
                   .settings = settings,
                   .settings_len = array_len(settings),
                   .settings_size = sizeof(struct token_file)},
        .subject = subject,
        .read = read_token,
};
