/* agent/keeper/keepers_tokens.h: which tokens the leases in use depend on (LEASES.md, rule 6). */
#ifndef AGENT_KEEPERS_TOKENS_H
#define AGENT_KEEPERS_TOKENS_H

#include <stdbool.h>

struct keepers;
struct token;

/*
 * Whether the token created a lease that is current or held. One that waits for its revocation or expiry does not count.
 * For a token of a former identity, only a running command's lease counts, or a replaced lease that a consumer keeps.
 */
bool keepers_use_token(const struct keepers *all, const struct token *t);

#endif
