/*
 * common/http/server/http_io.h: bytes in and out of one connection, whatever its transport: one way to read, to write, to close.
 *
 * Each step returns what it came to; what follows from that is the caller's. After -errno only io_stop() and io_close() are allowed.
 */
#ifndef COMMON_HTTP_IO_H
#define COMMON_HTTP_IO_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <sys/types.h>
#include <sys/uio.h>

#include "common/http/server/http_transport.h"
#include "common/loop/loop.h"

struct evbuffer;
struct secret;

struct http_io {
        struct transport transport;
        struct loop_watch *watch;
        unsigned open_waits, read_waits, write_waits; /* LOOP_READ or LOOP_WRITE: what each step waits for */
        bool is_open;                                 /* bytes go both ways: the handshake is over */
        bool is_reading;                              /* more input is wanted */
        bool is_ending;                               /* that we send no more could not be said yet */
        bool is_stopped;
        struct evbuffer *unsent; /* NULL until the transport takes less than we have */
        uint64_t sent;           /* bytes that the transport has taken */
};

void io_init(struct http_io *io, int fd, const struct http_tls *tls); /* steals fd; tls: borrowed, NULL: plain. io stays where it is */
void io_watch(struct http_io *io, struct loop *loop, loop_fd_fn fn, void *arg); /* fn: go on with what `what` allows */
void io_stop(struct http_io *io);                                               /* no event any more */
void io_close(struct http_io *io);

/* Of a connection that is not open yet. 0: done; -EAGAIN; -errno. Between the two nothing is watched. */
int io_greet(struct http_io *io); /* takes in the peer's first words */
int io_handshake(struct http_io *io);

ssize_t io_read(struct http_io *io, char *bytes, size_t len); /* 0: end; -EAGAIN; -errno */
int io_peek(struct http_io *io);                              /* positive: bytes wait; 0: end; -EAGAIN; -errno: gone */
ssize_t io_drop(struct http_io *io, char *bytes, size_t len); /* as io_read(), past the transport: it is thrown away */
bool io_pending(const struct http_io *io);                    /* bytes wait of which no event will tell */
void io_want_read(struct http_io *io, bool on);
bool io_may_read(const struct http_io *io, unsigned what); /* is input wanted, and does this event allow it? */

/* Returns 0 if all is sent, 1 if the rest is kept, or -errno. It uses up iov. A part that ends `shared` is kept by reference. */
int io_write(struct http_io *io, struct iovec *iov, int n, const struct secret *shared);
bool io_may_write(const struct http_io *io, unsigned what); /* does this event allow it? */
int io_flush(struct http_io *io);                           /* then. 1: the last of what was unsent is sent; 0; -errno */
size_t io_unsent(const struct http_io *io);
size_t io_held(const struct http_io *io); /* bytes of memory that the peer makes us keep now: unsent ones, and the transport's */
void io_shut(struct http_io *io);         /* we send no more; from here on only io_drop() reads */

#endif
