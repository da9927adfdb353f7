/* common/http/client/http_client_tls.c: decides how much memory a TLS connection keeps. */
#include "common/http/client/http_client_tls.h"

#include <openssl/ssl.h>

/*
 * This many connections keep their 34 KB of record buffers, instead of allocating and wiping one for each record.
 * libcurl prefers its oldest idle connection, so these carry most requests.
 */
#define BUFFERED_MAX 16

static unsigned buffered_len;

static void on_context_free(void *ctx, void *mark, CRYPTO_EX_DATA *data, int index, long number, void *arg)
{
        (void)ctx;
        (void)data;
        (void)index;
        (void)number;
        (void)arg;
        buffered_len -= mark != NULL;
}

/* A connection may have its own copy of all the system's CAs. A renegotiation needs only the CA that was used. */
static void drop_unused_cas(const SSL *ssl, int where, int result)
{
        const STACK_OF(X509) *chain = SSL_get0_verified_chain(ssl);
        SSL_CTX *ctx = SSL_get_SSL_CTX(ssl);
        X509_STORE *store;

        (void)result;
        if (!(where & SSL_CB_HANDSHAKE_DONE) || SSL_get_verify_result(ssl) != X509_V_OK || sk_X509_num(chain) <= 0)
                return;
        store = X509_STORE_new();
        if (store && X509_STORE_add_cert(store, sk_X509_value(chain, sk_X509_num(chain) - 1)) == 1 &&
            X509_STORE_set1_param(store, X509_STORE_get0_param(SSL_CTX_get_cert_store(ctx))) == 1)
                SSL_CTX_set_cert_store(ctx, store);
        else
                X509_STORE_free(store);
}

void http_client_tls_tune(SSL_CTX *ctx)
{
        static int mark_index = -1;

        if (mark_index < 0)
                mark_index = SSL_CTX_get_ex_new_index(0, NULL, NULL, NULL, on_context_free);
        SSL_CTX_set_info_callback(ctx, drop_unused_cas);
        /* This wipes a received record once it has been read. A sent record is encrypted in place. */
        SSL_CTX_set_options(ctx, SSL_OP_CLEANSE_PLAINTEXT);
        if (buffered_len < BUFFERED_MAX && mark_index >= 0 && SSL_CTX_set_ex_data(ctx, mark_index, ctx) == 1) {
                buffered_len++;
                SSL_CTX_clear_mode(ctx, SSL_MODE_RELEASE_BUFFERS);
        } else {
                SSL_CTX_set_mode(ctx, SSL_MODE_RELEASE_BUFFERS);
        }
}
