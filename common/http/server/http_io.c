/* common/http/server/http_io.c: see http_io.h. */
#include "common/http/server/http_io.h"

#include <errno.h>
#include <poll.h>
#include <string.h>
#include <sys/socket.h>

#include <event2/buffer.h>

#include "common/secret.h"

#define FLUSH_MAX ((size_t)1 << 20) /* of one connection before others get their turn */
#define RECORD    (16 << 10)        /* a transport that makes records is offered a whole one */
#define PARTS     8

/* --- what the descriptor is watched for --- */

static unsigned as_watch(ssize_t waits)
{
        return waits == TRANSPORT_WRITABLE ? LOOP_WRITE : LOOP_READ;
}

/* A step may wait for the other direction: TLS reads to write, and writes to read. */
static void set_watch(struct http_io *io)
{
        bool has_to_send = io->is_ending || io_unsent(io) > 0;
        unsigned what = io->open_waits;

        if (!io->watch)
                return;
        if (io->is_open)
                what = (io->is_reading ? io->read_waits : 0) | (has_to_send ? io->write_waits : 0);
        loop_watch_set(io->watch, io->is_stopped ? 0 : what);
}

void io_init(struct http_io *io, int fd, const struct http_tls *tls)
{
        *io = (struct http_io){
                .open_waits = LOOP_READ, .read_waits = LOOP_READ, .write_waits = LOOP_WRITE, .is_reading = true};
        if (tls)
                transport_tls(&io->transport, fd, tls);
        else
                transport_plain(&io->transport, fd);
        io->is_open = !io->transport.kind->is_tls;
}

void io_watch(struct http_io *io, struct loop *loop, loop_fd_fn fn, void *arg)
{
        io->watch = loop_watch_new(loop, io->transport.fd, LOOP_READ, fn, arg);
}

void io_stop(struct http_io *io)
{
        io->is_stopped = true;
        set_watch(io);
}

void io_close(struct http_io *io)
{
        if (io->is_open && io_unsent(io) == 0)
                (void)io->transport.kind->end(&io->transport);
        io->watch = loop_watch_free(io->watch);
        if (io->unsent)
                evbuffer_free(io->unsent);
        io->unsent = NULL;
        io->transport.kind->close(&io->transport);
}

/* --- opening --- */

static int after_opening(struct http_io *io, int r)
{
        io->open_waits = transport_waits(r) ? as_watch(r) : 0;
        set_watch(io);
        return transport_waits(r) ? -EAGAIN : r;
}

int io_greet(struct http_io *io)
{
        return after_opening(io, io->transport.kind->greet(&io->transport));
}

int io_handshake(struct http_io *io)
{
        int r = io->transport.kind->handshake(&io->transport);

        io->is_open = r == 0;
        return after_opening(io, r);
}

/* --- sending --- */

/* Return: bytes that the transport has taken; 0: none now; -errno. */
static ssize_t send_some(struct http_io *io, const struct iovec *iov, int n)
{
        ssize_t sent = io->transport.kind->write(&io->transport, iov, n);

        if (sent > 0)
                io->sent += (uint64_t)sent;
        io->write_waits = transport_waits(sent) ? as_watch(sent) : LOOP_WRITE;
        return transport_waits(sent) ? 0 : sent;
}

static void try_to_end(struct http_io *io)
{
        int r = io->transport.kind->end(&io->transport);

        io->is_ending = transport_waits(r);
        if (io->is_ending)
                io->write_waits = as_watch(r);
        else
                shutdown(io->transport.fd, SHUT_WR);
}

/* The first of what is unsent, a whole record of it where there is so much. Return: parts. */
static int first_parts(struct http_io *io, struct iovec iov[PARTS])
{
        struct evbuffer_iovec parts[PARTS];
        size_t len = evbuffer_get_length(io->unsent), shown = 0;
        int n = evbuffer_peek(io->unsent, -1, NULL, parts, PARTS);

        n = n < PARTS ? n : PARTS;
        for (int i = 0; i < n; i++) {
                iov[i] = (struct iovec){parts[i].iov_base, parts[i].iov_len};
                shown += iov[i].iov_len;
        }
        if (shown >= RECORD || shown == len)
                return n;
        shown = len < RECORD ? len : RECORD;
        iov[0] = (struct iovec){evbuffer_pullup(io->unsent, (ssize_t)shown), shown};
        return 1;
}

static int flush_unsent(struct http_io *io)
{
        size_t done = 0;

        while (io_unsent(io) > 0 && done < FLUSH_MAX) {
                struct iovec iov[PARTS];
                ssize_t n = send_some(io, iov, first_parts(io, iov));

                if (n < 0)
                        return (int)n;
                if (n == 0)
                        break;
                evbuffer_drain(io->unsent, (size_t)n);
                done += (size_t)n;
        }
        return io_unsent(io) == 0;
}

