/* common/http/client/http_client_tls.h: decides how much memory a TLS connection keeps. */
#ifndef COMMON_HTTP_CLIENT_TLS_H
#define COMMON_HTTP_CLIENT_TLS_H

struct ssl_ctx_st;

/* Call this on the loop's thread, with the context that libcurl has made for one new connection. */
void http_client_tls_tune(struct ssl_ctx_st *ctx);

#endif
