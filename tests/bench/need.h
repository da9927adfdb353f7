/* tests/bench/need.h: error handling for the benchmark's small programs, which exit at the first failure. */
#pragma once

#include <err.h>
#include <stdbool.h>

static inline void need(bool condition, const char *what)
{
        if (!condition)
                errx(1, "%s failed", what);
}
