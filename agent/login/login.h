/* agent/login/login.h: one attempt to log in: read, unwrap, save, log in, look the new token up (rule 8). It ends in one event. */
#ifndef AGENT_LOGIN_H
#define AGENT_LOGIN_H

#include <stdbool.h>
#include <stdint.h>

struct auth_record;
struct login;
struct loop;
struct vault_link;

#define LOGIN_ERROR_MAX 2048 /* The aws method reports on each source of credentials. */

enum login_end {
        LOGIN_OK,             /* the record's candidate is the new token */
        LOGIN_REFUSED,        /* these credentials are of no use */
        LOGIN_NO_ANSWER,
        LOGIN_NO_CREDENTIALS, /* A file is missing or unreadable, or the credentials could not be fetched. */
        LOGIN_NOT_WANTED,     /* of login_unwrap(): the credential is kept, or of no use, and that was said */
};

struct login_result {
        enum login_end end;
        char *error;               /* for people; NULL: none */
        uint64_t retry_after_usec; /* 0: Vault said nothing about that */
        bool turned_away;          /* LOGIN_NO_ANSWER: Vault has not seen it */
        bool is_misconfigured;     /* LOGIN_REFUSED: the token is unusable, and a quick retry would only waste another. */
};

/* From the loop, never from inside a call. The login is gone when it runs; result is borrowed. */
typedef void (*login_fn)(const struct login_result *result, void *arg);

/* The record is borrowed, and written to. The login is borrowed until fn runs, or login_cancel(). */
struct login *login_start(struct loop *loop, struct vault_link *link, struct auth_record *record, login_fn fn,
                          void *arg);
/* Only unwraps what waits for it: the one use of a wrapping token must not pass by. */
struct login *login_unwrap(struct loop *loop, struct vault_link *link, struct auth_record *record, login_fn fn,
                           void *arg);
void login_cancel(struct login *l); /* takes NULL; no event any more */

#endif
