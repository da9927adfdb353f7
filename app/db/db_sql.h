/* app/db/db_sql.h: the statements. Every one is prepared; none holds a user's text. Pure. */
#ifndef APP_DB_SQL_H
#define APP_DB_SQL_H

#include <stdbool.h>
#include <stddef.h>

/*
 * Overrides the server's defaults in each session, so that text is kept exactly or refused, and a statement that waits for a lock
 * fails (1205) before the server is taken for one that hangs.
 */
#define DB_SQL_SETUP                                                                                                  \
        "SET NAMES utf8mb4, SESSION sql_mode = 'STRICT_ALL_TABLES', SESSION autocommit = 1, "                         \
        "SESSION lock_wait_timeout = 2, SESSION innodb_lock_wait_timeout = 2"
/* With the server's completion_type, a plain COMMIT could begin another transaction or close the session. */
#define DB_SQL_COMMIT "COMMIT AND NO CHAIN NO RELEASE"
/* Keyset paging on the primary key: as fast on page 5,000 as on the first. */
#define DB_SQL_LIST  "SELECT id, created_at, text FROM notes WHERE id < ? ORDER BY id DESC LIMIT ?"
#define DB_SQL_GET   "SELECT id, created_at, text FROM notes WHERE id = ?"
/*
 * One row as if it were a note: its id is 1 where the server is read-only (0/1, or a word since MariaDB 12), its text the longest
 * packet that it takes. There is no note 0; asking for it opens the table.
 */
#define DB_SQL_PROBE                                                                                                  \
        "SELECT @@GLOBAL.read_only NOT IN ('0', 'OFF'), NOW(6), "                                                     \
        "COALESCE((SELECT text FROM notes WHERE id = 0), @@max_allowed_packet)"

char *db_sql_insert(size_t rows, bool returning); /* new: text, idempotency_key a row; gives id, created_at, idempotency_key */
char *db_sql_find(size_t keys);                   /* new: gives id, created_at, text, idempotency_key */
bool db_sql_has_returning(const char *server_info); /* INSERT ... RETURNING: MariaDB 10.5, no MySQL */

#endif
