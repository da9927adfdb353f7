/* agent/login/methods/auth_kubernetes.c: the token of the pod's service account, which Vault has reviewed (POST auth/kubernetes/login). */
#include "agent/login/methods/auth_method.h"
#include "agent/login/methods/jwt_claims.h"
#include "common/mem.h"

struct kubernetes {
        char *role, *token_path;
};

#define SETTING(field) offsetof(struct kubernetes, field)
static const struct config_setting settings[] = {
        {"role", config_read_string, SETTING(role), SETTING_NEEDED, NULL},
        {"token_path", config_read_string, SETTING(token_path), SETTING_NEEDED | SETTING_CREDENTIAL,
         "/var/run/secrets/kubernetes.io/serviceaccount/token"},
};

static int read_token(const struct config_auth *config, struct auth_credentials *c, char **ret_error)
{
        const struct kubernetes *own = config->settings;

        return auth_file_read(own->token_path, "the service account's token", c, &c->kept, ret_error);
}

static int build_login(const struct config_auth *config, const struct auth_credentials *c, struct vault_request *ret,
                       char **ret_error)
{
        const struct kubernetes *own = config->settings;

        (void)ret_error;
        vault_request_login(ret, config->mount_path, NULL,
                            (const struct vault_member[]){{"role", own->role, NULL}, {"jwt", NULL, c->kept}}, 2);
        return 0;
}

/* The kubelet puts a fresh one there before the old one ends. */
static bool reads_anew(const struct config_auth *config)
{
        (void)config;
        return true;
}

static const char *configured_role(const struct config_auth *config)
{
        const struct kubernetes *own = config->settings;

        return own->role;
}

static struct secret *principal(const struct config_auth *config, const struct auth_credentials *c)
{
        (void)config;
        return jwt_claims_principal(c->kept);
}

static const struct vault_credential credential_fields[] = {{.name = "jwt"}, {0}};

const struct auth_method auth_kubernetes = {
        .config = {.name = "kubernetes",
                   .mount_path = "auth/kubernetes",
                   .settings = settings,
                   .settings_len = array_len(settings),
                   .settings_size = sizeof(struct kubernetes)},
        .role = configured_role,
        .role_meta_key = "role",
        .principal = principal,
        .read = read_token,
        .login = build_login,
        .credentials = credential_fields,
        .reads_anew = reads_anew,
};
