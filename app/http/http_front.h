/* app/http/http_front.h: the HTTP server of notesd: which route gets a request, and what the server's own refusals say. */
#ifndef APP_HTTP_FRONT_H
#define APP_HTTP_FRONT_H

#define FRONT_CONNS_KEPT 16 /* beside conns_max, over which the one silent for the longest is closed: for health and metrics */

struct front;
struct http_server;
struct services;

struct front *front_new(const struct services *services, unsigned conns_max); /* services: copied, its members borrowed */
struct front *front_free(struct front *f); /* closes all connections; the metrics are not written any more */
struct http_server *front_server(struct front *f); /* borrowed: to add listeners to, and to drain */

#endif
