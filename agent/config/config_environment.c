/* agent/config/config_environment.c: reads and checks the variables that have no key in the vault block. */
#include "agent/config/config_environment.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include "agent/config/config_read.h"
#include "common/http/client/http_client.h"
#include "common/json/json.h"
#include "common/mem.h"
#include "common/secret.h"

#define HEADERS_MAX       ((size_t)32 << 10)
#define HEADER_NAME_CHARS "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789!#$%&'*+-.^_`|~"

static const char *non_empty(const char *name)
{
        const char *value = getenv(name);

        return value && *value ? value : NULL;
}

/* OpenBao's name takes precedence, as in its own client. */
const char *config_variable(const char *name, const char **ret_full)
{
        static const char *const prefixes[] = {"BAO_", "VAULT_"};
        const char *flag = config_flag_for_variable(name, ret_full);
        static char full[64];

        if (flag)
                return flag;
        for (size_t i = 0; i < array_len(prefixes); i++) {
                const char *value;

                snprintf(full, sizeof(full), "%s%s", prefixes[i], name);
                value = non_empty(full);
                if (value) {
                        *ret_full = full;
                        return value;
                }
        }
        return NULL;
}

void config_environment_trust(struct http_client_config *http)
{
        const char *full;

        http->ca_pem = config_variable("CACERT_BYTES", &full);
        http->system_ca_file = non_empty("SSL_CERT_FILE");
        http->system_ca_dirs = non_empty("SSL_CERT_DIR");
}

/* These describe the request itself, so the HTTP client sets them. */
static bool is_own_header(const char *name)
{
        static const char *const own[] = {"Host", "Content-Length", "Content-Type", "Transfer-Encoding"};

        for (size_t i = 0; i < array_len(own); i++)
                if (strcasecmp(name, own[i]) == 0)
                        return true;
        return false;
}

/* Returns NULL, or a new message. It never quotes a value. */
static char *add_header(struct secret *lines, const char *name, const json_t *value)
{
        const char *text = json_string_value(value);

        if (*name == '\0' || name[strspn(name, HEADER_NAME_CHARS)] != '\0')
                return mem_strdup("has a key that is not a valid HTTP header name; correct it");
        if (strncasecmp(name, "X-Vault-", strlen("X-Vault-")) == 0)
                return mem_printf("sets %.100s, but headers that begin with X-Vault- are reserved; remove it", name);
        if (!text)
                return mem_printf("has a value for %.100s that is not a string; put it in quotes", name);
        for (const char *p = text; *p; p++)
                if ((unsigned char)*p < 0x20 || *p == 0x7f)
                        return mem_printf("has a control character in the value for %.100s; remove it", name);
        if (is_own_header(name))
                return NULL;
        if (secret_append_str(lines, name) < 0 || secret_append_str(lines, ": ") < 0 ||
            secret_append_str(lines, text + strspn(text, " ")) < 0 || secret_append_str(lines, "\n") < 0)
                return mem_strdup("is larger than 32 KiB; shorten it");
        return NULL;
}

static char *parse_headers(const char *text, struct secret *lines)
{
        char unused[80];
        cleanup_json json_t *object = json_read(text, strlen(text), unused, sizeof(unused));
        char *error = NULL;

        if (!json_is_object(object))
                return mem_strdup("is not a JSON object; write it like {\"Name\": \"value\"}");
        for (void *i = json_object_iter(object); i && !error; i = json_object_iter_next(object, i))
                error = add_header(lines, json_object_iter_key(i), json_object_iter_value(i));
        return error;
}

struct secret *config_environment_headers(void)
{
        const char *full, *text = config_variable("HEADERS", &full);
        struct secret *lines = secret_new(HEADERS_MAX);
        cleanup_free char *error = text ? parse_headers(text, lines) : NULL;

        return text && !error ? lines : secret_free(lines);
}

/* Other VAULT_* variables are not settings: Kubernetes defines some for a service named vault, and templates read their own. */
static const struct {
        const char *name, *advice;
} ignored[] = {
        {"AGENT_ADDR", "the agent connects to Vault directly; use VAULT_ADDR"},
        {"AGENT_DISABLE_IDLE_CONNECTIONS", "connections are always reused; unset it"},
        {"AGENT_DISABLE_KEEP_ALIVES", "connections are always reused; unset it"},
        {"LOG_FILE", "use log_file in the configuration"},
        {"MAX_RETRIES", "failed requests are retried with a backoff; see vault.retry"},
        {"MFA", "login MFA is not supported; unset it"},
        {"SRV_LOOKUP", "SRV records are not looked up; list the nodes in VAULT_ADDR"},
        {"WRAP_TTL", "responses are never wrapped; unset it"},
        {"ADDRESS", "did you mean VAULT_ADDR?"},
        {"CA_CERT", "did you mean VAULT_CACERT?"},
        {"CA_PATH", "did you mean VAULT_CAPATH?"},
        {"TLS_SKIP_VERIFY", "did you mean VAULT_SKIP_VERIFY?"},
};

/* A shell keeps the carriage returns of a file that it reads with ".". None of these values can end in one. */
static void check_line_ends(struct config_reader *r)
{
        static const char *const names[] = {"ADDR",           "CACERT",    "CLIENT_CERT", "CLIENT_KEY",
                                            "CLIENT_TIMEOUT", "NAMESPACE", "SKIP_VERIFY", "TLS_SERVER_NAME"};

        for (size_t i = 0; i < array_len(names); i++) {
                const char *full, *value = config_variable(names[i], &full);

                if (value && *value && value[strlen(value) - 1] == '\r')
                        config_error_at(r, CONFIG_ENVIRONMENT,
                                        "%s ends in a carriage return; save the file that sets it with LF line ends",
                                        full);
        }
}

void config_check_environment(struct config_reader *r)
{
        const char *full, *text = config_variable("HEADERS", &full);
        cleanup_secret struct secret *lines = secret_new(HEADERS_MAX);
        cleanup_free char *error = text ? parse_headers(text, lines) : NULL;

        if (error)
                config_error_at(r, CONFIG_ENVIRONMENT, "%s %s", full, error);
        check_line_ends(r);
        for (size_t i = 0; i < array_len(ignored); i++)
                if (config_variable(ignored[i].name, &full))
                        config_ignore_at(r, CONFIG_ENVIRONMENT, full, "%s is ignored: %s", full, ignored[i].advice);
}
