/* common/http/server/http_share.h: how the places for connections are shared out, and whom to evict for a new one. */
#ifndef COMMON_HTTP_SHARE_H
#define COMMON_HTTP_SHARE_H

#include <stdbool.h>

#include "common/http/server/http_handler.h"

enum share_place { SHARE_NONE, SHARE_COMMON, SHARE_KEPT };

enum share_place share_find(struct http_server *s, const struct peer *peer, enum http_rank rank); /* may evict another */
bool share_allows(const struct http_conn *c, const struct http_request *r); /* a kept place is for vital requests */

#endif
