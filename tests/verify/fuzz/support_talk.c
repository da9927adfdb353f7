/* tests/verify/fuzz/support_talk.c: a client of an HTTP server in this process. */
#include "tests/verify/fuzz/support_talk.h"

#include <errno.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#include "common/client/lk_reply.h"
#include "common/http/server/http_server.h"
#include "common/loop/loop.h"
#include "common/sys/unixsock.h"
#include "tests/verify/fuzz/fuzz.h"

#define QUIET_TURNS 30   /* of the loop, in which nothing came: nothing will */
#define GONE_TURNS  1000 /* in which the server must have let go */

struct client {
        struct talk *talk;
        struct loop *loop;
        const struct http_server *server;
        struct loop_timer *turn;
        int fd; /* -1: closed */
        size_t sent;
        unsigned quiet;
};

static void say(struct client *c)
{
        size_t left = c->talk->len - c->sent, piece = left < c->talk->step ? left : c->talk->step;
        ssize_t n = send(c->fd, c->talk->bytes + c->sent, piece, MSG_NOSIGNAL | MSG_DONTWAIT);

        if (n < 0) {
                must(errno == EAGAIN || errno == EPIPE || errno == ECONNRESET);
                if (errno == EAGAIN)
                        return;
                n = (ssize_t)left; /* it does not listen any more */
        }
        c->quiet = 0;
        c->sent += (size_t)n;
        if (c->sent == c->talk->len)
                (void)shutdown(c->fd, SHUT_WR);
}

static void hear(struct client *c)
{
        char bytes[16384];
        ssize_t n;

        while ((n = recv(c->fd, bytes, sizeof(bytes), MSG_DONTWAIT)) > 0) {
                buf_add(&c->talk->heard, bytes, (size_t)n);
                c->quiet = 0;
        }
        c->talk->is_ended = n == 0 || errno != EAGAIN;
}

static void on_turn(void *arg)
{
        struct client *c = arg;

        if (c->fd >= 0) {
                if (c->sent < c->talk->len)
                        say(c);
                hear(c);
                if (c->talk->is_ended || c->quiet >= QUIET_TURNS) {
                        close(c->fd);
                        c->fd = -1;
                        c->quiet = 0;
                }
        } else if (http_server_conns(c->server) == 0 || c->quiet == GONE_TURNS) {
                loop_stop(c->loop);
                return;
        }
        c->quiet++;
        loop_timer_in(c->turn, 0);
}

/* One answer of those that were heard. Return: its bytes; 0: it is not whole. */
static size_t skip_answer(const char *bytes, size_t len)
{
        struct lk_reply r = {0};
        size_t at = 0;

        for (;;) {
                const char *piece;
                size_t used = 0, piece_len;
                int step = lk_reply_next(&r, bytes + at, len - at, &used, &piece, &piece_len);

                must(step >= 0); /* our own client understands it */
                at += used;
                if (step == LK_REPLY_DONE)
                        return at;
                if (step == LK_REPLY_MORE)
                        return 0;
        }
}

bool talk_heard(const struct talk *t, const char *text)
{
        return t->heard.len > 0 && memmem(t->heard.data, t->heard.len, text, strlen(text));
}

bool talk(struct talk *t, struct loop *loop, const struct http_server *server, const char *path)
{
        struct client c = {.talk = t, .loop = loop, .server = server};
        bool is_forgotten;

        must(unixsock_connect(path, &c.fd) == 0);
        if (t->len == 0)
                (void)shutdown(c.fd, SHUT_WR);
        c.turn = loop_timer_new(loop, on_turn, &c);
        loop_timer_in(c.turn, 0);
        must(loop_run(loop) == 0);
        loop_timer_free(c.turn);
        is_forgotten = http_server_conns(server) == 0;
        must(is_forgotten || !t->is_ended);
        if (memmem(t->bytes, t->len, "HEAD", 4)) /* its answers have a length and no body */
                return is_forgotten;
        for (size_t at = 0, used; at < t->heard.len; at += used, t->answers++) {
                if (strcmp(buf_text(&t->heard) + at, "HTTP/1.1 100 Continue\r\n\r\n") == 0)
                        break; /* the body that it asks for never came whole */
                used = skip_answer(t->heard.data + at, t->heard.len - at);
                if (used == 0) { /* whoever says no more is gone to a stream without end */
                        must(!t->is_ended || memmem(t->heard.data + at, t->heard.len - at, "/event-stream", 13));
                        break;
                }
        }
        return is_forgotten;
}
