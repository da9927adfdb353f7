/* agent/login/methods/cloud_fetch.c: sends the requests of the aws, azure and gcp methods, and explains their failures. */
#include "agent/login/methods/cloud_fetch.h"

#include <stdarg.h>
#include <stdio.h>
#include <string.h>

#include "agent/client/redact.h"
#include "agent/config/config_environment.h"
#include "agent/vault/vault_error.h"
#include "common/clock.h"
#include "common/http/client/http_client.h"
#include "common/log.h"
#include "common/loop/loop.h"
#include "common/mem.h"
#include "common/secret.h"

#define METADATA_TIMEOUT_USEC (5 * USEC_PER_SEC)
#define API_TIMEOUT_USEC      (20 * USEC_PER_SEC)

struct auth_fetch {
        struct loop *loop;
        json_t *values, *fields;
        cloud_step_fn next;
        cloud_failure_fn on_failure;
        const char *service;
        bool is_optional;
        char *origin;
        struct http_client *client;
        struct secret *credential, *response, *token;
        char *error;
        auth_fetched_fn fn;
        void *arg;
};

static void close_request(struct auth_fetch *f)
{
        f->client = http_client_free(f->client);
        f->credential = secret_free(f->credential);
        f->origin = mem_free(f->origin);
}

static void run_step(void *arg)
{
        struct auth_fetch *f = arg;
        cleanup_secret struct secret *response = f->response;

        f->response = NULL;
        close_request(f);
        f->next(f, f->values, response);
}

static void report(void *arg)
{
        struct auth_fetch *f = arg;
        const struct auth_credentials c = {.kept = f->token, .fields = f->fields};

        f->fn(f->fields ? &c : NULL, f->error, f->arg);
        cloud_fetch_cancel(f);
}

struct auth_fetch *cloud_fetch_start(struct loop *loop, json_t *values, cloud_step_fn first, auth_fetched_fn fn,
                                     void *arg)
{
        struct auth_fetch *f = mem_new(sizeof(*f));

        *f = (struct auth_fetch){.loop = loop, .values = values, .next = first, .fn = fn, .arg = arg};
        if (values)
                loop_defer(loop, run_step, f);
        else
                cloud_fetch_fail(f, "a setting of the login method is not valid UTF-8");
        return f;
}

void cloud_fetch_cancel(struct auth_fetch *f)
{
        loop_defer_cancel(f->loop, run_step, f);
        loop_defer_cancel(f->loop, report, f);
        close_request(f);
        json_decref(f->values);
        json_decref(f->fields);
        secret_free(f->response);
        secret_free(f->token);
        mem_free(f->error);
        mem_free(f);
}

void cloud_fetch_fail(struct auth_fetch *f, const char *fmt, ...)
{
        char text[1024];
        va_list ap;

        va_start(ap, fmt);
        vsnprintf(text, sizeof(text), fmt, ap);
        va_end(ap);
        f->error = mem_strdup(text);
        loop_defer(f->loop, report, f);
}

/* OAuth servers and Azure's metadata service send error_description. Google's APIs send error.message. */
static char *describe_refusal(const struct auth_fetch *f, const struct http_client_reply *reply)
{
        cleanup_json json_t *body = json_read(secret_bytes(reply->body), secret_len(reply->body), NULL, 0);
        const char *text = json_str(body, "error_description");
        cleanup_free char *line = NULL;

        if (!text)
                text = json_str(json_object_get(body, "error"), "message");
        line = vault_error_line(text ? text : json_str(body, "error"));
        redact_credential(&line, f->credential);
        return mem_printf("%s responded with status %ld%s%s", f->origin, reply->status, *line ? ": " : "", line);
}

static void on_reply(const struct http_client_reply *reply, void *arg)
{
        struct auth_fetch *f = arg;
        cleanup_free char *error = reply->error           ? mem_strdup(reply->error_text)
                                   : reply->status != 200 ? describe_refusal(f, reply)
                                                          : NULL;

        if (error && f->on_failure) {
                f->on_failure(f, f->values, reply, f->credential);
                return;
        }
        if (error && !f->is_optional) {
                cloud_fetch_fail(f, "%s: %s", f->service, error);
                return;
        }
        if (error)
                log_warn("%s: %s; logging in without its data", f->service, error);
        else
                f->response = auth_secret_copy(reply->body);
        loop_defer(f->loop, run_step, f);
}

static bool open_client(struct auth_fetch *f, const struct cloud_endpoint *endpoint,
                        const struct cloud_request *request)
{
        struct http_client_config config = {.address = endpoint->origin, .proxy = endpoint->proxy};
        cleanup_free char *error = NULL;

        config.timeout_usec = request->form || request->json ? API_TIMEOUT_USEC : METADATA_TIMEOUT_USEC;
        if (strncmp(config.address, "https:", 6) == 0) {
                config_environment_trust(&config);
                config.ca_pem = NULL; /* Vault's CA does not vouch for a cloud provider. */
                config.ca_cert = request->ca_file;
        }
        f->client = http_client_new(f->loop, &config, &error);
        if (!f->client)
                cloud_fetch_fail(f, "%s: %s", request->service, error);
        return f->client != NULL;
}

