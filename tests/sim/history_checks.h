/*
 * tests/sim/history_checks.h: checks the three rules of docs/LEASES.md, and cleanup, while a history is played.
 * The facts come from the simulated Vault, the model applications and the operator's actions. The agent is asked only for its
 * health and status, which are compared with those facts.
 */
#ifndef TESTS_SIM_HISTORY_CHECKS_H
#define TESTS_SIM_HISTORY_CHECKS_H

#include <stdbool.h>

struct app;

enum rule { EVIDENCE, RECOVERY, TRUTH, CLEANUP, RULES };

/* What a failure outside the agent excuses. */
enum excuse {
        MAY_EXPIRE = 1 << 0,  /* A lease in use may expire, or be replaced early. */
        MAY_WAIT = 1 << 1,    /* An application may lack a working user, and a revocation may be late. */
        MAY_DEGRADE = 1 << 2, /* Health need not be ok. */
};

void checks_reset(bool is_compat, bool may_revoke);
void checks_tick(void);
enum rule checks_violated_rule(void); /* Valid if has_fault(). */

void checks_follow_vault(void);           /* Takes note of what Vault has issued since the last call. */
double checks_replaced_s(unsigned lease); /* When Vault issued the role's next lease; FOREVER_S if it has not. */
bool checks_login_is_needed(void);

/* The events of the history call these. */
void checks_excuse(unsigned excuses, double seconds); /* from now on */
void checks_on_start(void);
void checks_on_rotate(unsigned role);
void checks_on_deleted_destination(unsigned role); /* at a start in compatibility mode */
void checks_on_relogin(bool has_succeeded);
void checks_on_new_identity(void);
void checks_on_block_removed(unsigned role);
void checks_on_closed(struct app *a);
void checks_on_renewal_refused(void);

#endif
