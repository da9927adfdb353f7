/* agent/proxy/proxy_response.h: examines Vault's response to a forwarded request, and writes responses in Vault's format. */
#ifndef AGENT_PROXY_RESPONSE_H
#define AGENT_PROXY_RESPONSE_H

#include <stdbool.h>
#include <stdint.h>

#include "common/json/json_text.h"

#define PROXY_JSON "application/json"

struct buf;
struct http_client_reply;

enum proxy_verdict {
        PROXY_PASS,     /* It may be passed on, unless it contains a token of the agent. */
        PROXY_TOKEN,    /* It has "auth" or "wrap_info". */
        PROXY_UNUSABLE, /* There is none, or it is a redirect, or not Vault's. */
};

struct proxy_response { /* The texts borrow the body. */
        enum proxy_verdict verdict;
        const char *fault;    /* static, with PROXY_UNUSABLE */
        struct secret *token; /* what the request created, whatever the verdict; NULL: none */
        char *lease_id;       /* likewise */
        uint64_t lease_usec;
        bool is_renewable;
        struct json_text data, warnings;
};

void proxy_response_read(const struct http_client_reply *http, struct proxy_response *ret); /* Pure. */
void proxy_response_done(struct proxy_response *r);

/* Appends the start of a response in Vault's format, up to and including "data":. warnings is a JSON list, or NULL. */
void proxy_response_begin(struct buf *b, const char *lease_id, bool is_renewable, uint64_t lease_usec, const char *warnings);
#define PROXY_RESPONSE_END ",\"wrap_info\":null,\"auth\":null}"

struct proxy_lease_view {
        const char *id;
        uint64_t issued_wall_usec, left_usec;
        bool is_renewable;
};

enum proxy_lease_call { PROXY_LEASE_RENEW, PROXY_LEASE_LOOKUP, PROXY_LEASE_REVOKE };

char *proxy_response_of_lease(enum proxy_lease_call call, const struct proxy_lease_view *lease); /* new; not for a revocation */
char *proxy_response_of_mount(const char *path, size_t path_len, const char *type, unsigned kv_version); /* new */

#endif
