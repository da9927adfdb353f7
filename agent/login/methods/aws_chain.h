/*
 * agent/login/methods/aws_chain.h: finds AWS credentials in the order of the AWS SDK: the environment, the shared credentials
 * file, web identity, and then the container endpoint or the instance metadata service. Nothing is cached.
 */
#ifndef AGENT_AWS_CHAIN_H
#define AGENT_AWS_CHAIN_H

#include "agent/login/methods/auth_method.h"

struct aws_keys;

/*
 * Starts a cloud fetch that ends in a signed login. If configured has keys, they are copied and no source is tried.
 * region and server_id are those of aws_proof_make(). The agent's own requests to STS prefer the environment's region.
 */
struct auth_fetch *aws_chain_fetch(struct loop *loop, const struct aws_keys *configured, const char *region,
                                   const char *server_id, auth_fetched_fn fn, void *arg);

/*
 * Returns a new text that changes with the principal of the first source that is set up (LEASES.md, rule 8), or NULL if its
 * token file cannot be read. Local keys that are temporary or unreadable are named by their source. The text is empty for the
 * instance's role, which belongs to the machine. Contacts nothing, so a saved token can be adopted while AWS is unreachable.
 */
struct secret *aws_chain_principal(const struct aws_keys *configured);
/* Returns the new access key ID of the configuration, environment or profile, or NULL. */
struct secret *aws_chain_key_id(const struct aws_keys *configured);

#endif
