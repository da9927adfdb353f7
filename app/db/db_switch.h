/* app/db/db_switch.h: makes a generation that works the one in use, with a session for each worker that was dialled ahead. */
#ifndef APP_DB_SWITCH_H
#define APP_DB_SWITCH_H

#include <stddef.h>

#include "app/db/db_session.h"

#define DB_SPARES_MAX 4

struct db_generation;
struct db_shared;

struct db_spares { /* sessions that no worker has */
        struct db_session sessions[DB_SPARES_MAX];
        size_t len;
};

/* Not under the lock: dials until there is one for each worker, so that none is without a session when all move. */
void db_switch_prepare(struct db_shared *s, struct db_generation *to, struct db_spares *spares);
/* Under the lock: `to` is in use; each worker has a session of it to take. What was replaced is in `spares`. */
void db_switch_to(struct db_shared *s, struct db_generation *to, struct db_spares *spares);
/* Under the lock: logs and publishes it if the last writable host is gone or one is back. from: NULL at first. */
void db_switch_report_fallback(struct db_shared *s, const struct db_generation *from, const struct db_generation *to);
void db_switch_clear(struct db_shared *s, struct db_spares *spares); /* not under the lock: closes them */

#endif
