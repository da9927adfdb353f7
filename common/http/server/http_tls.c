/* common/http/server/http_tls.c: the transport of TLS: OpenSSL on a non-blocking descriptor. */
#include "common/http/server/http_transport.h"

#include <errno.h>
#include <limits.h>
#include <pthread.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#include <openssl/bio.h>
#include <openssl/err.h>
#include <openssl/ssl.h>

#include "common/http/server/http_tls.h"
#include "common/mem.h"
#include "common/secret.h"

#define FIRST_CAP   ((size_t)2 << 10)
#define RECORD_MAX  ((size_t)16 << 10)               /* RFC 8446, 5.1 */
#define RECORD_HELD (RECORD_MAX + ((size_t)1 << 10)) /* a record's buffer, in or out */
#define HANDSHAKE_HELD                                                                                                 \
        ((size_t)64 << 10) /* an SSL, both buffers, a message with its key shares, a client's certificate */

/* --- under OpenSSL: the descriptor, seen through http_hello.h as long as the client speaks in the clear --- */

static ssize_t receive(struct transport *t, void *bytes, size_t len)
{
        ssize_t n;

        do
                n = recv(t->fd, bytes, len, 0);
        while (n < 0 && errno == EINTR);
        if (n < 0 && errno != EAGAIN)
                t->error = errno;
        t->eof = t->eof || n == 0;
        return n;
}

static void drop_first(struct transport *t)
{
        if (t->first)
                secret_wipe(t->first, t->first_cap);
        t->first = mem_free(t->first);
        t->first_start = t->first_len = t->first_cap = 0;
}

static int take_first(struct transport *t, char *bytes, int len)
{
        size_t n = t->first_len - t->first_start;

        if (n > (size_t)len)
                n = (size_t)len;
        memcpy(bytes, t->first + t->first_start, n);
        t->first_start += n;
        if (t->first_start == t->first_len)
                drop_first(t);
        return (int)n;
}

/*
 * Only TLS 1.3 has a second ClientHello (RFC 8446, 4.1.4). In a resumed TLS 1.2 the Finished comes in its place (RFC 5246, 7.3):
 * encrypted, yet in a record of the same type. Until a version is agreed OpenSSL names its highest.
 */
static bool may_greet_again(const struct transport *t)
{
        return SSL_version(t->ssl) >= TLS1_3_VERSION;
}

static int on_bio_read(BIO *bio, char *bytes, int len)
{
        struct transport *t = BIO_get_data(bio);
        ssize_t n;

        BIO_clear_retry_flags(bio);
        if (t->first)
                return take_first(t, bytes, len);
        n = receive(t, bytes, (size_t)len);
        if (n < 0 && t->error == 0)
                BIO_set_retry_read(bio);
        if (n > 0 && may_greet_again(t) &&
            http_hello_feed(&t->hello, (const unsigned char *)bytes, (size_t)n) == HELLO_REFUSED) {
                t->error = EMSGSIZE;
                return -1;
        }
        return (int)n;
}

static int on_bio_write(BIO *bio, const char *bytes, int len)
{
        struct transport *t = BIO_get_data(bio);
        ssize_t n;

        BIO_clear_retry_flags(bio);
        do
                n = send(t->fd, bytes, (size_t)len, MSG_NOSIGNAL);
        while (n < 0 && errno == EINTR);
        if (n < 0 && errno == EAGAIN)
                BIO_set_retry_write(bio);
        else if (n < 0)
                t->error = errno;
        return (int)n;
}

static long on_bio_ctrl(BIO *bio, int cmd, long num, void *ptr)
{
        const struct transport *t = BIO_get_data(bio);

        (void)num;
        (void)ptr;
        switch (cmd) {
        case BIO_CTRL_FLUSH: return 1;
        case BIO_CTRL_EOF: return t->eof;
        default: return 0;
        }
}

static BIO_METHOD *bio_method;

