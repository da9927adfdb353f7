/*
 * tests/unit/support/thread_clock.h: a simulated clock for the database threads, which work against real servers.
 *
 * Time passes only while every database thread is idle: it waits for a condition variable, or for a peer that the test has made
 * silent. A response from any other peer takes no simulated time, however slow the machine is. The clock replaces CLOCK_MONOTONIC,
 * CLOCK_BOOTTIME, the loop's timer and the timeouts of the client library. tests.mk lists the programs that have it.
 *
 * Only the main thread calls these functions, and it has one loop at a time.
 */
#ifndef TESTS_UNIT_THREAD_CLOCK_H
#define TESTS_UNIT_THREAD_CLOCK_H

#include <stdbool.h>
#include <stdint.h>

/* Returns a number that changes whenever a thread starts or stops waiting. Read it before running the loop. */
uint64_t thread_clock_mark(void);

/*
 * If every thread has been idle since the mark, moves the clock to the next deadline, but not past limit_usec. Otherwise waits
 * briefly for the threads. Returns true if they are idle and the clock had already reached the limit.
 */
bool thread_clock_step(uint64_t mark, uint64_t limit_usec);

/* Moves the clock even if threads are working. */
void thread_clock_skip(uint64_t usec);

/* Returns the timeout with which a thread last waited for a peer. */
uint64_t thread_clock_io_timeout_usec(void);

/* Call this when the loop is freed. */
void thread_clock_forget_loop(void);

#endif
