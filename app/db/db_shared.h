/*
 * app/db/db_shared.h: what the pool, its connector and its checkouts share, under one lock: what is offered, what is in use,
 * who has sessions. For them alone.
 */
#ifndef APP_DB_SHARED_H
#define APP_DB_SHARED_H

#include <pthread.h>
#include <stdbool.h>
#include <stdint.h>

#include "app/db/db_generation.h"
#include "app/db/db_repeat.h"

struct db_checkout;
struct db_login;
struct db_place;
struct loop;

struct db_shared {
        pthread_mutex_t lock;
        pthread_cond_t cond; /* the connector's */
        unsigned refs;       /* the pool's, and the connector's, which may be the last: a look-up of a name cannot be ended */
        bool stop;
        struct loop *loop;   /* where on_change is called; NULL once the pool is freed */
        void (*on_change)(void *arg);
        void *arg;

        struct db_login *login; /* offered last */
        struct db_place *place;
        uint64_t offers;        /* counts them: a probe of an older one says nothing about the newest */
        bool again;             /* probe even what is in use */
        struct backoff probe_backoff;
        uint64_t probe_usec;    /* monotonic: when to probe next */
        int probe_fault;        /* of what was offered last; 0: none, or not tried yet */
        char probe_error[DB_ERROR_LEN];
        bool login_denied;
        int write_fault; /* why the last write was refused, where that is the host's fault; 0: it was written */
        char write_error[DB_ERROR_LEN];

        struct db_generation *generation; /* in use */
        unsigned sessions;                /* of all generations that are or were in use */
        struct db_checkout *checkouts;
        uint64_t search_usec;   /* monotonic: when to search all hosts again, while the generation is a fallback */
        struct db_repeat skips; /* hosts that failed while another one worked */
        struct db_repeat moves; /* from host to host with the same login and place */
};

struct db_shared *db_shared_new(struct loop *loop, void (*on_change)(void *arg), void *arg); /* new, one user */
void db_shared_ref(struct db_shared *s);
void db_shared_unref(struct db_shared *s);                      /* not under the lock */
bool db_shared_outdated(struct db_shared *s, uint64_t offers);  /* not under the lock: there is a newer offer, or it stops */
void db_shared_changed(struct db_shared *s);                    /* under the lock: the loop looks at the status */
bool db_shared_wants_probe(const struct db_shared *s);          /* under the lock: what is offered is not in use */

#endif
