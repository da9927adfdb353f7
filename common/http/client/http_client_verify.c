/*
 * common/http/client/http_client_verify.c: chooses the order of the chain and the names that OpenSSL checks.
 *
 * Nothing is verified here. A handshake succeeds only if X509_verify_cert() accepts the context that libssl set up for it.
 */
#include "common/http/client/http_client_verify.h"

#include <ctype.h>
#include <openssl/err.h>
#include <openssl/ssl.h>
#include <openssl/x509v3.h>
#include <string.h>

#include "common/clock.h"
#include "common/http/client/http_client_trust.h"
#include "common/mem.h"

#define LABEL_CHARS   "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789-_"
#define REORDERED_MAX 16 /* A longer chain is verified only as it was sent, and gives no date. That bounds the work. */

static int limit_index = -1; /* A connection's ex_data: the certificate of its verified chain that is due first. */

bool http_verify_has_short_name(const char *url)
{
        const char *host, *dot, *end;

        if (strncmp(url, "https://", strlen("https://")) != 0)
                return false;
        host = url + strlen("https://");
        dot = host + strspn(host, LABEL_CHARS);
        if (dot == host || *dot != '.' || !isalpha((unsigned char)dot[1])) /* 127.1 is an IP address. */
                return false;
        end = dot + 1 + strspn(dot + 1, LABEL_CHARS);
        return *end == '\0' || *end == ':' || *end == '/';
}

static bool repeats_subject(const STACK_OF(X509) * chain, int index)
{
        for (int i = 0; i < index; i++)
                if (X509_subject_name_cmp(sk_X509_value(chain, i), sk_X509_value(chain, index)) == 0)
                        return true;
        return false;
}

static int excuse_leaf(int ok, X509_STORE_CTX *trial)
{
        return ok || (X509_STORE_CTX_get_error_depth(trial) == 0 &&
                      X509_STORE_CTX_get_error(trial) == X509_V_ERR_CERT_HAS_EXPIRED);
}

/* A time of 0 means now. Any other time asks only about the CAs, for a forecast. */
static bool would_verify(X509_STORE_CTX *ctx, STACK_OF(X509) * chain, time_t at)
{
        X509_STORE_CTX *trial = X509_STORE_CTX_new();
        bool ok;

        (void)ERR_set_mark();
        ok = trial &&
             X509_STORE_CTX_init(trial, X509_STORE_CTX_get0_store(ctx), X509_STORE_CTX_get0_cert(ctx), chain) == 1 &&
             X509_VERIFY_PARAM_set1(X509_STORE_CTX_get0_param(trial), X509_STORE_CTX_get0_param(ctx)) == 1;
        if (ok && at > 0) {
                X509_STORE_CTX_set_time(trial, 0, at);
                X509_STORE_CTX_set_verify_cb(trial, excuse_leaf);
        }
        ok = ok && X509_verify_cert(trial) == 1;
        (void)ERR_pop_to_mark();
        X509_STORE_CTX_free(trial);
        return ok;
}

/* OpenSSL takes the first issuer that fits and never backtracks. Returns a new list that begins with a later copy, or NULL. */
static STACK_OF(X509) * find_order(X509_STORE_CTX *ctx, const STACK_OF(X509) * sent)
{
        if (sk_X509_num(sent) > REORDERED_MAX)
                return NULL;
        for (int i = 1; i < sk_X509_num(sent); i++) {
                STACK_OF(X509) *chain = repeats_subject(sent, i) ? sk_X509_dup(sent) : NULL;

                if (chain && sk_X509_unshift(chain, sk_X509_delete(chain, i)) > 0 && would_verify(ctx, chain, 0))
                        return chain;
                sk_X509_free(chain);
        }
        return NULL;
}

