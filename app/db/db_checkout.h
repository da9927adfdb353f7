/* app/db/db_checkout.h: what one worker has checked out of the pool: the session for its next statement. */
#ifndef APP_DB_CHECKOUT_H
#define APP_DB_CHECKOUT_H

#include <stdbool.h>
#include <stdint.h>

#include "app/db/db_repeat.h"
#include "app/db/db_session.h"
#include "common/backoff.h"

struct db_shared;

struct db_checkout { /* under the lock; for the connector's side alone */
        struct db_checkout *next;
        struct db_shared *shared;
        struct db_session session;  /* changed by the worker alone, under the lock; used by it without */
        struct db_session incoming; /* from the connector: waits to be taken */
        bool is_over;               /* the worker is to end */
        bool has_worked;            /* a statement on the session was good */
        struct backoff backoff;     /* after sessions that never worked */
        uint64_t ready_usec;        /* monotonic: no session before */
        struct db_repeat lost, failed;
        void (*wake)(void *arg);
        void *arg;
};

/* wake: from any thread, without waiting: there is a newer session, or the one in use is to be given up. */
struct db_checkout *db_checkout_new(struct db_shared *s, void (*wake)(void *arg), void *arg);
struct db_checkout *db_checkout_free(struct db_checkout *c); /* its worker has ended */
void db_checkout_abort(struct db_checkout *c); /* from any thread: the statement that runs ends with DB_DEAD, the last one */

/* From the worker: */
struct db_conn *db_checkout_session(struct db_checkout *c); /* borrowed until the next call here; NULL: none, wait for a wake */
void db_checkout_worked(struct db_checkout *c);             /* a statement on it was good */
void db_checkout_lost(struct db_checkout *c, int fault);    /* DB_DEAD, DB_REFUSED: it is dead; closes it */
void db_checkout_wrote(struct db_checkout *c, int fault, const char *error); /* 0: written; else the host takes no writes now */
/* The host says so itself. true: it was demoted, so the session is closed and the next one goes to a writable host if there is one. */
bool db_checkout_probed(struct db_checkout *c, bool is_read_only);
bool db_checkout_may_be_demoted(struct db_checkout *c); /* its host was writable, and another one could have taken over */
char *db_checkout_host_name(const struct db_checkout *c); /* new: of the session, for messages */
bool db_checkout_leave(struct db_checkout *c); /* its host cannot do the work: all go to the next one. false: there is none */

/* From the connector, under the lock: */
bool db_checkout_wants(const struct db_checkout *c); /* it has no session of the generation in use, and none is on its way */
void db_checkout_give(struct db_checkout *c, struct db_session *session); /* swaps it for what waited to be taken, and wakes */

#endif
