/*
 * tests/unit/support/support_clock.h: a clock that moves only when the test moves it, under the real loop and real descriptors.
 *
 * On a busy machine any time may pass between two lines of a test, and the deadlines of the code under test pass with it. A program
 * that tests.mk links with it gets this clock for CLOCK_BOOTTIME and CLOCK_MONOTONIC. One thread, one loop at a time.
 */
#ifndef TESTS_UNIT_SUPPORT_CLOCK_H
#define TESTS_UNIT_SUPPORT_CLOCK_H

#include <stdint.h>

struct loop;

/* Moves the clock by a millisecond and runs the loop: for at least a real millisecond, and for at least a few of its turns. */
void stepped_run(struct loop *loop);

/* Moves the clock in steps of 10 ms, and runs the loop before and after each. Unlike stepped_run(), it takes no real time. */
void stepped_pass(struct loop *loop, uint64_t usec);

/* Moves the clock without running the loop. */
void stepped_skip(uint64_t usec);

/* Call it when the loop is freed. */
void stepped_forget(void);

#endif
