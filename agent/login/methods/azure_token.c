/*
 * agent/login/methods/azure_token.c: a managed identity gets its token from the instance metadata service. A workload identity or a
 * client secret is exchanged for one at Microsoft Entra ID.
 */
#include "agent/login/methods/azure_token.h"

#include <string.h>

#include "agent/login/methods/cloud_fetch.h"
#include "common/buf.h"
#include "common/mem.h"
#include "common/secret.h"

#define METADATA_VARIABLE  "AZURE_POD_IDENTITY_AUTHORITY_HOST"
#define METADATA_URL       "http://169.254.169.254"
#define API_VERSION        "api-version=2018-02-01"
#define AUTHORITY_VARIABLE "AZURE_AUTHORITY_HOST"
#define AUTHORITY_URL      "https://login.microsoftonline.com"
#define DEFAULT_SCOPE      "/.default"

static const char *variable_or(const char *name, const char *fallback)
{
        const char *value = cloud_variable(name);

        return value ? value : fallback;
}

static void get_metadata(struct auth_fetch *f, const char *path, bool is_optional, cloud_step_fn next)
{
        cloud_fetch_send(f,
                         &(struct cloud_request){.service = "Azure's instance metadata service",
                                                 .setting = METADATA_VARIABLE,
                                                 .base_url = variable_or(METADATA_VARIABLE, METADATA_URL),
                                                 .path = path,
                                                 .metadata_header = "Metadata: true",
                                                 .is_optional = is_optional},
                         next);
}

static void on_token(struct auth_fetch *f, json_t *values, const struct secret *response)
{
        (void)values;
        cloud_fetch_finish(f, response, "access_token");
}

static void add_parameter(struct buf *path, const char *name, const char *value)
{
        if (!value)
                return;
        buf_printf(path, "&%s=", name);
        buf_percent(path, value, NULL);
}

static void use_managed_identity(struct auth_fetch *f, const char *resource, const char *object_id,
                                 const char *client_id)
{
        cleanup_buf struct buf path = BUF_INIT;

        buf_str(&path, "/metadata/identity/oauth2/token?" API_VERSION);
        add_parameter(&path, "resource", resource);
        add_parameter(&path, "object_id", object_id);
        add_parameter(&path, "client_id", client_id);
        get_metadata(f, buf_text(&path), false, on_token);
}

/* field is the start of the form, up to the value of the credential. */
static void exchange(struct auth_fetch *f, const char *scope, const char *field, const struct secret *credential)
{
        const char *tenant = cloud_variable("AZURE_TENANT_ID"), *client = cloud_variable("AZURE_CLIENT_ID");
        cleanup_secret struct secret *form = secret_new(CLOUD_FORM_MAX);
        cleanup_buf struct buf path = BUF_INIT;

        if (!tenant || !client) {
                cloud_fetch_fail(f, "%s is not set; a workload identity or client secret requires it",
                                 tenant ? "AZURE_CLIENT_ID" : "AZURE_TENANT_ID");
                return;
        }
        cloud_form_add(form, field, secret_bytes(credential));
        cloud_form_add(form, "&grant_type=client_credentials&client_id=", client);
        cloud_form_add(form, "&scope=", scope);
        buf_char(&path, '/');
        buf_percent(&path, tenant, NULL);
        buf_str(&path, "/oauth2/v2.0/token");
        cloud_fetch_send(f,
                         &(struct cloud_request){.service = "Microsoft Entra ID",
                                                 .setting = AUTHORITY_VARIABLE,
                                                 .base_url = variable_or(AUTHORITY_VARIABLE, AUTHORITY_URL),
                                                 .path = buf_text(&path),
                                                 .form = form,
                                                 .credential = credential},
                         on_token);
}

static char *resource_of(const char *scope)
{
        size_t len = strlen(scope), suffix_len = strlen(DEFAULT_SCOPE);

        if (len > suffix_len && strcmp(scope + len - suffix_len, DEFAULT_SCOPE) == 0)
                len -= suffix_len;
        return mem_strndup(scope, len);
}