static void make_bio_method(void)
{
        bio_method = BIO_meth_new(BIO_get_new_index() | BIO_TYPE_SOURCE_SINK | BIO_TYPE_DESCRIPTOR, "http transport");
        if (!bio_method || BIO_meth_set_read(bio_method, on_bio_read) != 1 ||
            BIO_meth_set_write(bio_method, on_bio_write) != 1 || BIO_meth_set_ctrl(bio_method, on_bio_ctrl) != 1)
                bio_method = NULL;
}

/* Return: new; NULL. */
static BIO *make_bio(struct transport *t)
{
        static pthread_once_t once = PTHREAD_ONCE_INIT;
        BIO *bio;

        pthread_once(&once, make_bio_method);
        bio = bio_method ? BIO_new(bio_method) : NULL;
        if (!bio)
                return NULL;
        BIO_set_data(bio, t);
        BIO_set_init(bio, 1);
        return bio;
}

/* --- what a step of OpenSSL came to --- */

static ssize_t outcome(struct transport *t, int r)
{
        int why = SSL_get_error(t->ssl, r);

        ERR_clear_error();
        switch (why) {
        case SSL_ERROR_WANT_READ: return TRANSPORT_READABLE;
        case SSL_ERROR_WANT_WRITE: return TRANSPORT_WRITABLE;
        case SSL_ERROR_ZERO_RETURN: return 0;
        default: t->broken = true; return t->error ? -t->error : t->eof ? -ECONNRESET : -EPROTO;
        }
}

/* --- the steps --- */

static void grow_first(struct transport *t)
{
        size_t cap = t->first_cap ? t->first_cap * 2 : FIRST_CAP;
        unsigned char *bytes = mem_new(cap < HELLO_RAW_MAX ? cap : HELLO_RAW_MAX);

        if (t->first_len)
                memcpy(bytes, t->first, t->first_len);
        mem_free(t->first);
        t->first = bytes;
        t->first_cap = cap < HELLO_RAW_MAX ? cap : HELLO_RAW_MAX;
}

/* Nothing of OpenSSL is there before all of the ClientHello is: one that is announced and never sent costs what has come of it. */
static int tls_greet(struct transport *t)
{
        enum hello_scan got = HELLO_MORE;
        ssize_t n;

        if (t->ssl)
                return 0;
        while (got == HELLO_MORE && t->first_len < HELLO_RAW_MAX) {
                if (t->first_len == t->first_cap)
                        grow_first(t);
                n = receive(t, t->first + t->first_len, t->first_cap - t->first_len);
                if (n <= 0)
                        return n == 0 ? -ECONNRESET : t->error ? -t->error : TRANSPORT_READABLE;
                got = http_hello_feed(&t->hello, t->first + t->first_len, (size_t)n);
                t->first_len += (size_t)n;
        }
        return got == HELLO_WHOLE ? 0 : -EMSGSIZE;
}

static int begin(struct transport *t)
{
        SSL *ssl = t->tls->new_ssl(t->tls->arg);
        BIO *bio = ssl ? make_bio(t) : NULL;

        if (!bio) {
                SSL_free(ssl);
                return -ENOTCONN;
        }
        SSL_set_bio(ssl, bio, bio);
        SSL_set_accept_state(ssl);
        SSL_set_read_ahead(ssl, 1);
        SSL_set_mode(ssl,
                     SSL_MODE_ENABLE_PARTIAL_WRITE | SSL_MODE_ACCEPT_MOVING_WRITE_BUFFER | SSL_MODE_RELEASE_BUFFERS);
        /* HTTP/1.1 says itself where a message ends; a missing close_notify cuts nothing off. */
        SSL_set_options(ssl, SSL_OP_IGNORE_UNEXPECTED_EOF | SSL_OP_NO_RENEGOTIATION);
        t->ssl = ssl;
        return 0;
}

static int tls_handshake(struct transport *t)
{
        ssize_t r;

        if (t->is_open)
                return 0;
        r = t->ssl ? 0 : begin(t);
        if (r < 0)
                return (int)r;
        ERR_clear_error();
        r = SSL_do_handshake(t->ssl);
        if (r == 1) {
                t->is_open = true;
                return 0;
        }
        r = outcome(t, (int)r);
        return r == 0 ? -ECONNRESET : (int)r;
}

