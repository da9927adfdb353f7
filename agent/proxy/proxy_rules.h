/* agent/proxy/proxy_rules.h: decides what a proxy block grants, which mounts can be reached, and when a lease is replaced. Pure. */
#ifndef AGENT_PROXY_RULES_H
#define AGENT_PROXY_RULES_H

#include <stdbool.h>
#include <stdint.h>

#include "agent/proxy/proxy_request.h"
#include "common/clock.h"

struct config;
struct config_proxy;
struct config_proxy_path;
struct policy_view;

/* Return: borrowed: the block's first rule that grants the operation on the path, and that no other restricts there; NULL if none does. */
const struct config_proxy_path *proxy_rule_for(const struct config_proxy *block, enum proxy_operation operation, const char *path);
/*
 * Decides a new request and, after a reload, whether a request in progress or a shared lease may go on.
 * Return: borrowed: the first block that allows the caller and grants the operation on the path; NULL if none does.
 */
const struct config_proxy *proxy_block_for(const struct config *c, struct policy_view *caller, enum proxy_operation operation,
                                           const char *path);
const struct config_proxy *proxy_block_with_rule_in(const struct config *c, struct policy_view *caller, const char *prefix);
const struct config_proxy *proxy_block_of_caller(const struct config *c, struct policy_view *caller); /* whatever its rules are */
/* path is where the lease was issued. A caller may revoke its lease even if that path is no longer granted. */
const struct config_proxy *proxy_block_for_lease(const struct config *c, struct policy_view *caller, const char *path,
                                                 bool is_revocation);
bool proxy_is_placeholder_login(const struct config *c, struct policy_view *caller, const struct proxy_request *r);
bool proxy_has_rule_in(const struct config_proxy *block, const char *prefix); /* Can a rule match below prefix, which ends in a slash? */

/* Whether a mount that Vault has described is a secrets engine. The accessor may be NULL, which makes it none. */
bool proxy_mount_is_engine(const char *type, const char *accessor);
/*
 * Every mount that is not a secrets engine has sys, auth, identity, cubbyhole or agent-registry as a segment. For such a path,
 * Vault is asked each time, because a mount that was looked up earlier may have given way to a namespace of the same name.
 */
bool proxy_path_needs_lookup(const char *path);
bool proxy_path_is_closed(const char *path); /* Its first segment is one of the first four, which every server reserves. */
/* Whether the path ends like one at which a PKI or SSH engine gives certificates, CRLs or its public key to anybody. */
bool proxy_path_may_be_public(const char *path);

struct proxy_lease_facts {
        uint64_t first_usec; /* the TTL that it was issued with */
        uint64_t left_usec;  /* until the lease itself expires */
        uint64_t token_left_usec;
        bool is_extendable; /* Renewals succeed, and max_ttl has not been reached. */
        bool has_current_token;
};

/* Is a shared lease good enough for another reader? If not, a new one is issued. */
bool proxy_lease_is_fresh(const struct proxy_lease_facts *lease);

#define PROXY_LOOKUP_APART_USEC (10 * USEC_PER_SEC) /* Also the age of a lease at its first: a standby may not know a younger one. */

struct proxy_lookups { /* The lookups that reads have started for one shared lease. */
        uint64_t next_usec; /* CLOCK_BOOTTIME: a read from then on starts another. */
        unsigned in_a_row;
};

/* Return: must a read at this time look the lease up? That lookup is then counted. */
bool proxy_lookup_begins(struct proxy_lookups *lookups, uint64_t now_usec);

/*
 * A rate limit that allows a burst of one second's requests. *due_usec is its state, 0 at first.
 * Return: 0 if the request is admitted, and otherwise how long it would have to wait.
 */
uint64_t proxy_rate_wait_usec(uint64_t *due_usec, double rate, uint64_t now_usec);

#endif
