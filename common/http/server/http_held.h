/* common/http/server/http_held.h: a bound on the memory that all slow clients take together: the slowest are evicted. */
#ifndef COMMON_HTTP_HELD_H
#define COMMON_HTTP_HELD_H

#include <stdbool.h>

struct http_conn;

bool held_has_room(struct http_conn *c); /* to receive more; the slowest sender is evicted */
void held_trim(struct http_conn *c);     /* after sending to c: the slowest readers are evicted */

#endif