static int bounded(size_t len)
{
        return len < INT_MAX ? (int)len : INT_MAX;
}

static ssize_t tls_read(struct transport *t, char *bytes, size_t len)
{
        int n;

        ERR_clear_error();
        n = SSL_read(t->ssl, bytes, bounded(len));
        return n > 0 ? n : outcome(t, n);
}

static int tls_peek(struct transport *t)
{
        char byte;
        int n;

        ERR_clear_error();
        n = SSL_peek(t->ssl, &byte, 1);
        return n > 0 ? n : (int)outcome(t, n);
}

/* As much as goes into one record, in one piece. Return: its bytes; *ret_copy: they were put together there, and are to be wiped. */
static size_t gather(const struct iovec *iov, int n, char copy[RECORD_MAX], const char **ret_bytes)
{
        size_t len = 0;

        *ret_bytes = iov[0].iov_base;
        if (n == 1 || iov[0].iov_len >= RECORD_MAX)
                return iov[0].iov_len < RECORD_MAX ? iov[0].iov_len : RECORD_MAX;
        for (int i = 0; i < n && len < RECORD_MAX; i++) {
                size_t part = iov[i].iov_len < RECORD_MAX - len ? iov[i].iov_len : RECORD_MAX - len;

                memcpy(copy + len, iov[i].iov_base, part);
                len += part;
        }
        *ret_bytes = copy;
        return len;
}

/*
 * One record. Where the descriptor does not take it at once OpenSSL keeps it, and the next call must begin with the same bytes: the
 * caller's, since what was not taken stays first in what it has to send.
 */
static ssize_t tls_write(struct transport *t, const struct iovec *iov, int n)
{
        char copy[RECORD_MAX];
        const char *bytes;
        size_t len = gather(iov, n, copy, &bytes);
        ssize_t r;

        if (len == 0)
                return 0;
        ERR_clear_error();
        r = SSL_write(t->ssl, bytes, (int)len);
        if (bytes == copy)
                secret_wipe(copy, len);
        if (r <= 0) {
                r = outcome(t, (int)r);
                if (r == 0)
                        r = -EPIPE;
        }
        t->is_writing = r == TRANSPORT_WRITABLE;
        return r;
}

/* close_notify (RFC 8446, 6.1), so that the peer knows a proper end from a cut. */
static int tls_end(struct transport *t)
{
        ssize_t r;

        if (!t->is_open || t->broken || t->is_ended)
                return 0;
        ERR_clear_error();
        r = SSL_shutdown(t->ssl);
        if (r >= 0) { /* 0: ours is said; nobody waits for the peer's */
                t->is_ended = true;
                return 0;
        }
        return (int)outcome(t, (int)r);
}

static bool tls_pending(const struct transport *t)
{
        return t->ssl && (t->first || SSL_has_pending(t->ssl));
}

static size_t tls_held(const struct transport *t)
{
        if (!t->ssl)
                return t->first_cap;
        if (!t->is_open)
                return t->first_cap + HANDSHAKE_HELD;
        return t->first_cap + (SSL_has_pending(t->ssl) ? RECORD_HELD : 0) + (t->is_writing ? RECORD_HELD : 0);
}

static void tls_close(struct transport *t)
{
        SSL_free(t->ssl);
        t->ssl = NULL;
        drop_first(t);
        if (t->fd >= 0)
                close(t->fd);
        t->fd = -1;
}

void transport_tls(struct transport *t, int fd, const struct http_tls *tls)
{
        static const struct transport_kind kind = {
                .is_tls = true,
                .greet = tls_greet,
                .handshake = tls_handshake,
                .read = tls_read,
                .peek = tls_peek,
                .write = tls_write,
                .end = tls_end,
                .pending = tls_pending,
                .held = tls_held,
                .close = tls_close,
        };

        *t = (struct transport){.kind = &kind, .fd = fd, .tls = tls};
}
