/* agent/login/methods/auth_jwt.c: a JWT from a file, of any issuer that Vault was told to trust (POST auth/jwt/login). */
#include "agent/login/methods/auth_method.h"
#include "agent/login/methods/jwt_claims.h"
#include "common/mem.h"

struct jwt {
        char *path, *role;
        bool remove_jwt_after_reading, remove_jwt_follows_symlinks;
        uint64_t read_period_usec;
};

#define SETTING(field) offsetof(struct jwt, field)
static const struct config_setting settings[] = {
        {"path", config_read_string, SETTING(path), SETTING_NEEDED | SETTING_CREDENTIAL | SETTING_CONSUMED, NULL},
        {"role", config_read_string, SETTING(role), SETTING_NEEDED, NULL},
        {"remove_jwt_after_reading", config_read_bool, SETTING(remove_jwt_after_reading), 0, "true"},
        {"remove_jwt_follows_symlinks", config_read_bool, SETTING(remove_jwt_follows_symlinks), 0, NULL},
        {"jwt_read_period", config_read_duration, SETTING(read_period_usec), SETTING_PERIOD, NULL},
};

static int read_jwt(const struct config_auth *config, struct auth_credentials *c, char **ret_error)
{
        const struct jwt *own = config->settings;

        return auth_file_read(own->path, "a fresh JWT", c, &c->kept, ret_error);
}

static int build_login(const struct config_auth *config, const struct auth_credentials *c, struct vault_request *ret,
                       char **ret_error)
{
        const struct jwt *own = config->settings;

        (void)ret_error;
        vault_request_login(ret, config->mount_path, NULL,
                            (const struct vault_member[]){{"role", own->role, NULL}, {"jwt", NULL, c->kept}}, 2);
        return 0;
}

static bool reads_anew(const struct config_auth *config)
{
        const struct jwt *own = config->settings;

        return !own->remove_jwt_after_reading;
}

static const char *removed_file(const void *jwt)
{
        const struct jwt *own = jwt;

        return own->remove_jwt_after_reading ? own->path : NULL;
}

static void logged_in(const struct config_auth *config, struct auth_credentials *c)
{
        const struct jwt *own = config->settings;

        auth_file_remove(own->path, own->remove_jwt_follows_symlinks, "remove_jwt_after_reading", c);
}

static const char *configured_role(const struct config_auth *config)
{
        const struct jwt *own = config->settings;

        return own->role;
}

static struct secret *principal(const struct config_auth *config, const struct auth_credentials *c)
{
        (void)config;
        return jwt_claims_principal(c->kept);
}

static const struct vault_credential credential_fields[] = {{.name = "jwt"}, {0}};

const struct auth_method auth_jwt = {
        .config = {.name = "jwt",
                   .mount_path = "auth/jwt",
                   .settings = settings,
                   .settings_len = array_len(settings),
                   .settings_size = sizeof(struct jwt),
                   .removed_file = removed_file},
        .role = configured_role,
        .role_meta_key = "role",
        .principal = principal,
        .read = read_jwt,
        .login = build_login,
        .credentials = credential_fields,
        .reads_anew = reads_anew,
        .logged_in = logged_in,
};
