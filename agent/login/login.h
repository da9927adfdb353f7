/* agent/login/login.h: one attempt to log in: read, unwrap, save, log in, look the new token up (rule 8). It ends in one event. */
#ifndef AGENT_LOGIN_H
#define AGENT_LOGIN_H

#include "agent/rules/session.h"

struct auth_record;
struct login;
struct loop;
struct vault_link;

#define LOGIN_ERROR_MAX 2048 /* The aws method reports on each source of credentials. */

/* From the loop, never from inside a call. The login is gone when it runs; result is borrowed. LOGIN_OK leaves a candidate token. */
typedef void (*login_fn)(const struct login_result *result, void *arg);

/* The record is borrowed, and written to. The login is borrowed until fn runs, or login_cancel(). */
struct login *login_start(struct loop *loop, struct vault_link *link, struct auth_record *record, login_fn fn,
                          void *arg, bool *ret_has_new_credentials);
/* Only unwraps what waits for it: the one use of a wrapping token must not pass by. */
struct login *login_unwrap(struct loop *loop, struct vault_link *link, struct auth_record *record, login_fn fn,
                           void *arg);
void login_cancel(struct login *l); /* takes NULL; no event any more */

#endif
