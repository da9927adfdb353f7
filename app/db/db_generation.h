/* app/db/db_generation.h: one generation of sessions: all have the same login, the same place and the same host of it. */
#ifndef APP_DB_GENERATION_H
#define APP_DB_GENERATION_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "app/db/db_conn.h"
#include "common/backoff.h"
#include "common/clock.h"
#include "common/parse.h"

#define DB_DENIED_RETRY_USEC (2 * USEC_PER_SEC)
#define DB_RETRY             ((struct backoff){.base_usec = 100 * USEC_PER_MSEC, .cap_usec = 2 * USEC_PER_SEC})

struct db_login;
struct db_place;

struct db_generation { /* under the pool's lock; but host: the connector's until the generation is in use, fixed then */
        unsigned refs;
        struct db_login *login;
        struct db_place *place;
        size_t host;
        bool is_left;         /* its host cannot do the work: the others are to be tried */
        bool is_fallback;     /* its host is read-only, and no other host of the list was writable */
        bool is_denied;       /* with is_fallback: another host, perhaps the primary, denied these credentials */
        unsigned sessions;    /* open, or being dialled */
        bool was_used;        /* it is or was in use: its sessions count in the pool's */
        int fault;            /* of the last dial, or of a session that did nothing good; 0: it was good */
        bool is_told;         /* the fault stands in the log */
        char error[DB_ERROR_LEN];
        struct backoff backoff;
        uint64_t retry_usec;  /* monotonic: no dial before */
};

struct db_generation *db_generation_new(struct db_login *login, struct db_place *place); /* new, one user; at the first host */
struct db_generation *db_generation_ref(struct db_generation *g);
void db_generation_unref(struct db_generation *g); /* takes NULL */
bool db_generation_same_host(const struct db_generation *a, const struct db_generation *b);

#endif
