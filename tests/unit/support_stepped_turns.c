/*
 * tests/unit/support_stepped_turns.c: makes turn_for() move the clock of support_clock.h instead of waiting. The linker takes this
 * file only for the programs for which unit.mk wraps both functions.
 */
#include <stdint.h>

#include "tests/unit/support_clock.h"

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
