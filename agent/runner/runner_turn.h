/* agent/runner/runner_turn.h: programs that run one after the other. */
#ifndef AGENT_RUNNER_TURN_H
#define AGENT_RUNNER_TURN_H

#include "agent/runner/runner.h"

struct runner_turn; /* one who waits for the end of a program */
struct runner_turns;

struct runner_turns *runner_turns_new(struct loop *loop, struct runner *runner); /* new; borrows both */
struct runner_turns *runner_turns_free(struct runner_turns *t);                  /* as runner_free(); takes NULL; returns NULL */

/*
 * As runner_run(), in the order of the calls, and from the loop's next turn on. A second call for a command that still waits shares its run.
 */
struct runner_turn *runner_turn_take(struct runner_turns *t, const struct runner_command *command, runner_fn on_end, void *arg);
void runner_turn_drop(struct runner_turn *turn); /* as runner_drop(), where nobody else shares the run. Takes NULL */

#endif
