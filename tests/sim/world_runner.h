/* tests/sim/world_runner.h: commands, hooks and the program of exec in the simulated world: they take their time, and end. */
#ifndef TESTS_SIM_WORLD_RUNNER_H
#define TESTS_SIM_WORLD_RUNNER_H

#include <stdbool.h>

struct runner_handshake;

struct program {
        unsigned takes_s; /* that of exec stays until it gets a signal */
        int exit_code;
        unsigned runs, dropped;
        void *(*on_begin)(const struct program *p); /* new: what this run sees; may be NULL, like the next */
        void (*on_end)(const struct program *p, const void *seen);
        void (*on_drop)(const struct program *p, const void *seen); /* The agent abandoned the run. May be NULL. */
        const char *const *env; /* The environment of the run; valid only during on_begin. */
        const struct runner_handshake *handshake; /* Likewise. A handshake's program is named by its host. */
        unsigned stop_s;        /* How long the program takes to exit after a signal. */
        bool times_out;         /* A run that starts now lasts until its timeout, whatever takes_s and exit_code say. */
};

extern struct program programs['z' + 1]; /* By the first letter of the name of the program, unit or PID file. */

#endif
