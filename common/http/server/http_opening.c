/* common/http/server/http_opening.c: see http_opening.h. */
#include "common/http/server/http_opening.h"

#include <errno.h>

#include "common/clock.h"
#include "common/http/server/http_state.h"
#include "common/loop/loop.h"

#define SHAKING_MAX 256          /* each keeps some 64 KiB: half of what notesd holds for slow clients */
#define SLOW_USEC   USEC_PER_SEC /* since its turn; then it is evicted for one that waits */

static void on_turn(void *arg)
{
        state_run_later(arg);
}

/* When the next of those under way may be made to give up its turn. */
static void look_again(struct http_server *s)
{
        const struct http_conn *c = TAILQ_FIRST(&s->shaking);

        if (!s->turn)
                s->turn = loop_timer_new(s->loop, on_turn, s);
        if (c && !TAILQ_EMPTY(&s->waiting))
                loop_timer_at(s->turn, c->moved_usec + SLOW_USEC);
}

static void evict_slowest(struct http_server *s)
{
        struct http_conn *c = TAILQ_FIRST(&s->shaking);

        if (c && clock_boottime_usec() - c->moved_usec >= SLOW_USEC)
                state_doom(c, "its slow handshake was dropped for a new connection");
}

/* Return: false: there are too many. */
static bool take_turn(struct http_conn *c)
{
        struct http_server *s = c->server;

        if (s->shaking_len >= SHAKING_MAX)
                evict_slowest(s);
        if (s->shaking_len >= SHAKING_MAX)
                return false;
        state_set_turn(c, TURN_TAKEN);
        c->moved_usec = clock_boottime_usec();
        return true;
}

int opening_go_on(struct http_conn *c)
{
        int r;

        if (c->turn == TURN_NONE) {
                r = io_greet(&c->io);
                if (r < 0)
                        return r;
                if (!take_turn(c)) { /* the kernel and a buffer of a few hundred bytes keep its ClientHello */
                        state_set_turn(c, TURN_AWAITED);
                        look_again(c->server);
                }
        }
        if (c->turn == TURN_AWAITED)
                return -EAGAIN;
        r = io_handshake(&c->io);
        if (r == 0)
                state_set_turn(c, TURN_NONE);
        return r;
}

struct http_conn *opening_next(struct http_server *s)
{
        struct http_conn *c = TAILQ_FIRST(&s->waiting);

        if (c && take_turn(c))
                return c;
        look_again(s);
        return NULL;
}
