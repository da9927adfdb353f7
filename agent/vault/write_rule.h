/*
 * agent/vault/write_rule.h: decides whether a request may write to a path. Fetching, -check, -check=live, the advice after a 403
 * and the printed policy all ask this one function.
 */
#ifndef AGENT_WRITE_RULE_H
#define AGENT_WRITE_RULE_H

#include <stdbool.h>
#include <stddef.h>

struct secret;

enum write_author {
        WRITE_BY_SECRET_BLOCK,
        WRITE_BY_CERTIFICATE_BLOCK,
        WRITE_BY_PKI_CERT,
        WRITE_BY_TEMPLATE, /* The function `secret` with arguments, which is the only way to ask for a change in Vault. */
        WRITE_AUTHORS
};

struct write_request { /* All fields are borrowed. */
        enum write_author author;
        const char *path;                /* If the mount is unknown, it must not begin with the block's namespace. */
        const struct secret *parameters; /* As in struct spec. NULL if they are unknown. */
        const char *mount_type;          /* NULL if the mount is unknown; then only the path's spelling counts. */
        size_t mount_len;                /* The length of the mount at the start of path, with its slash. */
        bool is_kv1;                     /* The mount is KV version 1, which keeps no earlier value. */
        bool follows_read;               /* As in struct spec. */
};

/* A write with an objection is never granted by the printed policy or by advice, even if it is not refused. */
struct write_verdict {
        bool is_refused;       /* The request must not be sent. */
        const char *objection; /* Static: the harm and the remedy. NULL for an ordinary request. */
};

struct write_verdict write_rule_decide(const struct write_request *request);

#endif
