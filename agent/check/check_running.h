/* agent/check/check_running.h: finds out which release of the agent is running with the checked configuration. */
#ifndef AGENT_CHECK_RUNNING_H
#define AGENT_CHECK_RUNNING_H

#include <stdbool.h>
#include <sys/types.h>

struct config;

struct check_running {
        const char *state_dir; /* The directory that an agent has locked, or NULL if none runs. Borrowed from the configuration. */
        char *version;         /* NULL if no agent runs, or if it did not report its version. */
        pid_t pid;             /* As the agent has reported it, or 0. */
};

struct check_running check_running_find(const struct config *config);
void check_running_done(struct check_running *running);
/* Is another release running that is older than this major version? Then that version's upgrade steps are still ahead. */
bool check_running_predates(const struct check_running *running, unsigned major);

#endif
