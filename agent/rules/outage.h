/*
 * agent/rules/outage.h: the pace during and after an outage (LEASES.md, rule 4). A whole fleet waits for the same Vault,
 * so only what is urgent may hurry. Pure. A deadline is the start of the last tenth of a lease or token; all times are
 * CLOCK_BOOTTIME.
 */
#ifndef AGENT_OUTAGE_H
#define AGENT_OUTAGE_H

#include "agent/rules/instant.h"

#define OUTAGE_PROBE_USEC      (2 * USEC_PER_SEC) /* With this interval, urgent work resumes within 5 s. */
#define OUTAGE_PROBE_SLOW_USEC (30 * USEC_PER_SEC)
#define OUTAGE_URGENT_USEC     (60 * USEC_PER_SEC) /* Work is urgent from this long before its deadline. */
#define OUTAGE_SPREAD_USEC     USEC_PER_SEC        /* Even urgent work is spread over this long. */

static inline uint64_t outage_urgent_usec(uint64_t deadline_usec)
{
        return deadline_usec == USEC_NEVER ? USEC_NEVER : usec_sub(deadline_usec, OUTAGE_URGENT_USEC);
}

/*
 * The wait before the next health probe. It grows with the outage, so that the end of a short one is noticed soon, and
 * it ends before something becomes urgent. Jitter separates agents that lost Vault at the same moment, and keeps the
 * last probe before a lease expires from always being a whole interval early.
 */
static inline uint64_t outage_probe_wait_usec(struct instant now, uint64_t since_usec, uint64_t urgent_usec)
{
        uint64_t wait = usec_min(usec_sub(now.boot_usec, since_usec) / 4, OUTAGE_PROBE_SLOW_USEC);

        wait = usec_min(wait, usec_sub(urgent_usec, now.boot_usec));
        return usec_max(usec_sub(wait, (uint64_t)(now.random * OUTAGE_PROBE_USEC)), OUTAGE_PROBE_USEC);
}

/*
 * When to send a request that came due during an outage of outage_usec. The backlog grows with the outage, so twice its
 * length is enough to absorb it, and a secret does not stay stale for hours after an outage of seconds.
 */
static inline uint64_t outage_resume_usec(struct instant now, uint64_t deadline_usec, uint64_t outage_usec)
{
        uint64_t slack = usec_sub(deadline_usec, now.boot_usec), spread = OUTAGE_SPREAD_USEC;

        if (slack < OUTAGE_SPREAD_USEC)
                return now.boot_usec;
        if (slack > OUTAGE_URGENT_USEC)
                spread = usec_max(spread, usec_min(slack / 2, usec_add(outage_usec, outage_usec)));
        return usec_add(now.boot_usec, (uint64_t)(now.random * (double)spread));
}

#endif
