/* common/http/budget.c: decides which claim gets memory next. */
#include "common/http/budget.h"

#include "common/loop/loop.h"
#include "common/mem.h"
#include "common/secret.h"
#include "common/tally.h"

#define RESERVE_PARTS 8
#define MAPPED_SIZE   ((size_t)1 << 20) /* Larger blocks do not come from the heap; see mem_setup(). */

struct budget_claim {
        struct secret_watch watch; /* It must be the first member. */
        struct budget *budget;
        enum budget_kind kind;
        struct tally *user; /* Its bytes in the pool. The cache counts as one user. */
        size_t size;
        size_t wanted; /* The size that it waits for, or 0. */
        bool is_open_ended;
        TAILQ_ENTRY(budget_claim) link;
        void (*on_granted)(void *arg);
        void *arg;
};

struct budget {
        size_t pool_max, pool_used;
        size_t freed_in_heap; /* Bytes since the heap was last trimmed. */
        struct budget_claim *overflow;
        struct budget_claim *growing;       /* The one open-ended claim that may grow, or NULL. */
        TAILQ_HEAD(, budget_claim) waiting; /* The oldest is first. */
        struct tallies users;
        struct tally *cache;
        struct loop_timer *timer;
        bool (*evict_one)(void *arg);
        void *evict_arg;
};

static void serve_soon(struct budget *b)
{
        if (budget_has_waiters(b))
                loop_timer_in(b->timer, 0);
}

static void set_size(struct budget_claim *c, size_t size)
{
        struct budget *b = c->budget;

        if (c != b->overflow) {
                b->pool_used += size - c->size;
                c->user->used += size - c->size;
        }
        c->size = size;
        /* A mapped block cannot reuse free heap, so the process would keep both. */
        if (size > 2 * MAPPED_SIZE && b->freed_in_heap > MAPPED_SIZE) {
                b->freed_in_heap = 0;
                mem_trim();
        }
}

static void stop_waiting(struct budget_claim *c)
{
        if (c->wanted > 0)
                TAILQ_REMOVE(&c->budget->waiting, c, link);
        c->wanted = 0;
}

static size_t user_max(const struct budget *b)
{
        return b->pool_max - b->pool_max / RESERVE_PARTS;
}

static bool fits(const struct budget_claim *c, size_t more, size_t evicted)
{
        const struct budget *b = c->budget;
        size_t own = c->user->used - (c->user == b->cache ? evicted : 0);

        return b->pool_used - evicted + more <= b->pool_max && own + more <= user_max(b);
}

static bool awaits_turn(const struct budget_claim *c)
{
        return c->is_open_ended && c->budget->growing && c->budget->growing != c;
}

static void end_turn(const struct budget_claim *c)
{
        if (c->budget->growing == c)
                c->budget->growing = NULL;
}

/* Nothing is evicted unless that can make enough room. */
static bool grow_in_pool(struct budget_claim *c, size_t size)
{
        struct budget *b = c->budget;

        if (awaits_turn(c))
                return false;
        while (!fits(c, size - c->size, 0))
                if (!fits(c, size - c->size, b->cache->used) || !b->evict_one(b->evict_arg))
                        return false;
        if (c->is_open_ended)
                b->growing = c;
        set_size(c, size);
        return true;
}

static bool grow_in_overflow(struct budget_claim *c, size_t size)
{
        if (c->kind != BUDGET_RESPONSE || (c->budget->overflow && c->budget->overflow != c))
                return false;
        set_size(c, 0);
        c->budget->overflow = c;
        set_size(c, size);
        return true;
}

/*
 * A claim passes those that wait only if its user stays within the reserve, and keeps room for its own oldest waiting body.
 * Otherwise small claims would starve a large one. The growing claim always passes, because the others may need its memory.
 */
static bool may_overtake(const struct budget_claim *c, size_t size)
{
        const struct budget *b = c->budget;
        size_t used = c->user->used + size - c->size;

        if (c == b->growing)
                return true;
        if (used > b->pool_max / RESERVE_PARTS)
                return false;
        for (const struct budget_claim *w = TAILQ_FIRST(&b->waiting); w && w != c; w = TAILQ_NEXT(w, link))
                if (w->user == c->user && w->kind == BUDGET_BODY)
                        return used + w->wanted - w->size <= user_max(b);
        return true;
}

/* Returns the oldest waiting claim of the user that has the least. */
static struct budget_claim *next_in_line(const struct budget *b, bool only_responses)
{
        struct budget_claim *c, *best = NULL;

