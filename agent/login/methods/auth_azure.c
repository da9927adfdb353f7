/* agent/login/methods/auth_azure.c: the azure method. Vault verifies an access token of Microsoft Entra ID, and the machine's names. */
#include "agent/login/methods/auth_method.h"

#include "agent/login/methods/azure_token.h"
#include "agent/login/methods/cloud_fetch.h"
#include "common/mem.h"

#define SETTING(field) offsetof(struct azure_settings, field)
static const struct config_setting settings[] = {
        {"role", config_read_string, SETTING(role), SETTING_NEEDED, NULL},
        {"resource", config_read_string, SETTING(resource), SETTING_NEEDED, NULL},
        {"object_id", config_read_string, SETTING(object_id), 0, NULL},
        {"client_id", config_read_string, SETTING(client_id), SETTING_RESTRICTS, NULL},
        {"scope", config_read_string, SETTING(scope), 0, NULL},
        {"authenticate_from_environment", config_read_bool, SETTING(authenticate_from_environment), 0, NULL},
};

static void check(struct config_reader *r, const struct hcl_node *at, const void *arg)
{
        const struct azure_settings *own = arg;
        const char *id_key = own->object_id ? "object_id" : own->client_id ? "client_id" : NULL;

        if (own->object_id && own->client_id)
                config_error(r, config_member(at, "client_id"), "azure has both object_id and client_id; keep one");
        else if (id_key && own->authenticate_from_environment)
                config_ignore(r, config_member(at, id_key), id_key,
                              "%s is ignored with authenticate_from_environment; set AZURE_CLIENT_ID instead", id_key);
        if (own->scope && !own->authenticate_from_environment)
                config_ignore(r, config_member(at, "scope"), "scope",
                              "scope is ignored without authenticate_from_environment; remove it");
}

static const char *configured_role(const struct config_auth *config)
{
        const struct azure_settings *own = config->settings;

        return own->role;
}

static struct secret *principal(const struct config_auth *config, const struct auth_credentials *c)
{
        (void)c;
        return azure_token_principal(config->settings);
}

static struct auth_fetch *fetch(struct loop *loop, const struct config_auth *config, auth_fetched_fn fn, void *arg)
{
        return azure_token_fetch(loop, config->settings, fn, arg);
}

static const char *const variables[] = {"AZURE_CLIENT_SECRET=", "AZURE_FEDERATED_TOKEN_FILE=", NULL};

static const struct vault_credential credential_fields[] = {{.name = "jwt"}, {0}};

const struct auth_method auth_azure = {
        .config = {.name = "azure",
                   .mount_path = "auth/azure",
                   .settings = settings,
                   .settings_len = array_len(settings),
                   .settings_size = sizeof(struct azure_settings),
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
