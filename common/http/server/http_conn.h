/* common/http/server/http_conn.h: the life of one HTTP connection. */
#ifndef COMMON_HTTP_CONN_H
#define COMMON_HTTP_CONN_H

#include <stdbool.h>

#include "common/http/server/http_handler.h"

struct http_tls;

/* new; steals fd and peer. tls: NULL: plain */
struct http_conn *conn_new(struct http_server *s, int fd, const struct http_tls *tls, struct peer *peer, enum http_rank rank,
                           bool is_kept);
void conn_free(struct http_conn *c);   /* calls on_gone and on_close; not from its own callbacks */
void conn_start(struct http_conn *c);  /* accepted: reads from here on */
void conn_turn_away(struct http_conn *c, int status);                  /* not accepted: says so, then closes */
void conn_refuse(struct http_conn *c, int status, const char *detail); /* its request, and closes */
void conn_go_on(struct http_conn *c);      /* its turn for a handshake has come */
void conn_advance(struct http_conn *c);    /* goes on with what was received */
bool conn_ends(const struct http_conn *c); /* it closes after the answer to its request */
void conn_answered(struct http_conn *c);   /* the answer is whole, maybe unsent */
void conn_end_stream(struct http_conn *c);
void conn_drain(struct http_conn *c);      /* ends with its next answer, or soon */

#endif
