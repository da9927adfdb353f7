/* common/http/server/http_transport.h: the seam below the HTTP server: bytes over one connected, non-blocking descriptor, plain or through TLS. */
#ifndef COMMON_HTTP_TRANSPORT_H
#define COMMON_HTTP_TRANSPORT_H

#include <stdbool.h>
#include <stddef.h>
#include <sys/types.h>
#include <sys/uio.h>

#include "common/http/server/http_hello.h"

struct http_tls;
struct ssl_st;
struct transport;

/* A step that cannot go on now returns what it waits for: the descriptor to be readable or writable. No -errno has these values. */
enum { TRANSPORT_READABLE = -10001, TRANSPORT_WRITABLE = -10002 };

static inline bool transport_waits(ssize_t r)
{
        return r == TRANSPORT_READABLE || r == TRANSPORT_WRITABLE;
}

/* After a step that failed with -errno only close() is allowed. */
struct transport_kind {
        bool is_tls;
        int (*greet)(struct transport *t);     /* takes in the peer's first words. 0: they are there; waits; -errno */
        int (*handshake)(struct transport *t); /* 0: done; waits; -errno */
        ssize_t (*read)(struct transport *t, char *bytes,
                        size_t len);      /* bytes; 0: the peer sends no more; waits; -errno */
        int (*peek)(struct transport *t); /* 1: there are bytes; else as read */
        ssize_t (*write)(struct transport *t, const struct iovec *iov, int n); /* bytes, maybe not all; waits; -errno */
        int (*end)(struct transport *t); /* says that we send no more. 0; waits; -errno */
        bool (*pending)(const struct transport
                                *t); /* bytes are read from the descriptor and not used: no event tells of them */
        size_t (*held)(const struct transport *t); /* bytes of memory that this peer makes it keep now */
        void (*close)(struct transport *t);        /* the descriptor too */
};

struct transport { /* the server embeds one in each connection; transport_*() fills it in */
        const struct transport_kind *kind;
        int fd; /* -1: closed */
        size_t piece_max; /* The most bytes in one packet of a plain socket; 0: no limit. */

        /* TLS alone */
        const struct http_tls *tls;
        struct ssl_st *ssl; /* NULL before the handshake */
        struct http_hello hello;
        unsigned char *first; /* what was read before ssl was there: [first_start, first_len) is not used yet */
        size_t first_start, first_len, first_cap;
        int error; /* errno of the descriptor; 0 */
        bool eof, broken, is_open, is_ended;
        bool is_writing; /* a record is made and not wholly sent */
};

/* Both fill t in, which stays where it is, and steal fd, which is connected and non-blocking. */
void transport_plain(struct transport *t, int fd);
void transport_tls(struct transport *t, int fd, const struct http_tls *tls); /* the server's side of it; tls: borrowed for t's life */

#endif
