/*
 * tests/verify/fuzz/fuzz_aws_response.c: the responses of STS, the container endpoint and the instance metadata service.
 *
 * This file defines the HTTP client's functions, so the real client is not linked and nothing can be sent.
 * The first byte selects the source. Responses follow, separated by form feeds. The first byte of each selects its status.
 */
#include <errno.h>
#include <string.h>
#include <sys/mman.h>
#include <unistd.h>

#include "agent/login/methods/aws_chain.h"
#include "agent/login/methods/aws_sign.h"
#include "common/http/client/http_client.h"
#include "common/json/json.h"
#include "common/log.h"
#include "common/loop/loop.h"
#include "common/mem.h"
#include "common/parse.h"
#include "common/secret.h"
#include "tests/verify/fuzz/fuzz.h"

#define VALUE      "tHe-VaLuE" /* The keys in the corpus contain this. */
#define TOKEN      "wEb-ToKeN" /* The web identity token. */
#define ORIGIN     "http://127.0.0.1:1"
#define ROLES_PATH "/latest/meta-data/iam/security-credentials/"
#define VALUE_MAX  ((size_t)16 << 10)

enum source { WEB_IDENTITY, CONTAINER, INSTANCE, SOURCES };

struct http_client {
        http_reply_fn on_reply; /* NULL unless a request is pending. */
        void *arg;
};

static struct loop *main_loop;
static char token_path[32];

static struct exchange {
        enum source source;
        const uint8_t *input; /* The responses that have not been used yet. */
        size_t input_len;
        long status; /* The status and the body of the last response. */
        struct secret *body;
        unsigned requests, reports;
} exchange;

static void respond(void *arg)
{
        static const long statuses[] = {200, 204, 302, 400, 403, 404, 500, 0};
        const uint8_t *end = memchr(exchange.input, '\f', exchange.input_len);
        size_t len = end ? (size_t)(end - exchange.input) : exchange.input_len;
        struct http_client *client = arg;
        http_reply_fn on_reply = client->on_reply;
        struct http_client_reply reply = {.content_type = "", .location = "", .kept_header = ""};

        exchange.status = len > 0 ? statuses[exchange.input[0] % array_len(statuses)] : 0;
        secret_replace(&exchange.body, len > 0 ? secret_new_from(exchange.input + 1, len - 1) : secret_new(0));
        exchange.input += len + (end != NULL);
        exchange.input_len -= len + (end != NULL);

        reply.status = exchange.status;
        reply.body = exchange.body;
        reply.error = reply.status == 0 ? -ETIMEDOUT : 0;
        reply.error_text = reply.status == 0 ? ORIGIN " timed out" : "";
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
        must(strcmp(config->address, ORIGIN) == 0);
        return mem_new(sizeof(struct http_client));
}

struct http_client *__wrap_http_client_free(struct http_client *c)
{
        must(!c || !c->on_reply);
        return mem_free(c);
}

/* The instance metadata service supplies a header value and the last path segment of later requests. */
struct http_call *__wrap_http_client_send(struct http_client *c, const struct http_client_request *request,
                                          http_reply_fn on_reply, void *arg)
{
        must(!c->on_reply);
        must(exchange.requests == 0 || exchange.status == 200);
        must(++exchange.requests <= (exchange.source == INSTANCE ? 3 : 1));
        must(parse_is_printable(request->path));
        if (exchange.requests > 1) {
                must(strncmp(request->path, ROLES_PATH, strlen(ROLES_PATH)) == 0);
                must(!strpbrk(request->path + strlen(ROLES_PATH), "/?#"));
                must(strcspn(secret_bytes(request->secret_value), "\r\n") == secret_len(request->secret_value));
        }
        *c = (struct http_client){on_reply, arg};
        loop_defer(main_loop, respond, c);
        return NULL;
}

static bool is_header_value(const char *text)
{
        return text && *text && strlen(text) <= VALUE_MAX && parse_is_printable(text);
}

/* A key comes from the element or field of its own name, and fits into an HTTP header. */
static void check_key(const struct secret *key, const char *name, const json_t *document)
{
        const char *text = secret_bytes(key);
        cleanup_free char *open = mem_printf("<%s>", name), *close = mem_printf("</%s>", name);
        const char *element = strstr(secret_bytes(exchange.body), open);

        must(strlen(text) == secret_len(key) && is_header_value(text));
        if (exchange.source != WEB_IDENTITY) {
                must(json_str(document, name) && strcmp(json_str(document, name), text) == 0);
                return;
        }
        must(element != NULL);
        element += strlen(open);
        element += strspn(element, " \t\n\v\f\r");
        must(strncmp(element, text, strlen(text)) == 0);
        element += strlen(text);
        must(strncmp(element + strspn(element, " \t\n\v\f\r"), close, strlen(close)) == 0);
}

