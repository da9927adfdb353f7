/* common/http/client/http_client_pool.h: a libcurl multi handle on the loop, with its connections. Only http_client.c uses it. */
#ifndef COMMON_HTTP_CLIENT_POOL_H
#define COMMON_HTTP_CLIENT_POOL_H

#include <curl/curl.h>
#include <stdbool.h>

#include "common/loop/loop.h"

struct http_pool;
struct http_transfer;

/* on_progress is called when transfers may have ended, and may free the pool. Return: new; NULL if libcurl fails. */
struct http_pool *http_pool_new(struct loop *loop, unsigned conns_max, loop_fn on_progress, void *arg);
struct http_pool *http_pool_free(struct http_pool *pool); /* Its transfers must have been freed. */
CURL *http_pool_next_done(struct http_pool *pool, CURLcode *ret_code); /* Return: a handle whose transfer has ended, or NULL. */

/* Each handle's CURLOPT_RESOLVER_START_FUNCTION and CURLOPT_OPENSOCKETFUNCTION must call these. */
void http_pool_before_lookup(struct http_pool *pool);
curl_socket_t http_pool_open_socket(struct http_pool *pool, const struct curl_sockaddr *address);

/* Return: new. It borrows the handle, and is started later from the loop. */
struct http_transfer *http_transfer_new(struct http_pool *pool, CURL *easy, bool is_bulk);
struct http_transfer *http_transfer_free(struct http_transfer *t);
bool http_transfer_has_sent(const struct http_transfer *t); /* Has any byte of the request gone out? Takes NULL. */

#endif
