/*
 * common/http/budget.h: one limit on the memory that request bodies, responses and a cache take together.
 *
 * Half of it is a pool for all three, of which one user can have 7/8. The other half is the overflow, which holds one response
 * that has found no room in the pool. So some response can always finish and free its request's body, and there is no deadlock.
 * Bodies of unknown length would deadlock if each waited to grow, so only one of them grows at a time, ahead of all that wait.
 */
#ifndef COMMON_HTTP_BUDGET_H
#define COMMON_HTTP_BUDGET_H

#include <stdbool.h>
#include <stddef.h>
#include <sys/types.h>

struct budget;
struct budget_claim;
struct loop;
struct secret;

enum budget_kind {
        BUDGET_BODY,
        BUDGET_RESPONSE,
        BUDGET_CACHE, /* It never waits, and is evicted for the other kinds. */
};

struct budget *budget_new(struct loop *loop, size_t total);
struct budget *budget_free(struct budget *b); /* Every claim must have been freed. */
void budget_on_evict(struct budget *b, bool (*evict_one)(void *arg), void *arg); /* It returns false if the cache is empty. */
size_t budget_response_max(const struct budget *b);
bool budget_has_waiters(const struct budget *b);
bool budget_is_short(const struct budget *b); /* A claim waits for memory, and not only for its turn to grow. */

/* on_granted is called from the loop when a wait ends. It must not call into the budget. */
struct budget_claim *budget_claim_new(struct budget *b, enum budget_kind kind, uid_t uid, void (*on_granted)(void *arg), void *arg);
struct budget_claim *budget_claim_free(struct budget_claim *c); /* Takes and returns NULL. */
bool budget_claim_grow(struct budget_claim *c, size_t size);    /* Returns true if the claim has that size now. Otherwise it waits. */
void budget_claim_open_end(struct budget_claim *c);             /* From now on, it is the claim of a body of unknown length. */
bool budget_claim_waits(const struct budget_claim *c);          /* Takes NULL. */
/* Steals the claim, shrinks it to at most size, and frees it with the secret's last reference. */
void budget_claim_attach(struct budget_claim *c, size_t size, const struct secret *s);

size_t budget_size_of_grown(size_t len); /* Returns the memory that a secret can take if it was appended to up to that length. */

#endif
