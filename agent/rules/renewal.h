/*
 * agent/rules/renewal.h: the fractions of a TTL at which leases, tokens and certificates are renewed or replaced (LEASES.md).
 * `random` is uniform in [0,1). It spreads out the requests for things that were issued together.
 */
#ifndef AGENT_RENEWAL_H
#define AGENT_RENEWAL_H

#include <stdint.h>

#include "agent/rules/instant.h"

/* What has a fixed lifetime, such as a certificate, is issued again after this fraction of it, plus or minus the jitter. */
#define RENEWAL_REISSUE        (2.0 / 3)
#define RENEWAL_REISSUE_JITTER 0.05

#define RENEWAL_LATEST 0.9 /* A lease that cannot be renewed is replaced by this fraction of its TTL. */

/* A lease or token is renewed after 60 to 70 % of its remaining time. */
static inline uint64_t renewal_wait_usec(uint64_t left_usec, double random)
{
        return usec_fraction(left_usec, 0.6 + random / 10);
}

static inline uint64_t renewal_reissue_usec(uint64_t lifetime_usec, double random)
{
        return usec_fraction(lifetime_usec, RENEWAL_REISSUE + (2 * random - 1) * RENEWAL_REISSUE_JITTER);
}

/* A lease that cannot be renewed is replaced when 10 to 30 % of its TTL remains. */
static inline uint64_t renewal_replacement_lead_usec(uint64_t ttl_usec, double random)
{
        return usec_fraction(ttl_usec, 0.1 + random / 5);
}

/* If renewals fail, a lease or token is replaced when the last tenth of its TTL begins. Return: the length of that tenth. */
static inline uint64_t renewal_last_tenth_usec(uint64_t ttl_usec)
{
        return ttl_usec / 10;
}

#endif
