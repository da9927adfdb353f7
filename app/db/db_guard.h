/* app/db/db_guard.h: keeps logins from locking a static account. Every login passes through it. It is thread-safe. */
#ifndef APP_DB_GUARD_H
#define APP_DB_GUARD_H

#include "app/db/db_conn.h"

struct db_guard;

struct db_guard *db_guard_new(unsigned lockout_limit);
struct db_guard *db_guard_free(struct db_guard *g);

/*
 * Like db_conn_open(), but while a wrong password must pause, it repeats the last error without contacting the host. After a wrong
 * password, it resets the host's count by logging in with working (which may be NULL), if that has the same user.
 */
int db_guard_open(struct db_guard *g, const struct db_login *login, const struct db_login *working, const struct db_place *place,
                  size_t host, char error[DB_ERROR_LEN], struct db_conn **ret_conn);

/* Returns the monotonic time until which every host is paused for this version, or 0. */
uint64_t db_guard_paused_until(struct db_guard *g, const struct db_login *login, const struct db_place *place);

#endif
