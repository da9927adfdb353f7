/*
 * agent/login/aws_chain.h: finds AWS credentials in the order of the AWS SDK: the environment, the shared credentials
 * file, web identity, and then the container endpoint or the instance metadata service. Nothing is cached.
 */
#ifndef AGENT_AWS_CHAIN_H
#define AGENT_AWS_CHAIN_H

struct aws_chain;
struct aws_keys;
struct loop;
struct secret;

/*
 * Called once from the loop; the chain then frees itself. With keys, text names their source. If keys is NULL, text says what
 * was wrong with each source. Both are borrowed.
 */
typedef void (*aws_chain_fn)(const struct aws_keys *keys, const char *text, void *arg);

/*
 * If configured has keys, they are copied and no source is tried. region is for STS if the environment names none.
 * The chain is borrowed until fn is called or it is cancelled.
 */
struct aws_chain *aws_chain_start(struct loop *loop, const struct aws_keys *configured, const char *region,
                                  aws_chain_fn fn, void *arg);
void aws_chain_cancel(struct aws_chain *chain); /* Takes NULL. */

/*
 * Returns a new text that changes with the principal of the first source that is set up: the access key ID; the role and the
 * subject of a web identity; or the container endpoint and its authorization. It is empty for the instance's role, which belongs
 * to the machine. Contacts nothing, so a saved token can be adopted while AWS is unreachable.
 */
struct secret *aws_chain_principal(const struct aws_keys *configured);

#endif
