/* common/http/server/http_held.c: see http_held.h. */
#include "common/http/server/http_held.h"

#include "common/clock.h"
#include "common/http/server/http_progress.h"
#include "common/http/server/http_state.h"
#include "common/log.h"
#include "common/mem.h"

#define SLOW_USEC USEC_PER_SEC /* who receives for longer may be evicted */

static bool is_over(struct http_server *s)
{
        size_t max = s->limits.held_max;

        if (max == 0 || s->held <= max)
                return false;
        if (state_may_say(&s->held_said_usec))
                log_warn("http: more than %zu KiB are buffered for slow clients; closing the slowest connections",
                         max >> 10);
        return true;
}

static bool is_slow(const struct http_conn *c, uint64_t now)
{
        return c->held > 0 && now - c->request_usec >= SLOW_USEC;
}

/* First the slow one that was silent for the longest amid a request, then connections that have not said one yet (handshakes). */
bool held_has_room(struct http_conn *c)
{
        struct http_server *s = c->server;
        struct conn_list *lists[] = {&s->receiving, &s->idle};
        uint64_t now = clock_boottime_usec();
        struct http_conn *other, *next;

        for (size_t i = 0; i < array_len(lists); i++) {
                for (other = TAILQ_FIRST(lists[i]); other && is_over(s); other = next) {
                        next = TAILQ_NEXT(other, link);
                        if (other != c && is_slow(other, now))
                                state_doom(other, "it sent too slowly while the buffers were full");
                }
        }
        return !is_over(s);
}

/*
 * By progress, not by age: a slow reader that takes bytes stays as long as there is one that takes none. Last, connections go that
 * have sent more than they were answered: what they pipelined is held for them.
 */
void held_trim(struct http_conn *c)
{
        struct http_server *s = c->server;
        struct http_conn *other, *next;

        while (is_over(s) && (other = progress_find_slowest(s, c)))
                state_doom(other, "it read too slowly while the buffers were full");
        for (other = TAILQ_FIRST(&s->busy); other && is_over(s); other = next) {
                next = TAILQ_NEXT(other, link);
                if (other != c && other->held > 0)
                        state_doom(other, "it pipelined too much while the buffers were full");
        }
        if (is_over(s) && c->state == CONN_FLUSH)
                state_doom(c, "it read too slowly while the buffers were full");
}
