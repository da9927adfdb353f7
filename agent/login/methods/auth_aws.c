/* agent/login/methods/auth_aws.c: the aws method of type iam. Vault forwards a signed request to STS, which names the signer. */
#include "agent/login/methods/auth_method.h"

#include <string.h>
#include <strings.h>

#include "agent/login/methods/aws_chain.h"
#include "agent/login/methods/aws_endpoint.h"
#include "agent/login/methods/aws_sign.h"
#include "agent/login/methods/cloud_fetch.h"
#include "common/mem.h"
#include "common/parse.h"
#include "common/secret.h"

#define DEFAULT_REGION "us-east-1"

struct aws {
        char *type, *role, *region, *header_value;
        struct aws_keys keys;
};

#define SETTING(field) offsetof(struct aws, field)
static const struct config_setting settings[] = {
        {"type", config_read_string, SETTING(type), 0, "iam"},
        {"role", config_read_string, SETTING(role), SETTING_NEEDED, NULL},
        {"region", config_read_string, SETTING(region), 0, DEFAULT_REGION},
        {"header_value", config_read_string, SETTING(header_value), 0, NULL},
        {"access_key", config_read_secret_string, SETTING(keys.id), 0, NULL},
        {"secret_key", config_read_secret_string, SETTING(keys.secret), 0, NULL},
        {"session_token", config_read_secret_string, SETTING(keys.session_token), 0, NULL},
        {"credential_poll_interval", NULL, 0, 0, "AWS credentials are fetched again for each login; remove it"},
        {"nonce", NULL, 0, 0, "only the type ec2 uses it; remove it"},
};

/* As in Vault Agent, the environment's region counts only if the configured one is empty. */
static const char *region_of(const struct aws *own)
{
        return own->region ? own->region : aws_environment_region(DEFAULT_REGION);
}

static void check_key(struct config_reader *r, const struct hcl_node *at, const char *name, const struct secret *key)
{
        if (key && !parse_is_printable(secret_bytes(key)))
                config_error(r, config_member(at, name),
                             "%s contains a space or a character that is not printable ASCII; copy it again", name);
}

static bool is_header_text(const char *text)
{
        for (; *text; text++)
                if (*text < ' ' || *text > '~')
                        return false;
        return true;
}

static void check(struct config_reader *r, const struct hcl_node *at, const void *arg)
{
        const struct aws *own = arg;

        if (own->type && strcasecmp(own->type, "iam") != 0)
                config_error(r, config_member(at, "type"),
                             "type \"%.40s\" of the aws method is not supported; use type = \"iam\", with a Vault role "
                             "that has auth_type=iam",
                             own->type);
        if (!aws_is_region(region_of(own)))
                config_error(r, config_member(at, "region"),
                             "\"%.70s\" is not an AWS region; set region to that of Vault's sts_endpoint, such as "
                             "\"eu-west-1\"",
                             region_of(own));
        if (own->header_value && !is_header_text(own->header_value))
                config_error(r, config_member(at, "header_value"),
                             "header_value contains a character that is not printable ASCII; use Vault's "
                             "iam_server_id_header_value");
        if (!own->keys.id != !own->keys.secret || (own->keys.session_token && !own->keys.id))
                config_error(r, at, "aws has no %s; set both access_key and secret_key, or remove the static keys",
                             own->keys.id ? "secret_key" : "access_key");
        check_key(r, at, "access_key", own->keys.id);
        check_key(r, at, "secret_key", own->keys.secret);
        check_key(r, at, "session_token", own->keys.session_token);
}

static struct auth_fetch *fetch(struct loop *loop, const struct config_auth *config, auth_fetched_fn fn, void *arg)
{
        const struct aws *own = config->settings;

        return aws_chain_fetch(loop, &own->keys, region_of(own), own->header_value, fn, arg);
}

static const char *configured_role(const struct config_auth *config)
{
        const struct aws *own = config->settings;

        return own->role;
}

static struct secret *principal(const struct config_auth *config, const struct auth_credentials *c)
{
        const struct aws *own = config->settings;

        (void)c;
        return aws_chain_principal(&own->keys);
}

/* State saved by 0.5.0 names temporary keys by their ID too. */
static struct secret *former_principal(const struct config_auth *config)
{
        const struct aws *own = config->settings;

        return aws_chain_key_id(&own->keys);
}

static const char *const variables[] = {"AWS_ACCESS_KEY",
                                        "AWS_SECRET_",
                                        "AWS_SESSION_TOKEN=",
                                        "AWS_SECURITY_TOKEN=",
                                        "AWS_CONTAINER_",
                                        "AWS_WEB_IDENTITY_TOKEN_FILE=",
                                        NULL};

static const struct vault_credential credential_fields[] = {{.name = "iam_request_headers"}, {0}};

const struct auth_method auth_aws = {
        .config = {.name = "aws",
                   .mount_path = "auth/aws",
                   .settings = settings,
                   .settings_len = array_len(settings),
                   .settings_size = sizeof(struct aws),
                   .variables = variables,
                   .check = check},
        .role = configured_role,
        .role_meta_key = "role",
        .principal = principal,
        .former_principal = former_principal,
        .read = auth_read_nothing,
        .fetch = fetch,
        .cancel_fetch = cloud_fetch_cancel,
        .login = cloud_fetch_login,
        .credentials = credential_fields,
};
