/*
 * agent/login/methods/gcp_token.c: type gce gets its JWT from the metadata server. Type iam has the IAM Credentials API sign one, with
 * an access token for a service account key or, if there is no key, from the metadata server.
 */
#include "agent/login/methods/gcp_token.h"

#include <string.h>
#include <strings.h>

#include "agent/login/methods/cloud_fetch.h"
#include "agent/login/methods/gcp_key.h"
#include "common/buf.h"
#include "common/clock.h"
#include "common/mem.h"
#include "common/secret.h"

#define METADATA_VARIABLE "GCE_METADATA_HOST"
#define METADATA_HOST     "169.254.169.254"
#define IAM_VARIABLE      "CLOUDSDK_API_ENDPOINT_OVERRIDES_IAMCREDENTIALS"
#define IAM_URL           "https://iamcredentials.googleapis.com"
#define JWT_EXP_MINUTES   15

static bool is_gce(const struct gcp_settings *s)
{
        return strcasecmp(s->type, "gce") == 0;
}

static const char *named_account(const struct gcp_settings *s)
{
        return s->service_account && strcmp(s->service_account, "default") != 0 ? s->service_account : NULL;
}

static void get_metadata(struct auth_fetch *f, const char *account, const char *item, cloud_step_fn next)
{
        const char *host = cloud_variable(METADATA_VARIABLE);
        cleanup_free char *url = mem_printf("http://%s", host ? host : METADATA_HOST);
        cleanup_buf struct buf path = BUF_INIT;

        if (host && strchr(host, '/')) {
                cloud_fetch_fail(f, METADATA_VARIABLE " is not of the form HOST[:PORT]");
                return;
        }
        buf_str(&path, "/computeMetadata/v1/instance/service-accounts/");
        buf_percent(&path, account ? account : "default", "@");
        buf_printf(&path, "/%s", item);
        cloud_fetch_send(f,
                         &(struct cloud_request){.service = "Google's metadata server",
                                                 .setting = METADATA_VARIABLE,
                                                 .base_url = url,
                                                 .path = buf_text(&path),
                                                 .metadata_header = "Metadata-Flavor: Google"},
                         next);
}

static void on_identity(struct auth_fetch *f, json_t *values, const struct secret *response)
{
        (void)values;
        cloud_fetch_finish(f, response, NULL);
}

static void start_gce(struct auth_fetch *f, json_t *values, const struct secret *response)
{
        cleanup_buf struct buf item = BUF_INIT;

        (void)response;
        buf_str(&item, "identity?format=full&audience=");
        buf_percent(&item, json_str(values, "audience"), NULL);
        get_metadata(f, json_str(values, "account"), buf_text(&item), on_identity);
}

static void on_signed(struct auth_fetch *f, json_t *values, const struct secret *response)
{
        (void)values;
        cloud_fetch_finish(f, response, "signedJwt");
}

static void on_access_token(struct auth_fetch *f, json_t *values, const struct secret *response)
{
        const char *account = json_str(values, "account"), *url = cloud_variable(IAM_VARIABLE);
        json_int_t expiry = (json_int_t)(clock_realtime_usec() / USEC_PER_SEC) +
                            60 * json_integer_value(json_object_get(values, "minutes"));
        cleanup_json json_t *claims =
                json_pack("{s:s, s:s, s:I}", "aud", json_str(values, "audience"), "sub", account, "exp", expiry);
        cleanup_free char *payload = json_write(claims, false);
        cleanup_json json_t *request = json_pack("{s:s}", "payload", payload);
        cleanup_secret struct secret *token = cloud_fetch_token(f, response, "access_token");
        cleanup_secret struct secret *body = secret_new(CLOUD_FORM_MAX);
        cleanup_buf struct buf path = BUF_INIT;

        if (!token)
                return;
        (void)json_write_secret(request, body);
        buf_str(&path, "/v1/projects/-/serviceAccounts/");
        buf_percent(&path, account, "@");
        buf_str(&path, ":signJwt");
        cloud_fetch_send(f,
                         &(struct cloud_request){.service = "Google's IAM Credentials API",
                                                 .setting = IAM_VARIABLE,
                                                 .base_url = url ? url : IAM_URL,
                                                 .path = buf_text(&path),
                                                 .json = body,
                                                 .credential = token},
                         on_signed);
}

static void on_email(struct auth_fetch *f, json_t *values, const struct secret *response)
{
        cleanup_secret struct secret *email = cloud_fetch_token(f, response, NULL);

        if (!email)
                return;
        json_object_set_new(values, "account", json_string(secret_bytes(email)));
        get_metadata(f, NULL, "token", on_access_token);
}

static void exchange_key(struct auth_fetch *f, const json_t *key)
{
        cleanup_secret struct secret *assertion = gcp_key_assertion(key, clock_realtime_usec());
        cleanup_secret struct secret *form = secret_new(CLOUD_FORM_MAX);

        if (!assertion) {
                cloud_fetch_fail(f, "the service account's private_key cannot sign; download the JSON key again");
                return;
        }
        cloud_form_add(form, "grant_type=", "urn:ietf:params:oauth:grant-type:jwt-bearer");
        cloud_form_add(form, "&assertion=", secret_bytes(assertion));
        cloud_fetch_send(f,
                         &(struct cloud_request){.service = "Google's OAuth server",
                                                 .setting = "the token_uri of the service account key",
                                                 .base_url = json_str(key, "token_uri"),
                                                 .form = form,
                                                 .credential = assertion},
                         on_access_token);
}

static void start_iam(struct auth_fetch *f, json_t *values, const struct secret *response)
{
        cleanup_secret struct secret *configured = cloud_secret_of(json_str(values, "credentials"));
        cleanup_json json_t *key = NULL;
        cleanup_free char *error = NULL;
        int r = gcp_key_find(configured, &key, &error);

        (void)response;
        if (r > 0 && !json_str(values, "account"))
                json_object_set(values, "account", json_object_get(key, "client_email"));
        if (r < 0)
                cloud_fetch_fail(f, "%s", error);
        else if (r > 0)
                exchange_key(f, key);
        else if (json_str(values, "account"))
                get_metadata(f, NULL, "token", on_access_token);
        else
                get_metadata(f, NULL, "email", on_email);
}

struct auth_fetch *gcp_token_fetch(struct loop *loop, const struct gcp_settings *settings, auth_fetched_fn fn,
                                   void *arg)
{
        /* Vault requires only that the audience ends in vault/ROLE. */
        json_t *values =
                json_pack("{s:s+, s:s*, s:s*, s:I}", "audience", "http://vault/", settings->role, "account",
                          named_account(settings), "credentials",
                          settings->credentials ? secret_bytes(settings->credentials) : NULL, "minutes",
                          (json_int_t)(settings->jwt_exp_minutes ? settings->jwt_exp_minutes : JWT_EXP_MINUTES));

        return cloud_fetch_start(loop, values, is_gce(settings) ? start_gce : start_iam, fn, arg);
}

struct secret *gcp_token_principal(const struct gcp_settings *settings)
{
        const char *account = named_account(settings);
        cleanup_json json_t *key = NULL;
        cleanup_free char *error = NULL; /* It is reported when a login is due. */

        if (!is_gce(settings) && gcp_key_find(settings->credentials, &key, &error) < 0)
                return NULL;
        return cloud_principal(account ? account : "", NULL, json_str(key, "client_email"));
}
