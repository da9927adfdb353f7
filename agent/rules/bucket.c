/* agent/rules/bucket.c: the mint budget of one secret (rule 5). Pure. */
#include "agent/rules/bucket.h"

#include "agent/rules/instant.h"

#define REFILL_FASTEST_USEC USEC_PER_SEC
#define REFILL_SLOWEST_USEC (60 * USEC_PER_SEC)
#define SHUT_LONGEST_USEC   (300 * USEC_PER_SEC) /* as long as a Retry-After is honoured */

static double tokens_at(const struct bucket *b, uint64_t now_usec)
{
        double tokens = b->tokens + (double)usec_sub(now_usec, b->at_usec) / (double)b->interval_usec;

        return tokens > b->burst ? b->burst : tokens;
}

static void settle(struct bucket *b, uint64_t now_usec)
{
        b->tokens = tokens_at(b, now_usec);
        b->at_usec = usec_max(b->at_usec, now_usec);
}

/* Until the life of a lease is known it refills at the slowest pace. */
void bucket_init(struct bucket *b, unsigned burst, uint64_t now_usec)
{
        *b = (struct bucket){
                .burst = burst > 0 ? burst : 1,
                .tokens = burst > 0 ? burst : 1,
                .interval_usec = REFILL_SLOWEST_USEC,
                .at_usec = now_usec,
        };
}

static void shut_until(struct bucket *b, uint64_t until_usec)
{
        b->shut_usec = usec_max(b->shut_usec, until_usec);
        if (b->pause_usec)
                *b->pause_usec = usec_max(*b->pause_usec, until_usec);
}

void bucket_adopt(struct bucket *b, uint64_t now_usec, const struct bucket *saved, bool is_new)
{
        uint64_t shut = usec_min(saved->shut_usec, usec_add(now_usec, SHUT_LONGEST_USEC));
        uint64_t at = usec_min(saved->at_usec, usec_max(now_usec, shut));
        double tokens = saved->tokens < 0 ? 0 : saved->tokens > b->burst ? b->burst : saved->tokens;

        shut_until(b, shut);
        if (!is_new && (at < b->at_usec || (at == b->at_usec && tokens >= b->tokens)))
                return;
        b->interval_usec = usec_min(usec_max(saved->interval_usec, REFILL_FASTEST_USEC), REFILL_SLOWEST_USEC);
        b->tokens = tokens;
        b->at_usec = at;
}

void bucket_set_life(struct bucket *b, uint64_t now_usec, uint64_t life_usec)
{
        uint64_t interval = life_usec / 10 * 6;

        settle(b, now_usec);
        b->interval_usec = usec_min(usec_max(interval, REFILL_FASTEST_USEC), REFILL_SLOWEST_USEC);
}

uint64_t bucket_ready(const struct bucket *b, uint64_t now_usec, enum bucket_class c)
{
        double need = c == BUCKET_WISH && b->burst > 1 ? 2 : 1;
        double tokens = tokens_at(b, now_usec);
        uint64_t at = now_usec;

        if (tokens < need - 1e-9)
                at = usec_add(now_usec, (uint64_t)((need - tokens) * (double)b->interval_usec) + 1);
        return usec_max(at, b->pause_usec ? *b->pause_usec : b->shut_usec);
}

void bucket_take(struct bucket *b, uint64_t now_usec)
{
        settle(b, now_usec);
        b->tokens = b->tokens >= 1 ? b->tokens - 1 : 0;
}

void bucket_give_back(struct bucket *b, uint64_t now_usec)
{
        settle(b, now_usec);
        b->tokens = b->tokens + 1 > b->burst ? b->burst : b->tokens + 1;
}

void bucket_empty_until(struct bucket *b, uint64_t now_usec, uint64_t until_usec)
{
        settle(b, now_usec);
        shut_until(b, until_usec);
        b->tokens = 1; /* the one that may be drawn when it opens again */
        b->at_usec = usec_max(until_usec, now_usec);
}
