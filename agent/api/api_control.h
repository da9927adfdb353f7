/* agent/api/api_control.h: what the socket API asks of the agent as a whole. agent_control.c implements it. */
#ifndef AGENT_API_CONTROL_H
#define AGENT_API_CONTROL_H

#include <stdbool.h>
#include <stdint.h>

#include "common/json/json.h"

struct health;
struct store_secret;

struct api_relogin { /* An operator's request for a new login. The requester owns it. */
        /* Called once, possibly before relogin() returns. HTTP status 200, 409, 429, 502 or 503; with 200, error is NULL or a warning. */
        void (*done)(struct api_relogin *request, int status, const char *error, uint64_t retry_after_usec);
        bool is_forced; /* Log in even during the wait that prevents a lockout. */
};

/* The fields of the status that take a pass over all secrets or outputs, so that a caller may want to omit them. */
enum api_status_part {
        API_STATUS_HEALTH = 1 << 0,
        API_STATUS_WARNINGS = 1 << 1,
        API_STATUS_LEAVING = 1 << 2,
        API_STATUS_UNFINISHED = 1 << 3,
        API_STATUS_FILE_WARNINGS = 1 << 4, /* The warnings that need a system call for each output file. */
        API_STATUS_OLD_LEASES = 1 << 5,    /* The entries of `unfinished` about old leases. */
};

struct api_control { /* The last argument of each function is output_context.agent. */
        /* Rotates one secret, or all if name is NULL. Return: HTTP status 202, 404, 429 or 503. */
        int (*rotate)(const char *name, json_t **ret_body, uint64_t *ret_retry_after_usec, void *agent);
        int (*reload)(json_t **ret_body, void *agent); /* Return: HTTP status 200, 400 or 503. */
        void (*relogin)(struct api_relogin *request, void *agent);
        void (*cancel_relogin)(struct api_relogin *request, void *agent); /* The login continues, but done() is not called. */
        json_t *(*status)(unsigned omitted, void *agent); /* new: an object, never empty, without the list of secrets */
        json_t *(*describe)(const struct store_secret *s, void *agent); /* new: the secret's entry in that list */
        /* Return: HTTP status 200 or 503. *ret_status is static, such as "ok". h receives the reasons, and may be NULL. */
        int (*health)(struct health *h, const char **ret_status, void *agent);
};

#endif
