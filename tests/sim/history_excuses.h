/*
 * tests/sim/history_excuses.h: what the failures of a history excuse, for whom, and for how long.
 * A failure excuses nothing until a request or a command really fails. The excuse ends with the next success, or when the time has
 * passed within which LEASES.md promises another attempt.
 */
#ifndef TESTS_SIM_HISTORY_EXCUSES_H
#define TESTS_SIM_HISTORY_EXCUSES_H

#include <stdbool.h>

#include "tests/sim/history_apps.h"

#define ALL_ROLES ROLES

enum excuse {
        MAY_EXPIRE = 1 << 0,  /* A lease in use may expire, or be replaced in its last tenth. */
        MAY_WAIT = 1 << 1,    /* An application may lack a working user, and a revocation may be late. */
        MAY_DEGRADE = 1 << 2, /* Health need not be ok. */
};

/* Simulated time, and the part of it in which any application or health had an excuse. */
struct excused_time {
        double total_s, waiting_s, degraded_s;
};

void excuses_tick(struct excused_time *sum); /* Adds the time since the last call to `sum`. */

void excuse(unsigned excuses, unsigned role, double seconds); /* from now on */
double excused_until_s(enum excuse what, unsigned role);      /* With ALL_ROLES, the latest time of any role. */
bool is_excused(enum excuse what, unsigned role);
bool excuses_app(const struct app *a);   /* Its command has failed, and the next run is not overdue. */
const char *excuses_overdue(void);       /* What has failed and was not tried again in time; NULL if nothing. */

void excuses_on_response(const struct world_response *r);
void excuses_on_command(const struct app *a, bool has_failed, bool is_slow); /* is_slow: it is repeated rarely. */
void excuses_on_new_file(const struct app *a);
void excuses_on_health_ok(void);
void excuses_on_config(void); /* The agent starts or reloads. */
void excuses_on_new_identity(void);
void excuses_on_secret_removed(unsigned role);
void excuses_on_revoked(unsigned role); /* Somebody else has revoked the role's lease or its token. */
void excuses_on_grace_period(unsigned role);
void excuses_on_denied(unsigned role);
void excuses_on_acknowledged(unsigned role);

#endif
