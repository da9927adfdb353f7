/* common/clock.h: the three clocks, and times as people write them. All in microseconds. */
#ifndef COMMON_CLOCK_H
#define COMMON_CLOCK_H

#include <stddef.h>
#include <stdint.h>

#define USEC_PER_SEC  UINT64_C(1000000)
#define USEC_PER_MSEC UINT64_C(1000)
#define USEC_NEVER    UINT64_MAX

#define CLOCK_TEXT_LEN 32

static inline uint64_t usec_min(uint64_t a, uint64_t b)
{
        return a < b ? a : b;
}

static inline uint64_t usec_max(uint64_t a, uint64_t b)
{
        return a > b ? a : b;
}

uint64_t clock_boottime_usec(void);  /* counts through a suspend; leases live by it */
uint64_t clock_realtime_usec(void);  /* the wall clock; certificates live by it */
uint64_t clock_monotonic_usec(void); /* for durations in metrics */
const char *clock_rfc3339(uint64_t realtime_usec, char buf[CLOCK_TEXT_LEN]); /* "2026-11-24T06:49:32Z"; returns buf */
int clock_parse_rfc3339(const char *text, uint64_t *ret_realtime_usec); /* fraction and offset accepted; -EINVAL, also before 1970 */
/* Names this boot: CLOCK_BOOTTIME values of another one mean nothing here. Borrowed for ever; "" where the kernel tells none. */
const char *clock_boot_id(void);

#endif
