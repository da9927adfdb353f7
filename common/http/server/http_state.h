/* common/http/server/http_state.h: the state of one connection: it is changed here alone, with all that hangs on it: lists, deadline, counts. */
#ifndef COMMON_HTTP_STATE_H
#define COMMON_HTTP_STATE_H

#include "common/http/server/http_private.h"

#define KEPT_USEC (2 * USEC_PER_SEC) /* a kept place is given up soon */

void state_set(struct http_conn *c, enum conn_state state); /* a doomed one stays so */
void state_set_deadline(struct http_conn *c, uint64_t boottime_usec);
void state_doom(struct http_conn *c, const char *why); /* dies at the end of this turn of the loop */
void state_leave(struct http_conn *c);                 /* doomed, it is in no list any more */
void state_heard(struct http_conn *c);                 /* something came from the peer: it is the last one to be evicted */
void state_set_turn(struct http_conn *c, enum conn_turn turn);
void state_count_held(struct http_conn *c);    /* after a step that may change what is kept in memory for it */
void state_go_on_later(struct http_conn *c);   /* with its input, in the next turn */
void state_run_later(struct http_server *s);   /* on_later(), once this turn's callbacks are done */
bool state_may_say(uint64_t *said_usec);       /* one line in ten seconds: saying it for each connection makes nothing better */

#endif
