/* agent/login/cloud_fetch.c: sends the requests of the azure and gcp methods, and explains their failures. */
#include "agent/login/cloud_fetch.h"

#include <stdarg.h>
#include <stdio.h>
#include <string.h>

#include "agent/config/config_environment.h"
#include "agent/vault/vault_error.h"
#include "common/http/http_client.h"
#include "common/log.h"
#include "common/loop/loop.h"
#include "common/mem.h"
#include "common/secret.h"

struct auth_fetch {
        struct loop *loop;
        json_t *values;
        cloud_step_fn next;
        const char *service;
        bool is_optional;
        struct cloud_endpoint endpoint;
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
        cloud_endpoint_done(&f->endpoint);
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
        const struct auth_credentials c = {.kept = f->token, .instance = json_object_get(f->values, "instance")};

        f->fn(f->token ? &c : NULL, f->error, f->arg);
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
        auth_redact(line, f->credential);
        return mem_printf("%s responded with status %ld%s%s", f->endpoint.origin, reply->status, *line ? ": " : "",
                          line);
}

static void on_reply(const struct http_client_reply *reply, void *arg)
{
        struct auth_fetch *f = arg;
        cleanup_free char *error = reply->error           ? mem_strdup(reply->error_text)
                                   : reply->status != 200 ? describe_refusal(f, reply)
                                                          : NULL;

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

static bool open_client(struct auth_fetch *f, const struct cloud_request *request)
{
        bool is_metadata = request->metadata_header != NULL;
        cleanup_free char *error = NULL;

        if (cloud_endpoint_parse(request->setting, request->base_url, &f->endpoint, &error) < 0) {
                cloud_fetch_fail(f, "%s", error);
                return false;
        }
        if (!is_metadata && strncmp(f->endpoint.origin, "https:", 6) != 0) {
                cloud_fetch_fail(f, "%s must use https, because credentials are sent there", request->setting);
                return false;
        }
        f->endpoint.proxy = is_metadata ? NULL : config_environment_proxy(f->endpoint.origin);
        f->client = cloud_client_new(f->loop, &f->endpoint, NULL,
                                     is_metadata ? CLOUD_METADATA_TIMEOUT_USEC : CLOUD_API_TIMEOUT_USEC, &error);
        if (!f->client)
                cloud_fetch_fail(f, "%s: %s", request->service, error);
        return f->client != NULL;
}

static char *join_path(const char *base, const char *path)
{
        size_t len = strlen(base);

        return path ? mem_printf("%.*s%s", (int)(len - (base[len - 1] == '/')), base, path) : mem_strdup(base);
}

void cloud_fetch_send(struct auth_fetch *f, const struct cloud_request *request, cloud_step_fn next)
{
        const char *headers[] = {
                request->form ? "Content-Type: application/x-www-form-urlencoded" : request->metadata_header, NULL};
        const struct secret *body = request->form ? request->form : request->json;
        struct http_client_request http = {.method = body ? "POST" : "GET", .headers = headers, .body = body};
        cleanup_secret struct secret *bearer = secret_new(CLOUD_FORM_MAX);
        cleanup_free char *path = NULL;

        if (!open_client(f, request))
                return;
        f->next = next;
        f->service = request->service;
        f->is_optional = request->is_optional;
        f->credential = auth_secret_copy(request->credential);
        if (request->credential && !request->form) {
                (void)secret_append_str(bearer, "Bearer ");
                (void)secret_append_str(bearer, secret_bytes(request->credential));
                http.secret_header = "Authorization";
                http.secret_value = bearer;
        }
        path = join_path(f->endpoint.path, request->path);
        http.path = path;
        http_client_send(f->client, &http, on_reply, f);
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
        f->token = cloud_fetch_token(f, response, field);
        if (f->token)
                loop_defer(f->loop, report, f);
}
