/* agent/rules/token_claim.h: claims on a token. Unlike token.h, this header gives no access to the token's value. */
#ifndef AGENT_TOKEN_CLAIM_H
#define AGENT_TOKEN_CLAIM_H

struct token;

/*
 * A lease dies with the token that created it. Each lease, and each request that may create one, therefore holds a claim, and a
 * replaced token is revoked only when it has no claims. A claim includes a reference. It can be moved, but not copied.
 */
struct token_claim {
        struct token *token; /* NULL if the claim is empty. */
};

struct token_claim token_claim(struct token *t); /* NULL gives an empty claim. */
/* Empties the claim. This cannot wake the loop, so the driver calls auth_tend() at the end of its step. */
void token_release(struct token_claim *claim);

#endif
