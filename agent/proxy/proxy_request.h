/*
 * agent/proxy/proxy_request.h: reduces a client's request to one spelling, which is both what the rules are matched against and
 * what is sent to Vault. Pure.
 */
#ifndef AGENT_PROXY_REQUEST_H
#define AGENT_PROXY_REQUEST_H

#include <stdbool.h>
#include <stddef.h>

#define PROXY_MOUNTS_PATH "sys/internal/ui/mounts/"

enum proxy_operation { PROXY_READ, PROXY_LIST, PROXY_WRITE, PROXY_PATCH, PROXY_DELETE };

struct proxy_spelling { /* As the client sent it. */
        const char *method;
        const char *path;       /* what follows "/v1/" */
        const char *query;      /* "" if there is none */
        const char *namespace_; /* X-Vault-Namespace; NULL if there is none */
};

struct proxy_request {
        enum proxy_operation operation;
        const char *method;   /* static; a list is a GET */
        char *path;           /* decoded, relative to the agent's namespace, and without a slash at either end */
        size_t namespace_len; /* So much of path, including a slash, came from the namespace header. */
        char *query;          /* encoded and sorted by key, without "list"; "" if there is none */
        const char *content_header; /* static: the Content-Type line of the body; NULL for JSON */
};

/*
 * base is the agent's namespace, or NULL. Return: 0; or the HTTP status of a refusal, whose static text is in *ret_error.
 * Call proxy_request_done() in either case.
 */
int proxy_request_read(const struct proxy_spelling *sent, const char *base, struct proxy_request *ret, const char **ret_error);
/* Return: static: the content_header for a client's Content-Type, which may be NULL. Any unknown type counts as JSON. */
const char *proxy_content_header(const char *type);
void proxy_request_done(struct proxy_request *r);

/* Return: the base for proxy_request_read(). may_be_relative is prepend_configured_namespace. */
const char *proxy_namespace_base(const char *header, const char *own, bool may_be_relative);
size_t proxy_path_clean(char *path, size_t len); /* Removes leading, repeated and final slashes. Return: the new length. */

char *proxy_request_target(const struct proxy_request *r); /* new: "/v1/PATH?QUERY", for Vault */
const char *proxy_operation_text(enum proxy_operation operation);

#endif
