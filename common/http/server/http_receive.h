/* common/http/server/http_receive.h: from the bytes of a connection to a request. */
#ifndef COMMON_HTTP_RECEIVE_H
#define COMMON_HTTP_RECEIVE_H

#include <stdbool.h>
#include <sys/types.h>

#include "common/http/server/http_parse.h"

struct http_conn;

ssize_t receive_fill(struct http_conn *c); /* bytes; 0: the peer sends no more; -EAGAIN; -ENOBUFS: all clients send too much; -errno */
/* One request out of what has come. HTTP_SCAN_MORE: it is not whole, or nothing of it is there. */
enum http_scan receive_request(struct http_conn *c, struct http_fault *fault);
bool receive_has_more(const struct http_conn *c); /* behind the request that is being answered */
bool receive_is_head(const struct http_conn *c);  /* also of a request whose head has not come whole */
void receive_use_up(struct http_conn *c);         /* the request is answered: its bytes go */
void receive_drop(struct http_conn *c);           /* wipes and frees all input */

#endif
