/* agent/format/format_pg_service.c: database credentials as a connection service file of PostgreSQL's libpq. */
#include "agent/format/format.h"

#include <string.h>

#include "common/json/env_text.h"
#include "common/mem.h"
#include "common/secret.h"

/* libpq refuses a line, including its newline, that fills its buffer of 1024 bytes. */
#define LINE_MAX_LEN 1022

static const struct parameter {
        const char *keyword;
        const char *fields[2]; /* the first one that the secret has is used */
        bool required;
} parameters[] = {
        {"user", {"username", "user"}, false},
        {"password", {"password"}, true},
        {"host", {"host"}, false},
        {"port", {"port"}, false},
        {"dbname", {"database", "dbname"}, false},
        {"sslmode", {"sslmode"}, false},
        {"sslrootcert", {"sslrootcert"}, false},
};

static const char *find_field(struct json_text data, const struct parameter *p, struct json_text *ret_value)
{
        for (size_t i = 0; i < array_len(p->fields) && p->fields[i]; i++)
                if (json_text_find(data, p->fields[i], ret_value) && ret_value->kind != JSON_TEXT_NULL)
                        return p->fields[i];
        return NULL;
}

/* The format has no quoting: libpq takes the rest of the line, without trailing white space. Returns NULL if the value fits. */
static const char *find_problem(const char *keyword, const char *text, size_t len)
{
        if (len == 0)
                return NULL;
        if (memchr(text, '\0', len))
                return "contains a NUL character";
        if (memchr(text, '\n', len))
                return "contains a newline";
        if (strchr(" \t\v\f\r", text[len - 1]))
                return "ends in white space";
        if (strlen(keyword) + strlen("=\n") + len > LINE_MAX_LEN)
                return "needs a line of more than 1022 bytes";
        return NULL;
}

static int add_parameter(struct json_text data, const struct format_settings *settings, const struct parameter *p,
                         struct secret *out, char **ret_error)
{
        cleanup_free char *other = NULL;
        cleanup_secret struct secret *text = NULL;
        struct json_text value;
        const char *field = find_field(data, p, &value), *problem;

        if (!field && p->required) {
                other = format_alternative(settings, "json");
                return format_refuse(ret_error, mem_printf("the secret has no %s; use %s", p->keyword, other));
        }
        if (!field)
                return 0;
        text = env_text_value(value);
        problem = find_problem(p->keyword, secret_bytes(text), secret_len(text));
        if (problem) {
                other = format_alternative(settings, "env");
                return format_refuse(ret_error,
                                     mem_printf("the value of %s %s, which libpq cannot read from a service file; "
                                                "change the value or use %s",
                                                field, problem, other));
        }
        (void)secret_append_str(out, p->keyword);
        (void)secret_append_str(out, "=");
        (void)secret_append(out, secret_bytes(text), secret_len(text));
        (void)secret_append_str(out, "\n");
        return 0;
}

static int build(struct json_text data, const struct format_settings *settings, struct formatted *ret, char **ret_error)
{
        cleanup_secret struct secret *out = secret_new(FORMAT_TEXT_MAX);

        (void)secret_append_str(out, "[leasekeeper]\n");
        for (size_t i = 0; i < array_len(parameters); i++) {
                int r = add_parameter(data, settings, &parameters[i], out, ret_error);

                if (r < 0)
                        return r;
        }
        formatted_add(ret, NULL, out);
        out = NULL;
        return 0;
}

const struct format format_pg_service = {
        .name = "pg_service",
        .not_for_certificates = "is for database credentials; use \"pem\" or \"json\"",
        .build = build,
};