        TAILQ_FOREACH (c, &b->waiting, link)
                if ((!only_responses || c->kind == BUDGET_RESPONSE) && !awaits_turn(c) &&
                    (!best || c->user->used < best->user->used))
                        best = c;
        return best;
}

static void end_wait(struct budget_claim *c)
{
        stop_waiting(c);
        c->on_granted(c->arg);
}

static void serve(void *arg)
{
        struct budget *b = arg;
        struct budget_claim *c = next_in_line(b, true), *next;

        if (c && grow_in_overflow(c, c->wanted))
                end_wait(c);
        while ((c = next_in_line(b, false)) && grow_in_pool(c, c->wanted))
                end_wait(c);
        for (c = TAILQ_FIRST(&b->waiting); c; c = next) {
                next = TAILQ_NEXT(c, link);
                if (may_overtake(c, c->wanted) && grow_in_pool(c, c->wanted))
                        end_wait(c);
        }
}

struct budget *budget_new(struct loop *loop, size_t total)
{
        struct budget *b = mem_new(sizeof(*b));

        b->pool_max = total / 2;
        TAILQ_INIT(&b->waiting);
        b->cache = tally_ref(&b->users, 0, "cache");
        b->timer = loop_timer_new(loop, serve, b);
        return b;
}

struct budget *budget_free(struct budget *b)
{
        if (!b)
                return NULL;
        tally_unref(b->cache);
        loop_timer_free(b->timer);
        return mem_free(b);
}

void budget_on_evict(struct budget *b, bool (*evict_one)(void *arg), void *arg)
{
        b->evict_one = evict_one;
        b->evict_arg = arg;
}

size_t budget_response_max(const struct budget *b)
{
        return b->pool_max;
}

bool budget_has_waiters(const struct budget *b)
{
        return !TAILQ_EMPTY(&b->waiting);
}

bool budget_is_short(const struct budget *b)
{
        return next_in_line(b, false) != NULL;
}

struct budget_claim *budget_claim_new(struct budget *b, enum budget_kind kind, uid_t uid, void (*on_granted)(void *arg),
                                      void *arg)
{
        struct budget_claim *c = mem_new(sizeof(*c));

        *c = (struct budget_claim){.budget = b, .kind = kind, .on_granted = on_granted, .arg = arg};
        c->user = kind == BUDGET_CACHE ? tally_ref(&b->users, 0, b->cache->name) : tally_ref(&b->users, uid, "");
        return c;
}

struct budget_claim *budget_claim_free(struct budget_claim *c)
{
        if (!c)
                return NULL;
        if (c->size < 2 * MAPPED_SIZE)
                c->budget->freed_in_heap += c->size;
        stop_waiting(c);
        end_turn(c);
        set_size(c, 0);
        if (c->budget->overflow == c)
                c->budget->overflow = NULL;
        serve_soon(c->budget);
        tally_unref(c->user);
        return mem_free(c);
}

bool budget_claim_grow(struct budget_claim *c, size_t size)
{
        struct budget *b = c->budget;

        if (size <= c->size)
                return true;
        if (c == b->overflow)
                return grow_in_overflow(c, size);
        if (c->wanted > 0)
                return false;
        if ((!budget_has_waiters(b) || may_overtake(c, size)) && grow_in_pool(c, size))
                return true;
        if (c->kind != BUDGET_CACHE) {
                c->wanted = size;
                TAILQ_INSERT_TAIL(&b->waiting, c, link);
                serve_soon(b);
        }
        return false;
}

void budget_claim_open_end(struct budget_claim *c)
{
        c->is_open_ended = true;
}

bool budget_claim_waits(const struct budget_claim *c)
{
        return c && c->wanted > 0;
}

static void on_secret_freed(struct secret_watch *watch)
{
        budget_claim_free((struct budget_claim *)watch);
}

void budget_claim_attach(struct budget_claim *c, size_t size, const struct secret *s)
{
        struct budget *b = c->budget;

        stop_waiting(c);
        end_turn(c);
        if (size > c->size)
                size = c->size;
        if (b->overflow == c && fits(c, size, 0)) { /* The next response need not wait until this one has been read. */
                c->size = 0;
                b->overflow = NULL;
        }
        set_size(c, size);
        serve_soon(b);
        c->watch.on_free = on_secret_freed;
        secret_watch(s, &c->watch);
}

size_t budget_size_of_grown(size_t len)
{
        return len + (len < MAPPED_SIZE / 2 ? len : MAPPED_SIZE / 2);
}
