/* app/service/tls.h: the certificate of the https listeners: a fresh context a version, swapped as a whole. */
#ifndef APP_TLS_H
#define APP_TLS_H

#include <stdbool.h>
#include <stdint.h>

#include "common/json/json.h"

struct http_tls;
struct ssl_st;
struct tls;

void tls_setup(void);         /* wiping allocators for OpenSSL; once, before anything else of OpenSSL */
struct tls *tls_new(void);    /* new, without a certificate */
struct tls *tls_free(struct tls *t); /* living connections keep what they need of it */
int tls_swap(struct tls *t, const json_t *data, char **ret_error);
bool tls_has_certificate(const struct tls *t); /* can a handshake succeed? */
/* From now on clients must show a certificate; until their CA is there no handshake is begun. */
void tls_require_clients(struct tls *t);
int tls_swap_client_ca(struct tls *t, const json_t *data, char **ret_error);
bool tls_names(const struct tls *t, const char *host); /* does the certificate in use stand for that name or address? */
const char *tls_serial(const struct tls *t); /* of the certificate in use, "0a:1b:..."; "". Borrowed until the next swap */
/* Each swap makes the connections before it old: such a one is to end with its next answer, some time after. */
bool tls_is_over(const struct tls *t, const struct ssl_st *ssl); /* of http_conn_ssl() */
uint64_t tls_not_after_usec(const struct tls *t);         /* wall clock; 0: no certificate */
const struct http_tls *tls_listener(const struct tls *t); /* borrowed for t's life */

#endif
