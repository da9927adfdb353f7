/* agent/rules/instant.h: now, as the pure modules see it: both clocks and one draw of chance. */
#ifndef AGENT_INSTANT_H
#define AGENT_INSTANT_H

#include <stdint.h>

#include "common/clock.h"
#include "common/parse.h"

struct instant {
        uint64_t boot_usec; /* CLOCK_BOOTTIME: leases and tokens (rule 13) */
        uint64_t wall_usec; /* CLOCK_REALTIME: certificates */
        double random;      /* uniform in [0,1) */
};

static inline uint64_t usec_add(uint64_t a, uint64_t b)
{
        return a > USEC_NEVER - b ? USEC_NEVER : a + b;
}

/* a less b; nothing where b is more. */
static inline uint64_t usec_sub(uint64_t a, uint64_t b)
{
        return a > b ? a - b : 0;
}

static inline uint64_t usec_fraction(uint64_t usec, double fraction)
{
        return (uint64_t)((double)usec * fraction);
}

/* A point of the wall clock, seen from the boot clock: what timers are armed with. Past points give "now". */
static inline uint64_t instant_wall_to_boot(struct instant now, uint64_t wall_usec)
{
        if (wall_usec == USEC_NEVER)
                return USEC_NEVER;
        return usec_add(now.boot_usec, usec_sub(wall_usec, now.wall_usec));
}

#endif
