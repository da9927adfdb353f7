/* tests/sim/history.h: what the tests that play random histories share: seeds, random numbers, and the record of one history. */
#ifndef TESTS_SIM_HISTORY_H
#define TESTS_SIM_HISTORY_H

#include <stdbool.h>
#include <stdio.h>
#include <string.h>

#define FOREVER_S 1e9

#define append(buffer, ...) snprintf((buffer) + strlen(buffer), sizeof(buffer) - strlen(buffer), __VA_ARGS__)

static inline double later(double a_s, double b_s)
{
        return a_s > b_s ? a_s : b_s;
}

/* The seeds to play: from SIM_SEED (default: 1) to SIM_SEEDS, which defaults to SIM_SEED, or else to `seeds`. */
void history_seeds(unsigned seeds, unsigned *ret_first, unsigned *ret_last);
/*
 * Calls play() with an empty world, and prints the steps if it records a fault. Returns its result, from 0 to 100, or -1 if it crashed.
 * Each history has its own process, so that the agent's static variables cannot make a seed depend on the seeds before it.
 */
int history_play(unsigned seed, int (*play)(void));

/*
 * The deliver_after of the history's secret blocks, or 0. Every fifth seed has one, unless SIM_DELAY sets it for all.
 * It costs no random number, so a seed plays the same steps with any value.
 */
unsigned history_delay_s(void);

unsigned draw(unsigned below);
__attribute__((format(printf, 1, 2))) void note(const char *fmt, ...); /* Records a step. */
/* Records the first violation. An assertion cannot be used, because this may run on the agent's stack. */
__attribute__((format(printf, 1, 2))) void fault(const char *fmt, ...);
bool has_fault(void);

void remove_file(const char *name); /* The name is relative to world.dir, and the file need not exist. */

#endif
