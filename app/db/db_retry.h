/* app/db/db_retry.h: when a failed login is tried again (PROTOCOL.md, pool rules 6 and 7). Pure. */
#ifndef APP_DB_RETRY_H
#define APP_DB_RETRY_H

#include <stdint.h>

struct db_failures {
        int fault;                /* the last one */
        unsigned count;           /* in a row, at least 1 */
        unsigned wrong_passwords; /* of an account that may lock, since its last successful login */
        unsigned lockout_limit;   /* The server locks the account after this many; 0 if unknown. */
};

/* Returns the pause, or USEC_NEVER if only a new version may be tried. random is uniform in [0,1). */
uint64_t db_retry_usec(struct db_failures f, double random);

#endif
