/* common/http/server/http_share.c: see http_share.h. */
#include "common/http/server/http_share.h"

#include "common/clock.h"
#include "common/http/server/http_progress.h"
#include "common/http/server/http_state.h"
#include "common/log.h"
#include "common/mem.h"
#include "common/sys/unixsock.h"

#define SLOW_USEC USEC_PER_SEC         /* who sends a request for longer may be evicted */
#define MUTE_USEC (50 * USEC_PER_MSEC) /* and who says nothing for so long: a request comes in one piece */
#define CROWD     64                   /* so many are more than one turn accepts: the first of them had its chance */

static bool share_is_used_up(const struct http_server *s, const struct peer *peer, enum http_rank rank)
{
        const struct http_limits *l = &s->limits;

        if (!peer || l->conns_reserve == 0 || rank == HTTP_RANK_KEPT)
                return false;
        return tally_used(&s->users, peer->uid, "") >=
               (rank == HTTP_RANK_STRANGER ? l->conns_reserve : l->conns_max - l->conns_reserve);
}

/* May c be evicted for a new connection with a rule, whose user has `mine` already? */
static bool yields(const struct http_conn *c, size_t mine)
{
        if (!c->peer || c->is_kept || c->rank == HTTP_RANK_KEPT)
                return false;
        return c->rank == HTTP_RANK_STRANGER || c->user->used > mine + 1;
}

/* First those without a rule, then those of the user with the most; idle ones before busy ones. */
static struct http_conn *find_greedy(struct http_server *s, const struct peer *peer)
{
        struct conn_list *lists[] = {&s->idle, &s->receiving, &s->busy};
        size_t mine = tally_used(&s->users, peer->uid, "");
        struct http_conn *c, *found = NULL;

        for (size_t i = 0; i < array_len(lists); i++)
                TAILQ_FOREACH (c, lists[i], link)
                        if (yields(c, mine) && (!found || c->rank < found->rank ||
                                                (c->rank == found->rank && c->user->used > found->user->used)))
                                found = c;
        return found;
}

static struct http_conn *first_of(const struct conn_list *list)
{
        struct http_conn *c;

        TAILQ_FOREACH (c, list, link)
                if (!c->is_kept)
                        return c;
        return NULL;
}

static bool is_crowd(const struct http_server *s)
{
        const struct conn_list *lists[] = {&s->idle, &s->receiving};
        const struct http_conn *c;
        unsigned n = 0;

        for (size_t i = 0; i < array_len(lists); i++)
                TAILQ_FOREACH (c, lists[i], link)
                        if (++n > CROWD)
                                return true;
        return false;
}

/*
 * The one from whom nothing has come for the longest, between two requests or amid one: in a flood of half-sent requests those are
 * the flood's, while clients that use their connections stay. Where places are few, who has just been heard keeps his until his
 * request is answered.
 */
static struct http_conn *find_silent(struct http_server *s)
{
        struct http_conn *idle = first_of(&s->idle), *c = first_of(&s->receiving);
        uint64_t now = clock_boottime_usec();

        if (!c || (idle && idle->moved_usec <= c->moved_usec))
                c = idle;
        if (!c || now - c->moved_usec >= MUTE_USEC || is_crowd(s))
                return c;
        TAILQ_FOREACH (c, &s->receiving, link)
                if (!c->is_kept && now - c->request_usec >= SLOW_USEC)
                        return c;
        return idle && !idle->fresh ? idle : NULL;
}

static bool evict_one(struct http_server *s, const struct peer *peer, enum http_rank rank)
{
        struct http_conn *c = progress_find_stalled(s);

        if (!c && s->limits.evict_idle)
                c = find_silent(s);
        if (!c && peer && s->handler.rank && rank == HTTP_RANK_ENTITLED)
                c = find_greedy(s, peer);
        if (!c)
                return false;
        state_doom(c, "it was evicted for a new connection");
        return true;
}

/* A place beside the others: for peers of the first rank, and for requests that tell whether all is well. */
static bool has_kept_place(struct http_server *s, enum http_rank rank)
{
        struct http_conn *c;

        if (!s->handler.is_vital && rank != HTTP_RANK_KEPT)
                return false;
        if (s->kept_len < s->limits.conns_kept)
                return true;
        TAILQ_FOREACH (c, &s->idle, link)
                if (c->is_kept && c->rank != HTTP_RANK_KEPT &&
                    clock_boottime_usec() - c->request_usec >= KEPT_USEC / 2) {
                        state_doom(c, "it was evicted for a new connection");
                        return true;
                }
        return false;
}

enum share_place share_find(struct http_server *s, const struct peer *peer, enum http_rank rank)
{
        if (share_is_used_up(s, peer, rank))
                return SHARE_NONE;
        progress_watch(s);
        if (s->conns - s->kept_len < s->limits.conns_max)
                return SHARE_COMMON;
        if (state_may_say(&s->full_said_usec))
                log_warn("http: all %u connections are in use; %s", s->limits.conns_max,
                         s->limits.evict_idle ? "closing stalled connections and those idle the longest"
                                              : "new ones are refused");
        if (rank != HTTP_RANK_KEPT && evict_one(s, peer, rank))
                return SHARE_COMMON;
        return has_kept_place(s, rank) ? SHARE_KEPT : SHARE_NONE;
}

bool share_allows(const struct http_conn *c, const struct http_request *r)
{
        const struct http_server *s = c->server;

        return !c->is_kept || c->rank == HTTP_RANK_KEPT || (s->handler.is_vital && s->handler.is_vital(r, s->arg));
}
