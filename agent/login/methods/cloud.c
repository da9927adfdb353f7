/* agent/login/methods/cloud.c: what the aws, azure and gcp methods have in common. */
#include "agent/login/methods/cloud.h"

#include <ctype.h>
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "agent/config/credential.h"
#include "agent/login/methods/jwt_claims.h"
#include "common/mem.h"
#include "common/parse.h"
#include "common/secret.h"

#define VALUE_MAX ((size_t)16 << 10)

int cloud_endpoint_parse(const char *variable, const char *url, struct cloud_endpoint *ret, char **ret_error)
{
        size_t scheme_len = strncmp(url, "https://", 8) == 0 ? 8 : strncmp(url, "http://", 7) == 0 ? 7 : 0;
        size_t len = scheme_len + strcspn(url + scheme_len, "/?");

        if (scheme_len == 0 || len == scheme_len || !parse_is_printable(url) || strchr(url, '#') ||
            memchr(url, '@', len)) {
                *ret_error = mem_printf("%s is not a URL of the form http[s]://HOST[:PORT][/PATH]", variable);
                return -EINVAL;
        }
        *ret = (struct cloud_endpoint){.origin = mem_strndup(url, len),
                                       .path = mem_printf("%s%s", url[len] == '/' ? "" : "/", url + len)};
        return 1;
}

void cloud_endpoint_done(struct cloud_endpoint *endpoint)
{
        mem_free(endpoint->origin);
        mem_free(endpoint->path);
        *endpoint = (struct cloud_endpoint){0};
}

const char *cloud_variable(const char *name)
{
        const char *value = getenv(name);

        return value && *value ? value : NULL;
}

struct secret *cloud_secret_of(const char *text)
{
        return text && *text ? secret_new_from(text, strlen(text)) : NULL;
}

bool cloud_is_well_formed(const struct secret *s)
{
        return !s || (secret_len(s) <= VALUE_MAX && strlen(secret_bytes(s)) == secret_len(s) &&
                      parse_is_printable(secret_bytes(s)));
}

void cloud_form_add(struct secret *form, const char *prefix, const char *value)
{
        (void)secret_append_str(form, prefix);
        for (const unsigned char *p = (const unsigned char *)value; *p; p++) {
                char text[4] = {(char)*p};

                if (!isalnum(*p) && !strchr("-._~", *p))
                        snprintf(text, sizeof(text), "%%%02X", *p);
                (void)secret_append_str(form, text);
        }
}

struct secret *cloud_principal(const char *name, const char *token_file, const char *token_text)
{
        cleanup_secret struct secret *token = NULL, *subject = NULL;
        struct secret *principal = secret_new(CLOUD_FORM_MAX);

        if (!token_file)
                token = cloud_secret_of(token_text);
        else if (credential_read(token_file, CREDENTIAL_TOKEN, &token, NULL) != 0)
                return secret_free(principal);
        subject = jwt_claims_principal(token);
        (void)secret_append_str(principal, name);
        (void)secret_append_str(principal, "\n");
        if (token)
                (void)secret_append_str(principal, secret_bytes(subject ? subject : token));
        return principal;
}
