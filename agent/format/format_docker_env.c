/* agent/format/format_docker_env.c: a secret's data as lines KEY=value for docker run --env-file, which takes quotes for a part of the value. */
#include "agent/format/env_lines.h"

#include <string.h>

#include "common/secret.h"

#define VALUE_MAX 65000 /* the docker client refuses a file with a line of 64 KiB */

static const char *add_bare(struct secret *out, const char *text, size_t len)
{
        if (memchr(text, '\n', len) || memchr(text, '\r', len))
                return "a line break, which docker's --env-file cannot hold; use format = \"env\" or \"json\"";
        if (memchr(text, '\0', len))
                return "a NUL character, which an environment variable cannot hold; use format = \"json\"";
        if (len > VALUE_MAX)
                return "more bytes than docker's --env-file accepts in a line; use format = \"json\"";
        (void)secret_append(out, text, len);
        return NULL;
}

static int build(struct json_text data, const struct format_settings *settings, struct formatted *ret, char **ret_error)
{
        (void)settings;
        return env_lines_build(data, add_bare, ret, ret_error);
}

const struct format format_docker_env = {
        .name = "docker-env",
        .not_for_certificates = "cannot hold a multi-line certificate; use \"pem\" or \"json\"",
        .build = build,
};