/* A CA's expiry does not count if a reissued copy will take its place. */
static void note_limit(X509_STORE_CTX *ctx)
{
        const STACK_OF(X509) *chain = X509_STORE_CTX_get0_chain(ctx);
        SSL *ssl = X509_STORE_CTX_get_ex_data(ctx, SSL_get_ex_data_X509_STORE_CTX_idx());
        X509 *limit = sk_X509_num(chain) <= REORDERED_MAX ? sk_X509_value(chain, 0) : NULL;

        for (int i = 1; limit && i < sk_X509_num(chain); i++) {
                struct expiry ca = expiry_read(sk_X509_value(chain, i)), below = expiry_read(limit);

                if (expiry_limits(&ca, &below) &&
                    !would_verify(ctx, X509_STORE_CTX_get0_untrusted(ctx), (time_t)(ca.end_usec / USEC_PER_SEC + 1)))
                        limit = sk_X509_value(chain, i);
        }
        if (limit_index < 0)
                limit_index = SSL_get_ex_new_index(0, NULL, NULL, NULL, NULL);
        if (ssl && limit_index >= 0)
                (void)SSL_set_ex_data(ssl, limit_index, limit); /* The connection keeps the chain. */
}

struct expiry http_verify_limit(const SSL *ssl)
{
        return expiry_read(ssl && limit_index >= 0 ? SSL_get_ex_data(ssl, limit_index) : NULL);
}

static int verify_chain(X509_STORE_CTX *ctx, void *trust)
{
        STACK_OF(X509) *sent = X509_STORE_CTX_get0_untrusted(ctx), *reordered = find_order(ctx, sent);
        int r;

        X509_STORE_CTX_set0_untrusted(ctx, reordered ? reordered : sent);
        r = X509_verify_cert(ctx);
        if (r == 1)
                note_limit(ctx);
        else if (X509_STORE_CTX_get_current_cert(ctx))
                http_trust_note_refused(trust, X509_STORE_CTX_get_current_cert(ctx));
        X509_STORE_CTX_set0_untrusted(ctx, sent);
        sk_X509_free(reordered);
        return r == 1;
}

static bool lists_ip_address(const X509 *cert)
{
        GENERAL_NAMES *names = X509_get_ext_d2i(cert, NID_subject_alt_name, NULL, NULL);
        bool found = false;

        for (int i = 0; i < sk_GENERAL_NAME_num(names); i++)
                found = found || sk_GENERAL_NAME_value(names, i)->type == GEN_IPADD;
        GENERAL_NAMES_free(names);
        return found;
}

/*
 * OpenSSL does not expand a wildcard of two labels either, so it is asked for the wildcard as a literal name. As in libcurl, a
 * final dot is ignored, and the common name counts only in a certificate that lists neither DNS names nor IP addresses.
 */
static bool is_issued_for(X509 *cert, const char *host)
{
        const unsigned listed_only = X509_CHECK_FLAG_NO_WILDCARDS | X509_CHECK_FLAG_NEVER_CHECK_SUBJECT;
        unsigned flags = lists_ip_address(cert) ? listed_only : X509_CHECK_FLAG_NO_WILDCARDS;
        const char *domain = strchr(host, '.');
        cleanup_free char *absolute = mem_printf("%s.", host), *wildcard = domain ? mem_printf("*%s", domain) : NULL;

        return X509_check_host(cert, host, 0, flags, NULL) == 1 ||
               X509_check_host(cert, absolute, 0, flags, NULL) == 1 ||
               (wildcard && X509_check_host(cert, wildcard, 0, listed_only, NULL) == 1);
}

static int verify_chain_and_name(X509_STORE_CTX *ctx, void *trust)
{
        const SSL *ssl = X509_STORE_CTX_get_ex_data(ctx, SSL_get_ex_data_X509_STORE_CTX_idx());
        const char *host = ssl ? SSL_get_servername(ssl, TLSEXT_NAMETYPE_host_name) : NULL;

        if (!verify_chain(ctx, trust))
                return 0;
        if (host && is_issued_for(X509_STORE_CTX_get0_cert(ctx), host))
                return 1;
        X509_STORE_CTX_set_error(ctx, X509_V_ERR_HOSTNAME_MISMATCH);
        return 0;
}

void http_verify_install(SSL_CTX *ctx, struct http_trust *trust, bool checks_name)
{
        SSL_CTX_set_cert_verify_callback(ctx, checks_name ? verify_chain_and_name : verify_chain, trust);
}
