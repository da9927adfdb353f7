/* agent/config/config_limits.h: the limits block, which bounds what callers can make the agent hold. */
#ifndef AGENT_CONFIG_LIMITS_H
#define AGENT_CONFIG_LIMITS_H

#include <stdbool.h>

#define LIMITS_OPERATOR_CONNS 16 /* Extra connections for root, the agent's user and operators. */
#define LIMITS_CLOSING_CONNS  32 /* Extra sockets for connections that are being refused or closed. */

struct config_reader;
struct hcl_node;

struct config_limits {
        unsigned connections; /* For each user. It also limits the user's consumers. */
        unsigned requests;    /* Proxied requests in flight, of all users. */
        unsigned leases;      /* Proxied leases. */
        unsigned body_bytes, buffer_bytes;
        bool has_requests; /* max_requests is set, so the proxy does not limit its busiest mount by itself. */
};

extern const struct config_limits config_default_limits;

void config_read_limits(struct config_reader *r, const struct hcl_node *value, void *limits);
unsigned config_limits_reserve(const struct config_limits *l); /* Returns the connections that remain if one user has all of its own. */
/* Raises the soft RLIMIT_NOFILE as far as the limits need. If the hard limit is too low, it lowers them instead. */
void config_limits_fit(struct config_limits *l);

#endif
