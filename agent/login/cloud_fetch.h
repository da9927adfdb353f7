/*
 * agent/login/cloud_fetch.h: a sequence of HTTP requests that ends in a token for one login.
 *
 * Each step ends in exactly one of cloud_fetch_send(), cloud_fetch_fail() and cloud_fetch_finish().
 */
#ifndef AGENT_CLOUD_FETCH_H
#define AGENT_CLOUD_FETCH_H

#include "agent/login/auth_method.h"
#include "agent/login/cloud.h"
#include "common/json/json.h"

/* values is the fetch's own object, which steps may add to. response is the previous request's body, or NULL. All are borrowed. */
typedef void (*cloud_step_fn)(struct auth_fetch *f, json_t *values, const struct secret *response);

struct cloud_request {
        const char *service; /* A static name for messages. */
        const char *setting; /* The variable or field that base_url comes from. */
        const char *base_url, *path;
        const char *metadata_header; /* Set for a metadata service. Other services require https, and may have a proxy. */
        const struct secret *form, *json; /* With either, the request is a POST. */
        const struct secret *credential;  /* What the form contains, or else the bearer token. Errors never quote it. */
        bool is_optional;                 /* A failure is logged, and the next step gets no response. */
};

/* Steals values. Its field "instance" is passed to fn with the token. first is called from the loop. */
struct auth_fetch *cloud_fetch_start(struct loop *loop, json_t *values, cloud_step_fn first, auth_fetched_fn fn,
                                     void *arg);
void cloud_fetch_cancel(struct auth_fetch *f);

void cloud_fetch_send(struct auth_fetch *f, const struct cloud_request *request, cloud_step_fn next);
void cloud_fetch_fail(struct auth_fetch *f, const char *fmt, ...) __attribute__((format(printf, 2, 3)));
/* Returns the new token in a JSON field of the response, or in the whole response if field is NULL. Otherwise fails the fetch. */
struct secret *cloud_fetch_token(struct auth_fetch *f, const struct secret *response, const char *field);
/* Ends the fetch with the result of cloud_fetch_token(). */
void cloud_fetch_finish(struct auth_fetch *f, const struct secret *response, const char *field);

#endif
