/* tests/unit/support/support_wait.h: how long a test waits for a condition before it fails. */
#ifndef TESTS_UNIT_SUPPORT_WAIT_H
#define TESTS_UNIT_SUPPORT_WAIT_H

#include <stdbool.h>
#include <stdint.h>
#include <time.h>

#include "common/clock.h"

/* This limit only ends a test that would hang, so it is far above what a busy machine needs. No assertion may rely on it. */
#define GIVE_UP_SEC  60
#define GIVE_UP_USEC (GIVE_UP_SEC * USEC_PER_SEC)

/* These two use the real clock, also in a program that simulates common/clock.h. */
static inline uint64_t give_up_time(void)
{
        struct timespec now;

        clock_gettime(CLOCK_MONOTONIC, &now);
        return (uint64_t)now.tv_sec + GIVE_UP_SEC;
}

static inline bool has_given_up(uint64_t end)
{
        return give_up_time() - GIVE_UP_SEC > end;
}

#endif
