/* agent/rules/retry.h: when a failed request is repeated (LEASES.md, rule 4). */
#ifndef AGENT_RETRY_H
#define AGENT_RETRY_H

#include "agent/rules/instant.h"
#include "common/backoff.h"

#define RETRY_AFTER_MAX_USEC (300 * USEC_PER_SEC)

/* The back-off between failed renewals of a token or lease with this TTL. */
static inline struct backoff retry_renewal_backoff(uint64_t ttl_usec)
{
        return (struct backoff){.base_usec = usec_min(10 * USEC_PER_SEC, ttl_usec / 50),
                                .cap_usec = usec_min(300 * USEC_PER_SEC, ttl_usec / 10)};
}

/*
 * Returns the wait before the next attempt, which is at least backoff_usec. end_usec is the expiry of the token or lease that
 * depends on the request, or USEC_NEVER. Retry-After may use up only half of the time until then.
 */
static inline uint64_t retry_wait_usec(uint64_t now_usec, uint64_t backoff_usec, uint64_t retry_after_usec, uint64_t end_usec)
{
        if (end_usec > now_usec)
                retry_after_usec = usec_min(retry_after_usec, usec_sub(end_usec, now_usec) / 2);
        return usec_max(backoff_usec, usec_min(retry_after_usec, RETRY_AFTER_MAX_USEC));
}

#endif
