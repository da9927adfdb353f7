/* app/db/db_search.h: finds the host of an endpoint that can do the work. It blocks, and only the pool's connector threads call it. */
#ifndef APP_DB_SEARCH_H
#define APP_DB_SEARCH_H

#include "app/db/db_guard.h"

struct db_target {
        struct db_login *login;
        struct db_place *place;
        size_t host;
        bool is_fallback; /* The host is read-only, and no other host was writable. */
        bool is_denied;   /* With is_fallback: another host, perhaps the primary, denied the credentials. */
};

struct db_search {
        struct db_target target; /* The search starts at this host, and stores the host that it found. */
        bool is_exhaustive;      /* Try hosts that hung last time, even after a read-only host has responded. */
        struct db_guard *guard;
        const struct db_login *working; /* for db_guard_open() */
        bool (*is_outdated)(void *arg);
        void *arg;

        struct db_conn *conn; /* new; NULL if every host failed */
        int fault;            /* The most significant fault of any host, or 0. */
        char error[DB_ERROR_LEN];
};

/* Connects to the first writable host, or else to the first read-only one. */
void db_search_run(struct db_search *s);

#endif
