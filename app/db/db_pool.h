/*
 * app/db/db_pool.h: the pool of database sessions. The loop offers new credentials or a new endpoint. A connector thread
 * tests the offer and opens a session for each worker. Each worker takes that session before its next statement
 * and closes its old one. The status then has old_closed, and the old credentials may be revoked.
 */
#ifndef APP_DB_POOL_H
#define APP_DB_POOL_H

#include <stdbool.h>
#include <stdint.h>

struct db_checkout;
struct db_conn;
struct db_login;
struct db_place;
struct db_pool;
struct loop;
struct metrics;

struct db_pool_status { /* borrowed while the callback runs */
        uint64_t login_version, place_version; /* the generation in use; 0: none */
        uint64_t offered_login, offered_place; /* the newest that were offered; 0: none */
        bool login_denied;  /* the database refuses the login of offered_login: reject it */
        unsigned suspicions; /* Counts the logins that passed after a statement lacked a privilege. */
        bool newest_failed; /* what was offered last was tried and does not work; false while it is still being probed */
        bool old_closed;    /* every session of generations before is closed: acknowledge the one in use */
        const char *error;  /* for people, no secret: why the newest is not in use; "" where it is */
        const char *username; /* of the generation in use, for the page; "" */
        bool working;         /* the last dial with the generation in use was good; false without one */
        bool lacks_table;     /* That dial failed because the table, a column or the database is missing or unusable. */
        bool refuses_sql;     /* That dial failed with an unknown error after the login. */
        const char *write_error; /* the same: why notes cannot be written, though they may be read; "" as far as is known */
};

/* Told on the loop whenever something in the status changed. */
typedef void (*db_pool_fn)(const struct db_pool_status *status, void *arg);

/* Borrows loop and metrics. lockout_limit is --db-lockout-limit. */
struct db_pool *db_pool_new(struct loop *loop, struct metrics *metrics, unsigned lockout_limit, db_pool_fn on_change, void *arg);
struct db_pool *db_pool_free(struct db_pool *p); /* checkouts are freed before */
/* A new version of either; steals the members. again: probe and swap even where the version is the one in use (SIGHUP). */
void db_pool_offer_login(struct db_pool *p, struct db_login *login, bool again);
void db_pool_offer_place(struct db_pool *p, struct db_place *place, bool again);
void db_pool_status(struct db_pool *p, struct db_pool_status *ret_status); /* texts: borrowed until the next call or turn */

/* One worker's claim on a session; new. Any thread may call wake, which must not block, when the worker's session changes. */
struct db_checkout *db_pool_checkout(struct db_pool *p, void (*wake)(void *arg), void *arg);
struct db_checkout *db_checkout_free(struct db_checkout *c); /* after its worker has exited */
void db_checkout_abort(struct db_checkout *c); /* From any thread: the running statement fails with DB_DEAD, and is the last. */

/* Returns the session for the next statement, borrowed until the next call. After NULL, wait for wake. */
struct db_conn *db_checkout_session(struct db_checkout *c);

/* The worker calls these while it has a session. */
void db_checkout_worked(struct db_checkout *c);          /* A statement succeeded. */
void db_checkout_lost(struct db_checkout *c, int fault); /* Closes the session after DB_DEAD or a privilege error. */
void db_checkout_wrote(struct db_checkout *c, int fault, const char *error); /* 0, or why the host refuses writes */
bool db_checkout_probed(struct db_checkout *c, bool is_read_only); /* true: the host was demoted, and the session is closed */
bool db_checkout_may_be_demoted(struct db_checkout *c);   /* The host was writable, and another could have taken over. */
char *db_checkout_host_name(const struct db_checkout *c); /* new */
bool db_checkout_leave(struct db_checkout *c); /* Moves all workers to the next host. Returns false if there is none. */

#endif
