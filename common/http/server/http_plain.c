/* common/http/server/http_plain.c: the transport of a plain socket: most answers leave in one sendmsg(2) from where they lie. */
#include "common/http/server/http_transport.h"

#include <errno.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

static int nothing(struct transport *t)
{
        (void)t;
        return 0;
}

static ssize_t plain_read(struct transport *t, char *bytes, size_t len)
{
        ssize_t n;

        do
                n = recv(t->fd, bytes, len, 0);
        while (n < 0 && errno == EINTR);
        if (n >= 0)
                return n;
        return errno == EAGAIN ? TRANSPORT_READABLE : -errno;
}

static int plain_peek(struct transport *t)
{
        char byte;
        ssize_t n;

        do
                n = recv(t->fd, &byte, 1, MSG_PEEK);
        while (n < 0 && errno == EINTR);
        if (n >= 0)
                return (int)n;
        return errno == EAGAIN ? TRANSPORT_READABLE : -errno;
}

/* Shortens the message to at most max bytes. If its first part is longer, the message then points to `first`. */
static void shorten(struct msghdr *msg, size_t max, struct iovec *first)
{
        size_t parts = 0;

        while (parts < msg->msg_iovlen && msg->msg_iov[parts].iov_len <= max)
                max -= msg->msg_iov[parts++].iov_len;
        if (parts == 0) {
                *first = (struct iovec){msg->msg_iov[0].iov_base, max};
                msg->msg_iov = first;
                parts = 1;
        }
        msg->msg_iovlen = parts;
}

static ssize_t plain_write(struct transport *t, const struct iovec *iov, int n)
{
        struct msghdr msg = {.msg_iovlen = (size_t)n};
        struct iovec first;
        ssize_t sent;

        memcpy(&msg.msg_iov, &iov, sizeof(iov)); /* sendmsg(2) only reads it */
        if (t->piece_max > 0)
                shorten(&msg, t->piece_max, &first);
        do
                sent = sendmsg(t->fd, &msg, MSG_NOSIGNAL | (t->piece_max > 0 ? MSG_EOR : 0));
        while (sent < 0 && errno == EINTR);
        if (sent >= 0)
                return sent;
        return errno == EAGAIN ? TRANSPORT_WRITABLE : -errno;
}

static bool plain_pending(const struct transport *t)
{
        (void)t;
        return false;
}

static size_t plain_held(const struct transport *t)
{
        (void)t;
        return 0;
}

static void plain_close(struct transport *t)
{
        if (t->fd >= 0)
                close(t->fd);
        t->fd = -1;
}

void transport_plain(struct transport *t, int fd)
{
        static const struct transport_kind kind = {
                .greet = nothing,
                .handshake = nothing,
                .read = plain_read,
                .peek = plain_peek,
                .write = plain_write,
                .end = nothing,
                .pending = plain_pending,
                .held = plain_held,
                .close = plain_close,
        };

        *t = (struct transport){.kind = &kind, .fd = fd};
}
