/* agent/runner/runner_unit.h: what may be done to a unit. */
#ifndef AGENT_RUNNER_UNIT_H
#define AGENT_RUNNER_UNIT_H

#include <stddef.h>
#include <sys/types.h>

struct runner_delivery;

extern const char *const runner_actions[]; /* "reload-or-restart", ...: as systemctl names them */
extern const size_t runner_actions_len;

/*
 * Predicts the outcome of a hook for the calling user, and changes no unit. It blocks, and runs in the calling process.
 * agent is the PID of the running agent, whose sandbox may hide the unit's files from the hook, or 0.
 * Return: 0 if the hook is permitted; 1 if it would fail; -errno if that is unknown. Unless it is 0, ret_why (new) says why.
 */
int runner_unit_check(const char *unit, const char *action, const struct runner_delivery *delivery, pid_t agent, char **ret_why);

#endif
