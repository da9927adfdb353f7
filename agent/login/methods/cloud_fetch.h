/*
 * agent/login/methods/cloud_fetch.h: a sequence of HTTP requests that ends in the body of one login.
 *
 * Each step ends by sending a request, or by failing or finishing the fetch.
 */
#ifndef AGENT_CLOUD_FETCH_H
#define AGENT_CLOUD_FETCH_H

#include "agent/login/methods/auth_method.h"
#include "agent/login/methods/cloud.h"
#include "common/json/json.h"

struct http_client_reply;

/* values is the fetch's own object, which steps may add to. response is the previous request's body, or NULL. All are borrowed. */
typedef void (*cloud_step_fn)(struct auth_fetch *f, json_t *values, const struct secret *response);
/* Ends the fetch after a response other than 200, or none. credential is that of the request. */
typedef void (*cloud_failure_fn)(struct auth_fetch *f, json_t *values, const struct http_client_reply *reply,
                                 const struct secret *credential);

struct cloud_request {
        const char *service; /* A static name for messages. */
        const char *setting; /* The variable or field that base_url comes from. */
        const char *base_url, *path;
        const char *metadata_header; /* Set for a metadata service. Other services require https, and may have a proxy. */
        const struct secret *form, *json; /* With either, the request is a POST. */
        const struct secret *credential;  /* What the form contains, or else the bearer token. Errors never quote it. */
        bool is_optional;                 /* A failure is logged, and the next step gets no response. */
        const char *method, *ca_file;     /* Optional. */
        const char *const *headers;       /* Replaces metadata_header and the form's Content-Type. */
        const char *credential_header;    /* The credential is the value of this header instead. */
        cloud_failure_fn on_failure;      /* Optional. */
};

/* Steals values. first is called from the loop. */
struct auth_fetch *cloud_fetch_start(struct loop *loop, json_t *values, cloud_step_fn first, auth_fetched_fn fn,
                                     void *arg);
void cloud_fetch_cancel(struct auth_fetch *f);

void cloud_fetch_send(struct auth_fetch *f, const struct cloud_request *request, cloud_step_fn next);
/* For an endpoint that the caller has checked. It replaces base_url, and the request's path, if any, replaces its path. */
void cloud_fetch_send_to(struct auth_fetch *f, const struct cloud_endpoint *endpoint, const struct cloud_request *request,
                         cloud_step_fn next);
void cloud_fetch_fail(struct auth_fetch *f, const char *fmt, ...) __attribute__((format(printf, 2, 3)));
/* Returns the new token in a JSON field of the response, or in the whole response if field is NULL. Otherwise fails the fetch. */
struct secret *cloud_fetch_token(struct auth_fetch *f, const struct secret *response, const char *field);
/* Ends the fetch. The login's fields are "jwt", from cloud_fetch_token(), and those of the object "login" in values. */
void cloud_fetch_finish(struct auth_fetch *f, const struct secret *response, const char *field);
/* Ends the fetch, and steals the login's fields. token, which may be NULL, is removed from Vault's error messages. */
void cloud_fetch_finish_with(struct auth_fetch *f, json_t *fields, const struct secret *token);

/* The login() of every cloud method: the role, and the fields that were fetched. */
int cloud_fetch_login(const struct config_auth *config, const struct auth_credentials *c, struct vault_request *ret,
                      char **ret_error);

#endif