typeof(aws_proof_make) __wrap_aws_proof_make, __real_aws_proof_make;

void __wrap_aws_proof_make(const struct aws_keys *keys, const char *region, const char *server_id, uint64_t wall_usec,
                           struct aws_proof *ret)
{
        cleanup_json json_t *document = json_read(secret_bytes(exchange.body), secret_len(exchange.body), NULL, 0);

        must(exchange.status == 200 && keys->id && keys->secret);
        check_key(keys->id, "AccessKeyId", document);
        check_key(keys->secret, "SecretAccessKey", document);
        if (keys->session_token)
                check_key(keys->session_token, exchange.source == WEB_IDENTITY ? "SessionToken" : "Token", document);
        __real_aws_proof_make(keys, region, server_id, wall_usec, ret);
        must(secret_len(ret->headers) > secret_len(keys->id) + secret_len(keys->session_token));
}

static bool is_usable_document(const json_t *document)
{
        const char *code = json_str(document, "Code"), *token = json_str(document, "Token");

        return (!code || strcmp(code, "Success") == 0) && is_header_value(json_str(document, "AccessKeyId")) &&
               is_header_value(json_str(document, "SecretAccessKey")) && (!token || !*token || is_header_value(token));
}

/* The error is one line. It may quote the server's error code and message, but nothing else and never our token. */
static void check_error(const char *text, const json_t *document)
{
        const char *code = json_str(document, "Code");

        must(*text && strlen(text) < 1024);
        for (const char *p = text; *p; p++)
                must((unsigned char)*p >= ' ' && *p != 0x7f);
        if (exchange.source == WEB_IDENTITY)
                must(!strstr(text, TOKEN) && (exchange.status != 200 || !strstr(text, VALUE)));
        else
                must(!strstr(text, VALUE) || (code && strstr(code, VALUE)));
}

static void on_result(const struct auth_credentials *c, const char *text, void *arg)
{
        bool has_document = exchange.status == 200 && exchange.requests == (exchange.source == INSTANCE ? 3 : 1);
        cleanup_json json_t *document = NULL;

        (void)arg;
        must(exchange.requests > 0);
        if (exchange.source != WEB_IDENTITY) {
                document = json_read(secret_bytes(exchange.body), secret_len(exchange.body), NULL, 0);
                must((c != NULL) == (has_document && is_usable_document(document)));
        }
        if (!c)
                check_error(text, document);
        exchange.reports++;
        loop_stop(main_loop);
}

static void start(void)
{
        int fd = memfd_create("token", MFD_CLOEXEC);

        must(write(fd, TOKEN, strlen(TOKEN)) == (ssize_t)strlen(TOKEN));
        snprintf(token_path, sizeof(token_path), "/proc/self/fd/%d", fd);
        json_setup();
        log_setup("fuzz", LOG_LEVEL_ERROR, false);
        main_loop = loop_new();
}

/* The caller's own AWS settings are removed, so that only the selected source is enabled. */
static void enable_source(enum source source)
{
        must(clearenv() == 0);
        must(setenv("HOME", "/dev/null", 1) == 0);
        must(setenv("AWS_EC2_METADATA_SERVICE_ENDPOINT", ORIGIN, 1) == 0);
        must(setenv("AWS_EC2_METADATA_DISABLED", source == INSTANCE ? "false" : "true", 1) == 0);
        if (source == CONTAINER)
                must(setenv("AWS_CONTAINER_CREDENTIALS_FULL_URI", ORIGIN "/credentials", 1) == 0);
        if (source == WEB_IDENTITY) {
                must(setenv("AWS_ENDPOINT_URL_STS", ORIGIN, 1) == 0);
                must(setenv("AWS_ROLE_ARN", "arn:aws:iam::123456789012:role/notes", 1) == 0);
                must(setenv("AWS_WEB_IDENTITY_TOKEN_FILE", token_path, 1) == 0);
        }
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
        if (size < 1)
                return 0;
        if (!main_loop)
                start();
        exchange = (struct exchange){.source = data[0] % SOURCES, .input = data + 1, .input_len = size - 1};
        enable_source(exchange.source);
        aws_chain_fetch(main_loop, &(struct aws_keys){0}, "us-east-1", NULL, on_result, NULL);
        must(loop_run(main_loop) == 0);
        must(exchange.reports == 1);
        secret_free(exchange.body);
        return 0;
}
