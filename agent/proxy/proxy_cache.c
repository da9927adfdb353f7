/* agent/proxy/proxy_cache.c: keeps KV responses until they are too old to be served even during an outage. */
#include "agent/proxy/proxy_cache.h"

#include <string.h>
#include <sys/queue.h>

#include "agent/rules/instant.h"
#include "common/http/budget.h"
#include "common/loop/loop.h"
#include "common/mem.h"
#include "common/name_map.h"
#include "common/secret.h"

#define OVERHEAD   384 /* bytes for each entry, beside its texts */
#define SWEEP_USEC (60 * USEC_PER_SEC)

struct entry {
        TAILQ_ENTRY(entry) link;
        char *target, *subject;
        struct secret *body;
        uint64_t fetched_usec, useless_usec;
        size_t size;
};

struct proxy_cache {
        TAILQ_HEAD(, entry) entries; /* the least recently used first */
        struct name_map *by_target;
        struct budget *budget;
        struct loop_timer *timer;
        size_t size;
};

static void drop(struct proxy_cache *c, struct entry *e)
{
        TAILQ_REMOVE(&c->entries, e, link);
        name_map_remove(c->by_target, e->target);
        c->size -= e->size;
        mem_free(e->target);
        mem_free(e->subject);
        secret_free(e->body);
        mem_free(e);
}

static void sweep(void *arg)
{
        uint64_t now_usec = clock_boottime_usec();
        struct proxy_cache *c = arg;

        for (struct entry *e = TAILQ_FIRST(&c->entries), *next; e; e = next) {
                next = TAILQ_NEXT(e, link);
                if (e->useless_usec <= now_usec)
                        drop(c, e);
        }
        if (c->size > 0)
                loop_timer_in(c->timer, SWEEP_USEC);
}

static bool evict_one(void *arg)
{
        struct proxy_cache *c = arg;

        if (TAILQ_EMPTY(&c->entries))
                return false;
        drop(c, TAILQ_FIRST(&c->entries));
        return true;
}

struct proxy_cache *proxy_cache_new(struct loop *loop, struct budget *budget)
{
        struct proxy_cache *c = mem_new(sizeof(*c));

        TAILQ_INIT(&c->entries);
        c->budget = budget;
        budget_on_evict(budget, evict_one, c);
        c->by_target = name_map_new(8);
        c->timer = loop_timer_new(loop, sweep, c);
        return c;
}

struct proxy_cache *proxy_cache_free(struct proxy_cache *c)
{
        if (!c)
                return NULL;
        proxy_cache_drop_subject(c, NULL);
        name_map_free(c->by_target);
        loop_timer_free(c->timer);
        return mem_free(c);
}

void proxy_cache_put(struct proxy_cache *c, const char *target, const char *subject, const struct secret *body,
                     uint64_t ttl_usec)
{
        struct budget_claim *claim = budget_claim_new(c->budget, BUDGET_CACHE, 0, NULL, NULL);
        size_t size = strlen(target) + strlen(subject) + secret_len(body) + OVERHEAD;
        struct entry *e;

        proxy_cache_drop(c, target);
        if (!budget_claim_grow(claim, size)) {
                budget_claim_free(claim);
                return;
        }
        e = mem_new(sizeof(*e));
        *e = (struct entry){.target = mem_strdup(target),
                            .subject = mem_strdup(subject),
                            .body = secret_new_from(secret_bytes(body), secret_len(body)),
                            .fetched_usec = clock_boottime_usec(),
                            .size = size};
        e->useless_usec = usec_add(e->fetched_usec, usec_add(ttl_usec, PROXY_STALE_USEC));
        budget_claim_attach(claim, size, e->body);
        TAILQ_INSERT_TAIL(&c->entries, e, link);
        name_map_put(c->by_target, e->target, e);
        c->size += e->size;
        if (loop_timer_due(c->timer) == USEC_NEVER)
                loop_timer_in(c->timer, SWEEP_USEC);
}

const struct secret *proxy_cache_get(struct proxy_cache *c, const char *target, uint64_t age_usec)
{
        struct entry *e = name_map_get(c->by_target, target);

        if (!e || clock_boottime_usec() - e->fetched_usec >= age_usec)
                return NULL;
        TAILQ_REMOVE(&c->entries, e, link);
        TAILQ_INSERT_TAIL(&c->entries, e, link);
        return e->body;
}

void proxy_cache_drop(struct proxy_cache *c, const char *target)
{
        struct entry *e = name_map_get(c->by_target, target);

        if (e)
                drop(c, e);
}

void proxy_cache_drop_subject(struct proxy_cache *c, const char *subject)
{
        for (struct entry *e = TAILQ_FIRST(&c->entries), *next; e; e = next) {
                next = TAILQ_NEXT(e, link);
                if (!subject || strcmp(e->subject, subject) == 0)
                        drop(c, e);
        }
}

size_t proxy_cache_bytes(const struct proxy_cache *c)
{
        return c->size;
}
