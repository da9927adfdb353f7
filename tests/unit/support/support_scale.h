/* tests/unit/support/support_scale.h: lets a test that repeats at scale do less by default. */
#ifndef TESTS_UNIT_SUPPORT_SCALE_H
#define TESTS_UNIT_SUPPORT_SCALE_H

#include <stdbool.h>
#include <stdlib.h>
#include <string.h>

/* UNIT_FULL=1 selects every seed and every size. CI sets it. */
static inline bool is_full_run(void)
{
        const char *value = getenv("UNIT_FULL");

        return value && strcmp(value, "1") == 0;
}

#endif
