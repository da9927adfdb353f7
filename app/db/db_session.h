/*
 * app/db/db_session.h: a session and the generation that it counts for. They are counted because a login may be revoked only
 * when its last session is closed.
 */
#ifndef APP_DB_SESSION_H
#define APP_DB_SESSION_H

#include <stdint.h>

#include "app/db/db_conn.h"

struct db_generation;
struct db_shared;

struct db_session { /* all zero: none */
        struct db_conn *conn;
        struct db_generation *generation;
};

/* Not under the lock: these speak with the server. Opening returns 0 or an enum db_fault. */
int db_session_open(struct db_shared *s, struct db_generation *g, char error[DB_ERROR_LEN], struct db_session *ret_session);
/*
 * Connects to the first writable host, or else to the first read-only one. The search starts at g->host, and sets g->host,
 * g->is_fallback and g->is_denied. A newer offer ends it. Once a read-only host has answered, hosts that hung last time are tried
 * only if @is_exhaustive, so that a waiting read does not wait for their timeouts.
 */
int db_session_open_any(struct db_shared *s, uint64_t offers, bool is_exhaustive, struct db_generation *g,
                        char error[DB_ERROR_LEN], struct db_session *ret_session);
void db_session_close(struct db_shared *s, struct db_session *session); /* one that is none is fine; it is none afterwards */

/* Under the lock: it counts for another generation from now on. */
void db_session_move(struct db_shared *s, struct db_session *session, struct db_generation *to);

#endif
