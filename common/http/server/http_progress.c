/* common/http/server/http_progress.c: see http_progress.h. */
#include "common/http/server/http_progress.h"

#include <linux/sockios.h>
#include <sys/ioctl.h>

#include "common/clock.h"
#include "common/http/budget.h"
#include "common/http/server/http_state.h"
#include "common/log.h"
#include "common/loop/loop.h"

#define STALLED_USEC  USEC_PER_SEC          /* without progress for so long: it may be evicted */
#define BLOCKING_USEC (5 * USEC_PER_SEC)    /* the same while it holds budget that others wait for */
#define LOOK_USEC     (250 * USEC_PER_MSEC) /* between two looks, once places become scarce */

/* What the peer has not acknowledged yet. 0 where the kernel does not tell: then what it takes from us alone counts. */
static int unacknowledged(const struct http_conn *c)
{
        int left = 0;

        return ioctl(c->io.transport.fd, SIOCOUTQ, &left) < 0 ? 0 : left;
}

void progress_look(struct http_conn *c)
{
        int left = unacknowledged(c);

        if (c->io.sent == c->seen_sent && left == c->seen_left)
                return;
        c->seen_sent = c->io.sent;
        c->seen_left = left;
        c->moved_usec = clock_boottime_usec();
}

struct http_conn *progress_find_slowest(struct http_server *s, const struct http_conn *except)
{
        struct http_conn *c, *found = NULL;

        TAILQ_FOREACH (c, &s->busy, link) {
                if (c == except || io_unsent(&c->io) == 0)
                        continue;
                progress_look(c);
                if (!found || c->moved_usec < found->moved_usec)
                        found = c;
        }
        return found;
}

struct http_conn *progress_find_stalled(struct http_server *s)
{
        struct http_conn *c = progress_find_slowest(s, NULL);

        return c && clock_boottime_usec() - c->moved_usec >= STALLED_USEC ? c : NULL;
}

static bool is_scarce(const struct http_server *s)
{
        return s->conns > s->limits.conns_max / 2;
}

static void close_budget_blockers(struct http_server *s)
{
        for (struct http_conn *c = TAILQ_FIRST(&s->busy), *next; c; c = next) {
                next = TAILQ_NEXT(c, link);
                if (!c->request.holds_budget)
                        continue;
                if (!budget_has_waiters(s->limits.budget) || clock_boottime_usec() - c->moved_usec < BLOCKING_USEC) {
                        progress_watch_budget(c);
                        continue;
                }
                if (state_may_say(&s->held_said_usec))
                        log_warn("http: max_buffer_bytes is used up; closing connections that do not read their "
                                 "responses");
                state_doom(c, "it did not read while the buffers were full");
        }
}

static void on_look(void *arg)
{
        struct http_server *s = arg;

        (void)progress_find_slowest(s, NULL);
        close_budget_blockers(s);
        progress_watch(s);
}

void progress_watch_budget(struct http_conn *c)
{
        c->request.holds_budget = true;
        if (loop_timer_due(c->server->look) == USEC_NEVER)
                loop_timer_in(c->server->look, LOOK_USEC);
}

void progress_watch(struct http_server *s)
{
        if (!s->look)
                s->look = loop_timer_new(s->loop, on_look, s);
        if (is_scarce(s) && loop_timer_due(s->look) == USEC_NEVER)
                loop_timer_in(s->look, LOOK_USEC);
}
