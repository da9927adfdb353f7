/* agent/login/tokens.h: every Vault token that the agent knows, and its revocation (LEASES.md, rules 6 and 16). */
#ifndef AGENT_TOKENS_H
#define AGENT_TOKENS_H

#include "agent/rules/token.h"
#include "common/loop/loop.h"

#define TOKENS_KEPT_MAX 16 /* The limit for replaced tokens, and for abandoned ones. */

struct tokens;
struct vault_link;

enum token_role {
        TOKEN_CURRENT,
        TOKEN_CANDIDATE,  /* It becomes the current token after its lookup. */
        TOKEN_REPLACED,   /* It is revoked when its last claim ends. */
        TOKEN_ABANDONED,  /* It is left to expire. */
        TOKEN_UNEXPECTED, /* A response contained it. It is revoked at once. */
};

struct tokens_context {
        struct loop *loop;
        struct vault_link *link;
        bool are_from_file;  /* Such tokens belong to whoever wrote the file, so they are never revoked. */
        loop_fn on_response; /* A revocation has succeeded or failed. */
        void *arg;
};

struct tokens *tokens_new(const struct tokens_context *ctx);
struct tokens *tokens_free(struct tokens *all);

void tokens_add(struct tokens *all, struct token *t, enum token_role role); /* Steals t. */
void tokens_move(struct tokens *all, enum token_role from, enum token_role to); /* The oldest token of that role, which must exist. */
void tokens_forget(struct tokens *all, enum token_role role);                   /* The oldest token of that role, if any. */

struct token *tokens_get(const struct tokens *all, enum token_role role); /* Borrowed: the oldest of that role, or NULL. */
struct token *tokens_find(const struct tokens *all, uint64_t generation); /* Borrowed: a current or replaced token, or NULL. */
/* Borrowed: the replaced token that follows t, the oldest if t is NULL, or NULL. */
struct token *tokens_next_replaced(const struct tokens *all, const struct token *t);
unsigned tokens_count(const struct tokens *all, enum token_role role);
/* Visits the tokens to save, oldest first. Returns whether the last one is to be the current token after a restart. */
bool tokens_each_saved(const struct tokens *all, void (*fn)(const struct token *t, void *arg), void *arg);
bool tokens_occur_in(const struct tokens *all, const void *bytes, size_t len); /* See auth_contains_credential(). */
void tokens_spare_others(struct tokens *all, const struct token *own); /* No other known token is ever revoked. own may be NULL. */
bool tokens_can_revoke(const struct tokens *all, const struct token *t);

/* Forgets expired tokens, and revokes the next replaced one without claims. Returns the time of a pending retry, or USEC_NEVER. */
uint64_t tokens_tend(struct tokens *all);
/* An unusable token from a login is being revoked. The next login waits, because it would create another. */
bool tokens_block_login(const struct tokens *all);

/* For the shutdown; see the functions with the same names in auth.h. */
void tokens_drain(struct tokens *all);
void tokens_check_all(struct tokens *all);
void tokens_revoke_all(struct tokens *all);
bool tokens_is_busy(const struct tokens *all);
unsigned tokens_unrevoked(const struct tokens *all);

#endif
