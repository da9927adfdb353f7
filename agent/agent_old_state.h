/* agent/agent_old_state.h: the part of state/old_state.h that needs the configuration. */
#ifndef AGENT_AGENT_OLD_STATE_H
#define AGENT_AGENT_OLD_STATE_H

#include "agent/config/config.h"
#include "common/json/json.h"

struct state;

/* Is this configuration to adopt the default directory of releases before 0.3.0? It warns if the state there is another's. */
bool agent_old_state_is_ours(const struct config *c, const char *identity);
/*
 * Steals `old`, which has that directory open, and moves it to state_dir. Without a state_dir, it is moved into memory, and
 * *ret_state is new. Return: 0; -errno, logged.
 */
int agent_old_state_adopt(const struct config *c, const char *identity, struct state *old, struct state **ret_state);

/* Gives the actions in an output's record the IDs that they have today. An action that is not configured keeps its old ID. */
void agent_old_state_convert_record(const struct config *c, const char *key, json_t *record);

#endif
