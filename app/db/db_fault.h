/* app/db/db_fault.h: what an error of the database means for the session, the login and the statement. Pure. */
#ifndef APP_DB_FAULT_H
#define APP_DB_FAULT_H

#include <stdbool.h>

#define DB_ERROR_LEN 256 /* room for a fault in words, for people */

/* Positive conditions that every db_conn call may return; 0 is good. */
enum db_fault {
        DB_DEAD = 1,    /* the session is gone: whether a write was committed is unknown */
        DB_UNREACHABLE, /* no session could be made: no server, no TLS, not this protocol */
        DB_DENIED,      /* the server refuses the login */
        DB_BUSY,        /* the server has no room or no time now; nothing was written */
        DB_READ_ONLY,   /* the server takes no writes (a demoted primary); nothing was written, another host may take it */
        DB_REFUSED,     /* a privilege, the table or the database is missing; nothing was written */
        DB_DUPLICATE,   /* a row's key is there already; nothing was written */
        DB_ROW,         /* the statement's data was refused, or the error is unknown; nothing was written */
        DB_SETUP,       /* the server is there, but its TLS or authentication settings do not fit ours */

        /* Only a login returns these. */
        DB_WRONG_PASSWORD, /* a denial that counts towards locking the account */
        DB_NO_ACCESS,      /* a denial of the database or its table: the user has no grant, or the endpoint has the wrong name */
        DB_FULL,           /* the server or the user has too many connections */
};

enum db_fault db_fault_of(unsigned code, bool dialling);
bool db_fault_is_denial(int fault);
bool db_fault_is_hosts(unsigned code); /* this host cannot serve, whatever the statement: another one may */
bool db_fault_is_grants(unsigned code); /* The user lacks a privilege. */
const char *db_fault_text(enum db_fault fault); /* borrowed for ever */

/* For a result of db_conn_open(): the server works and knows the user, but refuses the database or a statement. */
static inline bool db_fault_is_refusal(int fault)
{
        return fault == DB_REFUSED || fault == DB_ROW;
}

#endif
