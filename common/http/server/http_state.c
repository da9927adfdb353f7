/* common/http/server/http_state.c: see http_state.h. */
#include "common/http/server/http_state.h"

#include "common/clock.h"
#include "common/log.h"
#include "common/loop/loop.h"

#define LINGER_USEC    USEC_PER_SEC
#define LINGERING_MAX  256 /* connections on their way out; the oldest goes before its time */
#define SAY_AGAIN_USEC (10 * USEC_PER_SEC)

/* --- the end of a turn --- */

void state_run_later(struct http_server *s)
{
        if (s->later)
                return;
        s->later = true;
        loop_defer(s->loop, s->on_later, s);
}

void state_go_on_later(struct http_conn *c)
{
        if (c->is_ready)
                return;
        c->is_ready = true;
        TAILQ_INSERT_TAIL(&c->server->ready, c, ready_link);
        state_run_later(c->server);
}

bool state_may_say(uint64_t *said_usec)
{
        uint64_t now = clock_boottime_usec();

        if (*said_usec && now - *said_usec < SAY_AGAIN_USEC)
                return false;
        *said_usec = now;
        return true;
}

/* --- lists --- */

static struct conn_list *list_of(struct http_conn *c, enum conn_state state)
{
        struct http_server *s = c->server;

        switch (state) {
        case CONN_IDLE: return &s->idle;
        case CONN_HEAD:
        case CONN_BODY: return &s->receiving;
        case CONN_BUSY:
        case CONN_STREAM:
        case CONN_FLUSH: return &s->busy;
        case CONN_LINGER: return &s->lingering;
        case CONN_DOOMED: return &s->doomed;
        }
        return NULL;
}

static bool counts(const struct http_conn *c, const struct conn_list *list)
{
        return list && list != &c->server->lingering && list != &c->server->doomed;
}

static bool too_many_linger(const struct http_server *s)
{
        const struct http_limits *l = &s->limits;

        if (l->closing_max == 0)
                return s->lingering_len > LINGERING_MAX;
        return s->lingering_len > 0 && s->conns + s->lingering_len > l->conns_max + l->conns_kept + l->closing_max;
}

static void enter_list(struct http_conn *c, struct conn_list *list)
{
        struct http_server *s = c->server;

        if (c->list == list)
                return;
        s->lingering_len -= c->list == &s->lingering;
        s->lingering_len += list == &s->lingering;
        s->conns += counts(c, list);
        s->conns -= counts(c, c->list);
        if (c->user)
                c->user->used = c->user->used + counts(c, list) - counts(c, c->list);
        s->kept_len += c->is_kept && counts(c, list);
        s->kept_len -= c->is_kept && counts(c, c->list);
        if (c->list)
                TAILQ_REMOVE(c->list, c, link);
        if (list)
                TAILQ_INSERT_TAIL(list, c, link);
        c->list = list;
        if (s->draining)
                state_run_later(s); /* it may have been the last */
        if (too_many_linger(s))
                state_doom(TAILQ_FIRST(&s->lingering), "too many connections are closing");
}

void state_set_turn(struct http_conn *c, enum conn_turn turn)
{
        struct http_server *s = c->server;
        enum conn_turn before = c->turn;

        if (before == TURN_AWAITED)
                TAILQ_REMOVE(&s->waiting, c, turn_link);
        if (before == TURN_TAKEN)
                TAILQ_REMOVE(&s->shaking, c, turn_link);
        if (turn == TURN_AWAITED)
                TAILQ_INSERT_TAIL(&s->waiting, c, turn_link);
        if (turn == TURN_TAKEN)
                TAILQ_INSERT_TAIL(&s->shaking, c, turn_link);
        s->shaking_len += turn == TURN_TAKEN;
        s->shaking_len -= before == TURN_TAKEN;
        c->turn = turn;
        if (before == TURN_TAKEN && !TAILQ_EMPTY(&s->waiting))
                state_run_later(s); /* the next one takes it */
}

/* --- deadlines --- */

static uint64_t after(uint64_t now, uint64_t usec)
{
        return usec < USEC_NEVER - now ? now + usec : USEC_NEVER;
}

static uint64_t first_request_usec(const struct http_conn *c)
{
        uint64_t usec = c->server->limits.receive_usec;

        return c->is_kept && c->rank != HTTP_RANK_KEPT && usec > KEPT_USEC ? KEPT_USEC : usec;
}

static uint64_t deadline_of(const struct http_conn *c, enum conn_state state)
{
        const struct http_limits *l = &c->server->limits;

        switch (state) {
        case CONN_IDLE: return after(c->moved_usec, c->fresh ? first_request_usec(c) : l->idle_usec);
        case CONN_HEAD:
        case CONN_BODY: return c->fresh ? c->deadline_usec : after(c->request_usec, l->receive_usec);
        case CONN_BUSY:
        case CONN_FLUSH: return after(c->request_usec, l->request_usec);
        case CONN_LINGER: return after(clock_boottime_usec(), LINGER_USEC);
        case CONN_STREAM:
        case CONN_DOOMED: return USEC_NEVER;
        }
        return USEC_NEVER;
}

/*
 * The one timer of a connection is only ever moved to an earlier time here; when it fires too early it is armed for the real
 * deadline. A connection under load therefore touches neither the heap nor the kernel's timer.
 */
void state_set_deadline(struct http_conn *c, uint64_t boottime_usec)
{
        c->deadline_usec = boottime_usec;
        if (boottime_usec < loop_timer_due(c->timer))
                loop_timer_at(c->timer, boottime_usec);
}

/* --- the state itself --- */

void state_set(struct http_conn *c, enum conn_state state)
{
        if (c->state == CONN_DOOMED)
                return;
        if (state == CONN_IDLE)
                c->moved_usec = clock_boottime_usec();
        state_set_deadline(c, deadline_of(c, state));
        c->state = state;
        enter_list(c, list_of(c, state));
}

void state_heard(struct http_conn *c)
{
        c->moved_usec = clock_boottime_usec();
        if (c->list != &c->server->receiving)
                return;
        TAILQ_REMOVE(c->list, c, link);
        TAILQ_INSERT_TAIL(c->list, c, link);
}

/*
 * Each connection is bounded by itself, yet thousands at their bound are more than any memory. Counted are bytes that wait to
 * be read by a client and room for what it sends beyond the first IN_FIRST. One on its way out does not count any more.
 */
void state_count_held(struct http_conn *c)
{
        size_t held = c->in.cap > IN_FIRST ? c->in.cap - IN_FIRST : 0;

        held = c->state == CONN_DOOMED ? 0 : held + io_held(&c->io);
        c->server->held += held - c->held;
        c->held = held;
}

void state_doom(struct http_conn *c, const char *why)
{
        if (c->state == CONN_DOOMED)
                return;
        if (log_enabled(LOG_LEVEL_DEBUG))
                log_debug("http: connection closed: %s", why);
        state_set(c, CONN_DOOMED);
        state_count_held(c);
        state_set_turn(c, TURN_NONE);
        io_stop(&c->io);
        loop_timer_cancel(c->timer);
        state_run_later(c->server);
}

void state_leave(struct http_conn *c)
{
        enter_list(c, NULL);
        if (c->is_ready)
                TAILQ_REMOVE(&c->server->ready, c, ready_link);
        c->is_ready = false;
}
