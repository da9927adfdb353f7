/*
 * tests/unit/support/support_stepped_turns.c: makes turn_for() move the clock of support_clock.h instead of waiting. It is linked only
 * into the programs that tests.mk names.
 */
#include <stdint.h>

#include "tests/unit/support/support_clock.h"

void __wrap_turn_for(struct loop *loop, uint64_t usec);
struct loop *__wrap_loop_free(struct loop *loop);
struct loop *__real_loop_free(struct loop *loop);

void __wrap_turn_for(struct loop *loop, uint64_t usec)
{
        stepped_pass(loop, usec);
}

struct loop *__wrap_loop_free(struct loop *loop)
{
        stepped_forget();
        return __real_loop_free(loop);
}
