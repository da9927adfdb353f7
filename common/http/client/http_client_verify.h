/* common/http/client/http_client_verify.h: accepts two kinds of server certificate that Go accepts and libcurl refuses. */
#ifndef COMMON_HTTP_CLIENT_VERIFY_H
#define COMMON_HTTP_CLIENT_VERIFY_H

#include <stdbool.h>

#include "common/expiry.h"

struct http_trust;
struct ssl_ctx_st; /* SSL_CTX */
struct ssl_st;     /* SSL */

/* Is the URL's host a DNS name of two labels, such as vault-0.vault-internal? libcurl matches no wildcard against one. */
bool http_verify_has_short_name(const char *url);

/*
 * Makes OpenSSL consider each copy of a cross-signed CA in the server's chain. With checks_name, the certificate must also
 * match the server name of the handshake (SNI), and a handshake without a server name fails. A refused chain is noted in trust.
 */
void http_verify_install(struct ssl_ctx_st *ctx, struct http_trust *trust, bool checks_name);
/* The certificate that is due first in a connection's chain; 0 unless it was verified. Takes NULL. */
struct expiry http_verify_limit(const struct ssl_st *ssl);

#endif
