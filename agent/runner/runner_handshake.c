/* agent/runner/runner_handshake.c: in a child of the helper, compares the certificate of a TLS server with the expected one. */
#include <errno.h>
#include <netdb.h>
#include <openssl/err.h>
#include <openssl/ssl.h>
#include <poll.h>
#include <signal.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "agent/runner/runner.h"
#include "agent/runner/runner_helper.h"
#include "common/sys/standalone.h"

#define CONNECT_SEC 2 /* How long one address of a host may take if there is another to try. */
#define CLOSE_MSEC  200

/* The process exits after at most two handshakes, so nothing here is freed. */

static char failure[256]; /* Why the last handshake failed. */

static int connect_to(const struct runner_handshake *h)
{
        struct addrinfo *ai;
        int r = getaddrinfo(h->host, h->port, &(struct addrinfo){.ai_socktype = SOCK_STREAM}, &ai);

        if (r != 0) {
                snprintf(failure, sizeof(failure), "cannot resolve the name: %s", gai_strerror(r));
                return -1;
        }
        for (; ai; ai = ai->ai_next) {
                const struct timeval limit = {.tv_sec = ai->ai_next ? CONNECT_SEC : 0};
                int fd = socket(ai->ai_family, SOCK_STREAM, 0);

                if (fd >= 0 && setsockopt(fd, SOL_SOCKET, SO_SNDTIMEO, &limit, sizeof(limit)) == 0 &&
                    connect(fd, ai->ai_addr, ai->ai_addrlen) == 0)
                        return fd;
        }
        snprintf(failure, sizeof(failure), "cannot connect: %s", strerror(errno));
        return -1;
}

/* OpenSSL calls this after the server has proved that it has the certificate's key. The server may then refuse the handshake. */
static int on_certificate_request(SSL *ssl, void *was_requested)
{
        (void)ssl;
        *(bool *)was_requested = true;
        return 1;
}

/* algorithms: the signatures to offer, or NULL for all. Return: the server's certificate; NULL after setting `failure`. */
static X509 *fetch(const struct runner_handshake *h, const char *algorithms)
{
        /* OpenSSL's macros cast away const. */
        char *name = (char *)(uintptr_t)h->server_name, *offer = (char *)(uintptr_t)algorithms;
        SSL *ssl = SSL_new(SSL_CTX_new(TLS_client_method()));
        bool was_requested = false;
        int fd = connect_to(h);
        const char *reason;

        if (fd < 0)
                return NULL;
        if (ssl && SSL_set_fd(ssl, fd) && (!*name || SSL_set_tlsext_host_name(ssl, name)) &&
            (!offer || SSL_set1_sigalgs_list(ssl, offer))) {
                SSL_set_cert_cb(ssl, on_certificate_request, &was_requested);
                /* The server closes first, or it would log a reset connection. */
                if (SSL_connect(ssl) == 1 && SSL_shutdown(ssl) >= 0)
                        (void)poll(&(struct pollfd){.fd = fd, .events = POLLRDHUP}, 1, CLOSE_MSEC);
                if ((was_requested || SSL_is_init_finished(ssl)) && SSL_get0_peer_certificate(ssl))
                        return SSL_get0_peer_certificate(ssl);
        }
        reason = ERR_reason_error_string(ERR_peek_error());
        snprintf(failure, sizeof(failure), "the TLS handshake failed: %s",
                 reason ? reason : "the connection was closed");
        return NULL;
}

static const char *algorithms_of(const X509 *certificate)
{
        switch (EVP_PKEY_get_base_id(X509_get0_pubkey(certificate))) {
        case EVP_PKEY_RSA: return "RSA-PSS+SHA256:RSA+SHA256";
        case EVP_PKEY_EC: return "ECDSA+SHA256:ECDSA+SHA384:ECDSA+SHA512";
        default: return "ed25519";
        }
}

int program_handshake(const struct runner_handshake *h)
{
        X509 *expected, *served, *second;
        char expiry[32] = "an invalid time";
        struct tm tm;

        (void)signal(SIGPIPE, SIG_IGN);
        if (STANDALONE) /* The host's openssl.cnf is written for another OpenSSL. */
                (void)OPENSSL_init_crypto(OPENSSL_INIT_NO_LOAD_CONFIG, NULL);
        expected = PEM_read_bio_X509(BIO_new_mem_buf(h->certificate, -1), NULL, NULL, NULL);
        served = expected ? fetch(h, NULL) : NULL;
        if (!served) {
                dprintf(STDERR_FILENO, "%s\n", expected ? failure : "the current version cannot be parsed");
                return 1;
        }
        /* A server may have an RSA and an ECDSA certificate for one name. */
        if (strcmp(algorithms_of(served), algorithms_of(expected)) != 0 && (second = fetch(h, algorithms_of(expected))))
                served = second;
        if (X509_cmp(served, expected) == 0)
                return 0;
        if (ASN1_TIME_to_tm(X509_get0_notAfter(served), &tm))
                (void)strftime(expiry, sizeof(expiry), "%FT%TZ", &tm);
        dprintf(STDERR_FILENO, "it presents another certificate, which is valid until %s\n", expiry);
        return 1;
}