bool io_may_write(const struct http_io *io, unsigned what)
{
        return what & io->write_waits;
}

int io_flush(struct http_io *io)
{
        int r = 0;

        if (io_unsent(io) > 0)
                r = flush_unsent(io);
        else if (io->is_ending)
                try_to_end(io);
        set_watch(io);
        return r;
}

static void release_shared(const void *bytes, size_t len, void *secret)
{
        (void)bytes;
        (void)len;
        secret_free(secret);
}

/* evbuffer_add() would make its new block as large as the secret before it, even after evbuffer_expand(). */
static int add_copy(struct evbuffer *unsent, const struct iovec *part)
{
        struct evbuffer_iovec space;

        if (evbuffer_reserve_space(unsent, (ssize_t)part->iov_len, &space, 1) < 1)
                return -1;
        memcpy(space.iov_base, part->iov_base, part->iov_len);
        space.iov_len = part->iov_len;
        return evbuffer_commit_space(unsent, &space, 1);
}

static int keep_part(struct evbuffer *unsent, const struct iovec *part, const struct secret *shared)
{
        if (shared && (char *)part->iov_base + part->iov_len == secret_bytes(shared) + secret_len(shared))
                return evbuffer_add_reference(unsent, part->iov_base, part->iov_len, release_shared,
                                              secret_ref(shared));
        if (shared && part->iov_len > 0)
                return add_copy(unsent, part);
        return evbuffer_add(unsent, part->iov_base, part->iov_len);
}

static int keep_unsent(struct http_io *io, const struct iovec *iov, int n, const struct secret *shared)
{
        if (!io->unsent)
                io->unsent = evbuffer_new();
        for (int i = 0; i < n; i++)
                if (!io->unsent || keep_part(io->unsent, &iov[i], shared) < 0)
                        return -ENOMEM;
        set_watch(io);
        return 1;
}

static void skip(struct iovec **iov, int *n, size_t sent)
{
        while (*n > 0 && sent >= (*iov)->iov_len) {
                sent -= (*iov)->iov_len;
                (*iov)++;
                (*n)--;
        }
        if (*n > 0) {
                (*iov)->iov_base = (char *)(*iov)->iov_base + sent;
                (*iov)->iov_len -= sent;
        }
}

int io_write(struct http_io *io, struct iovec *iov, int n, const struct secret *shared)
{
        ssize_t sent = 1;

        skip(&iov, &n, 0);
        while (n > 0 && io->is_open && io_unsent(io) == 0 && sent > 0) {
                sent = send_some(io, iov, n);
                if (sent < 0)
                        return (int)sent;
                skip(&iov, &n, (size_t)sent);
        }
        return n == 0 ? 0 : keep_unsent(io, iov, n, shared);
}

size_t io_unsent(const struct http_io *io)
{
        return io->unsent ? evbuffer_get_length(io->unsent) : 0;
}

size_t io_held(const struct http_io *io)
{
        return io_unsent(io) + io->transport.kind->held(&io->transport);
}

void io_shut(struct http_io *io)
{
        try_to_end(io);
        io->read_waits = LOOP_READ; /* io_drop() asks the descriptor itself */
        set_watch(io);
}

/* --- receiving --- */

static ssize_t after_reading(struct http_io *io, ssize_t n)
{
        io->read_waits = transport_waits(n) ? as_watch(n) : LOOP_READ;
        set_watch(io);
        return transport_waits(n) ? -EAGAIN : n;
}

ssize_t io_read(struct http_io *io, char *bytes, size_t len)
{
        return io->is_open ? after_reading(io, io->transport.kind->read(&io->transport, bytes, len)) : -EAGAIN;
}

/* Bytes or an end with an error or a hang-up beside it are of a peer that has gone, not one that shut its sending side alone. */
static bool has_hung_up(const struct http_io *io)
{
        struct pollfd p = {.fd = io->transport.fd};

        return poll(&p, 1, 0) > 0 && p.revents & (POLLHUP | POLLERR);
}

int io_peek(struct http_io *io)
{
        int r = (int)after_reading(io, io->transport.kind->peek(&io->transport));

        return r >= 0 && has_hung_up(io) ? -ECONNRESET : r;
}

ssize_t io_drop(struct http_io *io, char *bytes, size_t len)
{
        ssize_t n;

        do
                n = recv(io->transport.fd, bytes, len, 0);
        while (n < 0 && errno == EINTR);
        return n < 0 ? -errno : n;
}

bool io_pending(const struct http_io *io)
{
        return io->is_open && io->transport.kind->pending(&io->transport);
}

void io_want_read(struct http_io *io, bool on)
{
        io->is_reading = on;
        set_watch(io);
}

bool io_may_read(const struct http_io *io, unsigned what)
{
        return io->is_reading && what & io->read_waits;
}
