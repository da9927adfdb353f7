/* common/http/server/http_opening.h: from an accepted connection to one whose bytes can be read: the handshake, and how many there are at once. */
#ifndef COMMON_HTTP_OPENING_H
#define COMMON_HTTP_OPENING_H

struct http_conn;
struct http_server;

int opening_go_on(struct http_conn *c); /* 0: open; -EAGAIN: it waits for its peer, or for its turn; -errno */
struct http_conn *opening_next(struct http_server *s); /* whose turn has come: go on with it. NULL: nobody's */

#endif
