/* tests/sim/world_saved.h: checks that the simulated agent saves its secrets in time. */
#ifndef TESTS_SIM_WORLD_SAVED_H
#define TESTS_SIM_WORLD_SAVED_H

void world_check_saved(void); /* The loop calls it whenever it is idle. */

#endif
