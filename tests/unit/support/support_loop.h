/* tests/unit/support/support_loop.h: lets the real loop run for a while. */
#ifndef TESTS_UNIT_SUPPORT_LOOP_H
#define TESTS_UNIT_SUPPORT_LOOP_H

#include <stdint.h>

struct loop;

/* A few turns, after a time that a busy machine may have spent elsewhere. It needs no clock that moves. */
void turn_a_few_times(struct loop *loop);
void turn_for(struct loop *loop, uint64_t usec); /* so long, and a few turns more */

#endif
