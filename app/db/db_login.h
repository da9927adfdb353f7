/* app/db/db_login.h: the user and password for the database: one version of --db-secret. */
#ifndef APP_DB_LOGIN_H
#define APP_DB_LOGIN_H

#include <stdbool.h>
#include <stdint.h>

struct secret;

struct db_login {
        uint64_t version;
        struct secret *username, *password;
        bool is_static; /* It has no lease, so its account outlives it and may lock. */
        unsigned refs;  /* of db_login_new(); under the pool's lock */
};

struct db_login *db_login_new(struct db_login *from); /* new, one user; steals the members */
struct db_login *db_login_ref(struct db_login *l);    /* one user more */
void db_login_unref(struct db_login *l);              /* one user less; the last one wipes it. Takes NULL */

#endif
