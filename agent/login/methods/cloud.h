/* agent/login/methods/cloud.h: what the aws, azure and gcp methods have in common: variables, endpoints, forms and principals. */
#ifndef AGENT_CLOUD_H
#define AGENT_CLOUD_H

#include <stdbool.h>
#include <stddef.h>

#define CLOUD_FORM_MAX ((size_t)1 << 20)

struct secret;

struct cloud_endpoint {
        char *origin;      /* Scheme, host and port. */
        char *path;        /* It begins with a slash, and may have a query string. */
        const char *proxy; /* Borrowed, or NULL. Metadata services have none: they are local and unencrypted. */
};

/* Returns 1 and fills ret, or -EINVAL and a new ret_error, which names the variable but not the URL. */
int cloud_endpoint_parse(const char *variable, const char *url, struct cloud_endpoint *ret, char **ret_error);
void cloud_endpoint_done(struct cloud_endpoint *endpoint);

/* Returns the borrowed value of a variable, or NULL if it is unset or empty. */
const char *cloud_variable(const char *name);
/* Returns a new secret, or NULL if text is NULL or empty. */
struct secret *cloud_secret_of(const char *text);
/* Can the key or token be part of an HTTP header? NULL can. */
bool cloud_is_well_formed(const struct secret *s);
/* Appends prefix as it is, and value percent-encoded. */
void cloud_form_add(struct secret *form, const char *prefix, const char *value);
/*
 * Returns a new text made of name and the token, which is in token_file or else in token_text; or NULL if the file cannot be
 * read. A JWT is reissued regularly, so only its issuer and subject count. Any other token counts as a whole.
 */
struct secret *cloud_principal(const char *name, const char *token_file, const char *token_text);

#endif
