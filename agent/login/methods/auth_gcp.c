/* agent/login/methods/auth_gcp.c: the gcp method. Vault verifies a JWT that Google signed for an instance or a service account. */
#include "agent/login/methods/auth_method.h"

#include <string.h>
#include <strings.h>

#include "agent/login/methods/cloud_fetch.h"
#include "agent/login/methods/gcp_key.h"
#include "agent/login/methods/gcp_token.h"
#include "common/mem.h"
#include "common/parse.h"

#define JWT_EXP_MAX_MINUTES 60

/* The maximum is checked later, because it applies only to the type iam. */
static void read_jwt_exp(struct config_reader *r, const struct hcl_node *value, void *field)
{
        if (value->text && value->text[strspn(value->text, "0123456789")] == '\0')
                config_read_count(r, value, field);
        else
                config_error(r, value, "jwt_exp must be a whole number of minutes, at most %d; correct it",
                             JWT_EXP_MAX_MINUTES);
}

#define SETTING(field) offsetof(struct gcp_settings, field)
static const struct config_setting settings[] = {
        {"type", config_read_string, SETTING(type), SETTING_NEEDED, NULL},
        {"role", config_read_string, SETTING(role), SETTING_NEEDED, NULL},
        {"service_account", config_read_string, SETTING(service_account), 0, NULL},
        {"credentials", config_read_secret_string, SETTING(credentials), 0, NULL},
        {"jwt_exp", read_jwt_exp, SETTING(jwt_exp_minutes), 0, NULL},
        {"project", NULL, 0, 0, "the service account determines the project; remove it"},
};

static void check(struct config_reader *r, const struct hcl_node *at, const void *arg)
{
        const struct gcp_settings *own = arg;
        bool is_iam = own->type && strcasecmp(own->type, "iam") == 0;
        cleanup_json json_t *key = NULL;
        cleanup_free char *error = NULL;

        if (own->type && !is_iam && strcasecmp(own->type, "gce") != 0)
                config_error(r, config_member(at, "type"),
                             "type \"%.40s\" of the gcp method is not supported; use \"gce\" or \"iam\"", own->type);
        if (own->service_account && !parse_is_printable(own->service_account))
                config_error(r, config_member(at, "service_account"),
                             "service_account contains a space or a character that is not printable ASCII; use the "
                             "account's email address");
        if (is_iam && own->jwt_exp_minutes > JWT_EXP_MAX_MINUTES)
                config_error(r, config_member(at, "jwt_exp"),
                             "jwt_exp is in minutes, and Vault accepts at most 60; use no more than the role's "
                             "max_jwt_exp");
        if (!is_iam && own->credentials)
                config_ignore(r, config_member(at, "credentials"), "credentials",
                              "credentials is ignored: only the type iam uses it; remove it");
        if (is_iam && (own->credentials || r->depth == CONFIG_FULL) &&
            gcp_key_find(own->credentials, &key, &error) < 0) {
                /* As with other credential files, compatibility mode waits for a usable one. */
                if (r->compat && !own->credentials)
                        config_warn(r, at, "%s", error);
                else
                        config_error(r, config_member(at, "credentials"), "%s", error);
        }
}

static const char *configured_role(const struct config_auth *config)
{
        const struct gcp_settings *own = config->settings;

        return own->role;
}

static struct secret *principal(const struct config_auth *config, const struct auth_credentials *c)
{
        (void)c;
        return gcp_token_principal(config->settings);
}

static struct auth_fetch *fetch(struct loop *loop, const struct config_auth *config, auth_fetched_fn fn, void *arg)
{
        return gcp_token_fetch(loop, config->settings, fn, arg);
}

static const char *const variables[] = {
        "GOOGLE_CREDENTIALS=", "GOOGLE_CLOUD_KEYFILE_JSON=", "GOOGLE_APPLICATION_CREDENTIALS=", NULL};

static const struct vault_credential credential_fields[] = {{.name = "jwt"}, {0}};

const struct auth_method auth_gcp = {
        .config = {.name = "gcp",
                   .mount_path = "auth/gcp",
                   .settings = settings,
                   .settings_len = array_len(settings),
                   .settings_size = sizeof(struct gcp_settings),
                   .variables = variables,
                   .check = check},
        .role = configured_role,
        .role_meta_key = "role",
        .principal = principal,
        .read = auth_read_nothing,
        .fetch = fetch,
        .cancel_fetch = cloud_fetch_cancel,
        .login = cloud_fetch_login,
        .credentials = credential_fields,
};
