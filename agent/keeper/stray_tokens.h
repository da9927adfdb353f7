/* agent/keeper/stray_tokens.h: tokens that an answer gave, although tokens are given to nobody: each is revoked (rule 16). */
#ifndef AGENT_STRAY_TOKENS_H
#define AGENT_STRAY_TOKENS_H

#include <stdbool.h>

struct loop;
struct secret;
struct stray_token;
struct vault_link;

struct stray_tokens {
        struct loop *loop;
        struct vault_link *link;
        struct stray_token *first;
        void (*on_answer)(void *arg); /* NULL: nobody waits */
        void *arg;
};

/* value: copied. Tried again, 1 s doubling to 1 min, until Vault has done it or does not know the token any more. */
void stray_tokens_revoke(struct stray_tokens *all, const struct secret *value);
/* The agent ends: each that waits for its next try has it now. on_answer is called after each answer from here on. */
void stray_tokens_finish(struct stray_tokens *all, void (*on_answer)(void *arg), void *arg);
bool stray_tokens_in_flight(const struct stray_tokens *all);
void stray_tokens_done(struct stray_tokens *all); /* what is left lives to its own end */

#endif
