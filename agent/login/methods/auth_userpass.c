/* agent/login/methods/auth_userpass.c: a user's name and the password from a file: the same call for userpass and ldap (POST auth/MOUNT/login/USER). */
#include "agent/login/methods/auth_method.h"
#include "common/mem.h"

#define REMOVAL_KEY "remove_password_after_reading"

struct userpass {
        char *username, *password_file_path;
        enum auth_removal removal;
        bool remove_password_follows_symlinks;
        uint64_t read_period_usec;
};

#define SETTING(field) offsetof(struct userpass, field)
static const struct config_setting settings[] = {
        {"username", config_read_string, SETTING(username), SETTING_NEEDED, NULL},
        {"password_file_path", config_read_string, SETTING(password_file_path),
         SETTING_NEEDED | SETTING_CREDENTIAL | SETTING_CONSUMED | SETTING_PASSWORD, NULL},
        {REMOVAL_KEY, auth_read_removal, SETTING(removal), 0, NULL},
        {"remove_password_follows_symlinks", config_read_bool, SETTING(remove_password_follows_symlinks), 0, NULL},
        {"password_read_period", config_read_duration, SETTING(read_period_usec), SETTING_PERIOD, NULL},
};

static void check(struct config_reader *r, const struct hcl_node *at, const void *userpass)
{
        const struct userpass *own = userpass;

        auth_check_removal(r, at, own->password_file_path, REMOVAL_KEY, own->removal);
}

static int read_password(const struct config_auth *config, struct auth_credentials *c, char **ret_error)
{
        const struct userpass *own = config->settings;

        c->kind = CREDENTIAL_PASSWORD;
        return auth_file_read(own->password_file_path, "the password", c, &c->kept, ret_error);
}

static int build_login(const struct config_auth *config, const struct auth_credentials *c, struct vault_request *ret,
                       char **ret_error)
{
        const struct userpass *own = config->settings;

        (void)ret_error;
        vault_request_login(ret, config->mount_path, own->username,
                            (const struct vault_member[]){{"password", NULL, c->kept}}, 1);
        return 0;
}

/* Without the key, the saved copy is kept even if the file stays, because releases up to 1.4.0 removed that file. */
static bool reads_anew(const struct config_auth *config)
{
        const struct userpass *own = config->settings;

        return own->removal == REMOVAL_NEVER;
}

static const char *removed_file(const void *userpass)
{
        const struct userpass *own = userpass;
        const char *path = own->password_file_path;

        return path && auth_file_is_to_be_removed(path, own->remove_password_follows_symlinks, own->removal) ? path
                                                                                                             : NULL;
}

static void logged_in(const struct config_auth *config, struct auth_credentials *c)
{
        const struct userpass *own = config->settings;

        if (removed_file(own))
                auth_file_remove(own->password_file_path, own->remove_password_follows_symlinks, REMOVAL_KEY, c);
}

static const char *configured_role(const struct config_auth *config)
{
        const struct userpass *own = config->settings;

        return own->username;
}

static const struct vault_credential credential_fields[] = {{.name = "password", .may_be_weak = true}, {0}};

const struct auth_method auth_userpass = {
        .config = {.name = "userpass",
                   .mount_path = "auth/userpass",
                   .settings = settings,
                   .settings_len = array_len(settings),
                   .settings_size = sizeof(struct userpass),
                   .check = check,
                   .removed_file = removed_file},
        .has_lockout = true,
        .role = configured_role,
        .role_meta_key = "username",
        .read = read_password,
        .login = build_login,
        .credentials = credential_fields,
        .reads_anew = reads_anew,
        .logged_in = logged_in,
};

const struct auth_method auth_ldap = {
        .config = {.name = "ldap",
                   .mount_path = "auth/ldap",
                   .settings = settings,
                   .settings_len = array_len(settings),
                   .settings_size = sizeof(struct userpass),
                   .check = check,
                   .removed_file = removed_file},
        .has_lockout = true,
        .renewal_binds = true,
        .role = configured_role,
        .role_meta_key = "username",
        .read = read_password,
        .login = build_login,
        .credentials = credential_fields,
        .reads_anew = reads_anew,
        .logged_in = logged_in,
};
