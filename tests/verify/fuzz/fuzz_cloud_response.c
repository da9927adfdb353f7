/*
 * tests/verify/fuzz/fuzz_cloud_response.c: the responses of the metadata services and token servers of Google Cloud and Azure.
 *
 * This file defines the HTTP client's functions, so the real client is not linked and nothing can be sent.
 * The first byte selects the login. Responses follow, separated by form feeds. The first byte of each selects its status.
 */
#include <errno.h>
#include <string.h>

#include "agent/login/methods/azure_token.h"
#include "agent/login/methods/gcp_token.h"
#include "common/http/client/http_client.h"
#include "common/json/json.h"
#include "common/log.h"
#include "common/loop/loop.h"
#include "common/mem.h"
#include "common/parse.h"
#include "common/secret.h"
#include "tests/verify/fuzz/fuzz.h"

#define VALUE         "tHe-VaLuE" /* The tokens in the corpus contain this. */
#define CLIENT_SECRET "cLiEnT-sEcReT"
#define HOST          "127.0.0.1:1"

enum login { GCE, IAM, MANAGED_IDENTITY, ENVIRONMENT, LOGINS };

struct http_client {
        http_reply_fn on_reply; /* NULL unless a request is pending. */
        void *arg;
};

static struct loop *main_loop;

static struct exchange {
        const uint8_t *input; /* The responses that have not been used yet. */
        size_t input_len;
        long status;         /* The status of the last response. */
        struct secret *sent; /* The credential in the last request, or NULL. */
        unsigned requests, reports;
} exchange;

static void respond(void *arg)
{
        static const long statuses[] = {200, 204, 302, 400, 403, 404, 500, 0};
        const uint8_t *end = memchr(exchange.input, '\f', exchange.input_len);
        size_t len = end ? (size_t)(end - exchange.input) : exchange.input_len;
        cleanup_secret struct secret *body = len > 0 ? secret_new_from(exchange.input + 1, len - 1) : secret_new(0);
        struct http_client *client = arg;
        http_reply_fn on_reply = client->on_reply;
        struct http_client_reply reply = {.body = body, .content_type = "", .location = "", .kept_header = ""};

        exchange.status = len > 0 ? statuses[exchange.input[0] % array_len(statuses)] : 0;
        exchange.input += len + (end != NULL);
        exchange.input_len -= len + (end != NULL);
        reply.status = exchange.status;
        reply.error = reply.status == 0 ? -ETIMEDOUT : 0;
        reply.error_text = reply.status == 0 ? HOST " timed out" : "";
        client->on_reply = NULL;
        on_reply(&reply, client->arg);
}

typeof(http_client_new) __wrap_http_client_new;
typeof(http_client_free) __wrap_http_client_free;
typeof(http_client_send) __wrap_http_client_send;

struct http_client *__wrap_http_client_new(struct loop *loop, const struct http_client_config *config, char **ret_error)
{
        (void)loop;
        (void)ret_error;
        must(strstr(config->address, "://" HOST) != NULL);
        return mem_new(sizeof(struct http_client));
}

struct http_client *__wrap_http_client_free(struct http_client *c)
{
        must(!c || !c->on_reply);
        return mem_free(c);
}

/* Google's metadata server supplies a path segment and a header value of the request for a signature. */
struct http_call *__wrap_http_client_send(struct http_client *c, const struct http_client_request *request,
                                          http_reply_fn on_reply, void *arg)
{
        static const char accounts[] = "/v1/projects/-/serviceAccounts/";
        const char *sent = request->body ? CLIENT_SECRET : NULL;

        must(!c->on_reply && ++exchange.requests <= 3 && parse_is_printable(request->path));
        if (request->secret_value) {
                sent = secret_bytes(request->secret_value) + strlen("Bearer ");
                must(parse_is_printable(sent) && strncmp(request->path, accounts, strlen(accounts)) == 0);
                must(!strpbrk(request->path + strlen(accounts), "/?#"));
        }
        secret_replace(&exchange.sent, sent ? secret_new_from(sent, strlen(sent)) : NULL);
        *c = (struct http_client){on_reply, arg};
        loop_defer(main_loop, respond, c);
        return NULL;
}

/* The error is one line. It quotes neither a successful response nor the credential that was sent. */
static void check_error(const char *error)
{
        const char *sent = exchange.sent ? secret_bytes(exchange.sent) : "";

        for (const char *p = error; *p; p++)
                must((unsigned char)*p >= ' ' && *p != 0x7f);
        must(*error && (exchange.status != 200 || !strstr(error, VALUE)));
        must(!(strstr(sent, VALUE) || strstr(sent, CLIENT_SECRET)) || !strstr(error, sent));
}

static void on_result(const struct auth_credentials *c, const char *error, void *arg)
{
        (void)arg;
        must(!c != !error);
        if (c) {
                must(exchange.status == 200 && secret_len(c->kept) > 0 && parse_is_printable(secret_bytes(c->kept)));
                must(strlen(secret_bytes(c->kept)) == secret_len(c->kept));
        } else {
                check_error(error);
        }
        exchange.reports++;
        loop_stop(main_loop);
}

static void start(void)
{
        static const char *const variables[][2] = {
                {"GCE_METADATA_HOST", HOST},
                {"CLOUDSDK_API_ENDPOINT_OVERRIDES_IAMCREDENTIALS", "https://" HOST},
                {"AZURE_POD_IDENTITY_AUTHORITY_HOST", "http://" HOST},
                {"AZURE_AUTHORITY_HOST", "https://" HOST},
                {"AZURE_TENANT_ID", "tenant"},
                {"AZURE_CLIENT_ID", "client"},
                {"AZURE_CLIENT_SECRET", CLIENT_SECRET},
        };

        must(clearenv() == 0);
        for (size_t i = 0; i < array_len(variables); i++)
                must(setenv(variables[i][0], variables[i][1], 1) == 0);
        json_setup();
        log_setup("fuzz", LOG_LEVEL_ERROR, false);
        main_loop = loop_new();
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
        static char gce[] = "gce", iam[] = "iam", name[] = "app";
        enum login login;

        if (size < 1)
                return 0;
        if (!main_loop)
                start();
        login = data[0] % LOGINS;
        exchange = (struct exchange){.input = data + 1, .input_len = size - 1};
        if (login == GCE || login == IAM)
                gcp_token_fetch(main_loop, &(struct gcp_settings){.type = login == GCE ? gce : iam, .role = name},
                                on_result, NULL);
        else
                azure_token_fetch(main_loop,
                                  &(struct azure_settings){.resource = name,
                                                           .authenticate_from_environment = login == ENVIRONMENT},
                                  on_result, NULL);
        must(loop_run(main_loop) == 0);
        must(exchange.reports == 1);
        secret_free(exchange.sent);
        return 0;
}