/* The order is that of the Azure SDK. A source that is set up and fails is final, so that no other identity logs in instead. */
static void use_environment(struct auth_fetch *f, const char *scope)
{
        const char *file = cloud_variable("AZURE_FEDERATED_TOKEN_FILE");
        const char *unsupported = cloud_variable("AZURE_CLIENT_CERTIFICATE_PATH") ? "AZURE_CLIENT_CERTIFICATE_PATH"
                                  : cloud_variable("AZURE_USERNAME")              ? "AZURE_USERNAME"
                                                                                  : NULL;
        cleanup_secret struct secret *credential = cloud_secret_of(cloud_variable("AZURE_CLIENT_SECRET"));
        cleanup_free char *resource = resource_of(scope), *error = NULL;

        if (credential)
                exchange(f, scope, "client_secret=", credential);
        else if (unsupported)
                cloud_fetch_fail(f,
                                 "%s is not supported; use a workload identity, a managed identity or a client secret",
                                 unsupported);
        else if (!file)
                use_managed_identity(f, resource, NULL, cloud_variable("AZURE_CLIENT_ID"));
        else if (credential_read(file, CREDENTIAL_TOKEN, &credential, &error) < 0)
                cloud_fetch_fail(f, "the file that AZURE_FEDERATED_TOKEN_FILE names: %s", error);
        else
                exchange(f, scope,
                         "client_assertion_type=urn%3Aietf%3Aparams%3Aoauth%3Aclient-assertion-type%3Ajwt-bearer"
                         "&client_assertion=",
                         credential);
}

static void on_instance(struct auth_fetch *f, json_t *values, const struct secret *response)
{
        cleanup_json json_t *document =
                response ? json_read(secret_bytes(response), secret_len(response), NULL, 0) : NULL;
        json_t *compute = json_object_get(document, "compute");

        if (response && !json_is_object(compute)) {
                cloud_fetch_fail(f, "Azure's instance metadata service: the response does not describe a machine");
                return;
        }
        json_object_set_new(values, "login",
                            json_pack("{s:s*, s:s*, s:s*, s:s*}", "vm_name", json_str(compute, "name"), "vmss_name",
                                      json_str(compute, "vmScaleSetName"), "resource_group_name",
                                      json_str(compute, "resourceGroupName"), "subscription_id",
                                      json_str(compute, "subscriptionId")));
        if (json_flag(values, "from_environment"))
                use_environment(f, json_str(values, "scope"));
        else
                use_managed_identity(f, json_str(values, "resource"), json_str(values, "object_id"),
                                     json_str(values, "client_id"));
}

/* A workload identity also works where the metadata service is blocked or absent, if the role is not bound to a machine. */
static void start(struct auth_fetch *f, json_t *values, const struct secret *response)
{
        (void)response;
        /* With authenticate_from_environment, the login also works on a host that has no metadata service. */
        get_metadata(f, "/metadata/instance?" API_VERSION, json_flag(values, "from_environment"), on_instance);
}

struct auth_fetch *azure_token_fetch(struct loop *loop, const struct azure_settings *settings, auth_fetched_fn fn,
                                     void *arg)
{
        cleanup_free char *default_scope = mem_printf("%s" DEFAULT_SCOPE, settings->resource);
        json_t *values = json_pack("{s:s, s:s, s:s*, s:s*, s:b}", "resource", settings->resource, "scope",
                                   settings->scope ? settings->scope : default_scope, "object_id", settings->object_id,
                                   "client_id", settings->client_id, "from_environment",
                                   settings->authenticate_from_environment);

        return cloud_fetch_start(loop, values, start, fn, arg);
}

struct secret *azure_token_principal(const struct azure_settings *settings)
{
        const char *id = settings->object_id ? settings->object_id : settings->client_id;
        cleanup_free char *name =
                mem_printf("%s\n%s", variable_or("AZURE_TENANT_ID", ""), variable_or("AZURE_CLIENT_ID", ""));

        if (!settings->authenticate_from_environment)
                return cloud_principal(id ? id : "", NULL, NULL);
        return cloud_principal(
                name, cloud_variable("AZURE_CLIENT_SECRET") ? NULL : cloud_variable("AZURE_FEDERATED_TOKEN_FILE"),
                NULL);
}
