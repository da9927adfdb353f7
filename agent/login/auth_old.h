/* agent/login/auth_old.h: revokes tokens: replaced ones when none of their leases is held (rules 6, 16), all of them at the end. */
#ifndef AGENT_AUTH_OLD_H
#define AGENT_AUTH_OLD_H

#include <stdbool.h>
#include <stdint.h>

struct auth_old;
struct auth_record;
struct vault_link;

/* on_revoked: one was tried to be revoked; from the loop */
struct auth_old *auth_old_new(struct vault_link *link, struct auth_record *record, void (*on_revoked)(void *arg),
                              void *arg);
struct auth_old *auth_old_free(struct auth_old *o); /* takes NULL */

void auth_old_tend(struct auth_old *o);                /* one after the other; those that ended are forgotten */
uint64_t auth_old_retry_usec(const struct auth_old *o); /* when to tend again after a failure; CLOCK_BOOTTIME */
/* Is one being revoked that a login made to no use? The next login waits, or it would make another. */
bool auth_old_holds_login(const struct auth_old *o);
/* Every living token, the current one too; does nothing else any more. done may be called at once */
void auth_old_revoke_all(struct auth_old *o, void (*done)(void *arg), void *arg);
unsigned auth_old_unrevoked(const struct auth_old *o); /* Live tokens that can be revoked. */

#endif
