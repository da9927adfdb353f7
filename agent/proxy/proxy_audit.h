/* agent/proxy/proxy_audit.h: counts and logs the requests that the proxy has granted, and names their callers to Vault. */
#ifndef AGENT_PROXY_AUDIT_H
#define AGENT_PROXY_AUDIT_H

#include <sys/types.h>

#include "agent/proxy/proxy_request.h"

struct metrics;
struct policy_view;
struct proxy_audit;

enum proxy_source { PROXY_FROM_VAULT, PROXY_FROM_CACHE, PROXY_FROM_LEASE, PROXY_FROM_AGENT };

struct proxy_event { /* borrowed */
        const char *block, *rule, *path;
        enum proxy_operation operation;
        uid_t uid;
        pid_t pid;
        const char *unit; /* NULL: none */
};

struct proxy_audit *proxy_audit_new(struct metrics *metrics);
struct proxy_audit *proxy_audit_free(struct proxy_audit *a);

/* Return: the caller's unit, borrowed until the next call; NULL if it has none. It is for logs only, and may be a few seconds old. */
const char *proxy_audit_unit(struct proxy_audit *a, const struct policy_view *view);
char *proxy_audit_header(const struct proxy_event *event); /* new: the X-Correlation-Id header */
/* One line a minute for each user, rule and operation tells how many requests were left out. The debug level has every one. */
void proxy_audit_request(struct proxy_audit *a, const struct proxy_event *event, enum proxy_source source, int status);

#endif