static char *join_path(const char *base, const char *path)
{
        size_t len = strlen(base);

        return path ? mem_printf("%.*s%s", (int)(len - (base[len - 1] == '/')), base, path) : mem_strdup(base);
}

void cloud_fetch_send_to(struct auth_fetch *f, const struct cloud_endpoint *endpoint,
                         const struct cloud_request *request, cloud_step_fn next)
{
        const char *headers[] = {
                request->form ? "Content-Type: application/x-www-form-urlencoded" : request->metadata_header, NULL};
        const struct secret *body = request->form ? request->form : request->json;
        struct http_client_request http = {.method = request->method ? request->method
                                                     : body          ? "POST"
                                                                     : "GET",
                                           .path = request->path ? request->path : endpoint->path,
                                           .headers = request->headers ? request->headers : headers,
                                           .body = body};
        cleanup_secret struct secret *bearer = secret_new(CLOUD_FORM_MAX);

        if (!open_client(f, endpoint, request))
                return;
        f->next = next;
        f->on_failure = request->on_failure;
        f->origin = mem_strdup(endpoint->origin);
        f->service = request->service;
        f->is_optional = request->is_optional;
        f->credential = auth_secret_copy(request->credential);
        if (request->credential && request->credential_header) {
                http.secret_header = request->credential_header;
                http.secret_value = request->credential;
        } else if (request->credential && !request->form) {
                (void)secret_append_str(bearer, "Bearer ");
                (void)secret_append_str(bearer, secret_bytes(request->credential));
                http.secret_header = "Authorization";
                http.secret_value = bearer;
        }
        http_client_send(f->client, &http, on_reply, f);
}

void cloud_fetch_send(struct auth_fetch *f, const struct cloud_request *request, cloud_step_fn next)
{
        struct cloud_endpoint endpoint = {0};
        struct cloud_request joined = *request;
        cleanup_free char *path = NULL, *error = NULL;

        if (cloud_endpoint_parse(request->setting, request->base_url, &endpoint, &error) < 0) {
                cloud_fetch_fail(f, "%s", error);
        } else if (!request->metadata_header && strncmp(endpoint.origin, "https:", 6) != 0) {
                cloud_fetch_fail(f, "%s must use https, because credentials are sent there", request->setting);
        } else {
                endpoint.proxy = request->metadata_header ? NULL : config_environment_proxy(endpoint.origin);
                joined.path = path = join_path(endpoint.path, request->path);
                cloud_fetch_send_to(f, &endpoint, &joined, next);
        }
        cloud_endpoint_done(&endpoint);
}

struct secret *cloud_fetch_token(struct auth_fetch *f, const struct secret *response, const char *field)
{
        const char *text = secret_bytes(response);
        cleanup_json json_t *body = field ? json_read(text, secret_len(response), NULL, 0) : NULL;
        struct secret *token =
                field ? cloud_secret_of(json_str(body, field)) : secret_new_from(text, strcspn(text, "\r\n"));

        if (secret_len(token) > 0 && cloud_is_well_formed(token))
                return token;
        if (field && !body)
                cloud_fetch_fail(f, "%s: the response is not JSON", f->service);
        else
                cloud_fetch_fail(f, "%s: the response has no usable %s", f->service, field ? field : "value");
        return secret_free(token);
}

void cloud_fetch_finish(struct auth_fetch *f, const struct secret *response, const char *field)
{
        cleanup_secret struct secret *token = cloud_fetch_token(f, response, field);

        if (!token)
                return;
        cloud_fetch_finish_with(f, json_pack("{s:s}", "jwt", secret_bytes(token)), token);
        json_object_update(f->fields, json_object_get(f->values, "login"));
}

void cloud_fetch_finish_with(struct auth_fetch *f, json_t *fields, const struct secret *token)
{
        f->fields = fields;
        f->token = auth_secret_copy(token);
        loop_defer(f->loop, report, f);
}

int cloud_fetch_login(const struct config_auth *config, const struct auth_credentials *c, struct vault_request *ret,
                      char **ret_error)
{
        cleanup_free struct vault_member *members = mem_new((json_object_size(c->fields) + 1) * sizeof(*members));
        size_t len = 0;
        const char *key;
        json_t *value;

        (void)ret_error;
        members[len++] = (struct vault_member){"role", auth_method_of(config)->role(config), NULL};
        json_object_foreach (c->fields, key, value)
                members[len++] = (struct vault_member){key, json_string_value(value), NULL};
        vault_request_login(ret, config->mount_path, NULL, members, len);
        return 0;
}
