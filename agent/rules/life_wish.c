/* agent/rules/life_wish.c: who wants another version of a secret, and why; several wishes are one (rule 3). */
#include "agent/rules/life.h"

/* Which of two wishes is fulfilled as the other would be, and more: sooner, or with what the other must not draw. */
static int rank(enum life_why why)
{
        switch (why) {
        case LIFE_WHY_NONE: return 0;
        case LIFE_WHY_TOKEN: return 2;
        case LIFE_WHY_CHANGED: return 3;
        case LIFE_WHY_REJECTED: return 4;
        default: return 1;
        }
}

/* A consumer may accept the version after all, and a reload may restore its parameters. */
static bool is_withdrawable(enum life_why why)
{
        return why == LIFE_WHY_REJECTED || why == LIFE_WHY_CHANGED;
}

void life_wish_unfulfilled(struct life *l)
{
        life_wish(l, l->in_flight_wish, 0);
        l->in_flight_wish = LIFE_WHY_NONE;
}

void life_wish(struct life *l, enum life_why why, uint64_t at_usec)
{
        enum life_why other = is_withdrawable(why) ? l->wish : why;

        if (l->pending.number > 0 && (why == LIFE_WHY_ROTATE || why == LIFE_WHY_SIGNAL))
                l->pending.next_wish = why;
        if (is_withdrawable(why) != is_withdrawable(l->wish) && rank(other) > rank(l->outranked))
                l->outranked = other;
        if (rank(why) <= rank(l->wish))
                return;
        l->wish = why;
        l->wish_usec = at_usec;
}

/* A change that a reject has outranked needs no record, because life_match() finds it again. */
static void withdraw(struct life *l, enum life_why why)
{
        if (l->in_flight_wish == why)
                l->in_flight_wish = l->outranked;
        if (l->wish == why)
                l->wish = l->outranked;
        if (!is_withdrawable(l->wish) && !is_withdrawable(l->in_flight_wish))
                l->outranked = LIFE_WHY_NONE;
}

void life_withdraw_reject(struct life *l)
{
        l->denied_usec = 0;
        l->denied_again = false;
        withdraw(l, LIFE_WHY_REJECTED);
}

void life_match(struct life *l, bool outdated)
{
        if (l->in_flight == LIFE_MINT)
                return;
        if (outdated)
                life_wish(l, LIFE_WHY_CHANGED, 0);
        else if (l->wish == LIFE_WHY_CHANGED)
                withdraw(l, LIFE_WHY_CHANGED);
}

/* How a request for the old ones failed says nothing about the new ones. */
void life_on_parameters(struct life *l)
{
        l->first_read_usec = USEC_NEVER;
        l->mint_failing = false;
        l->mint_retry_usec = 0;
        backoff_reset(&l->mint_backoff);
}

enum life_why life_open_wish(const struct life *l)
{
        enum life_why wish = rank(l->in_flight_wish) > rank(l->wish) ? l->in_flight_wish : l->wish;

        if (l->outranked == LIFE_WHY_ROTATE ||
            l->outranked == LIFE_WHY_SIGNAL) /* Unlike these, rejects are repeated. */
                return l->outranked;
        return wish == LIFE_WHY_TOKEN || wish == LIFE_WHY_CHANGED ? LIFE_WHY_NONE : wish;
}
