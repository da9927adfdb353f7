/* agent/state/state_location.h: what the configuration may know about a state directory. Nothing here returns saved content. */
#ifndef AGENT_STATE_LOCATION_H
#define AGENT_STATE_LOCATION_H

#include <stdbool.h>

#define STATE_SUBDIRECTORY "leasekeeper-state"

/* Return: new: the subdirectory for the state, if dir itself cannot safely hold it; otherwise NULL. */
char *state_dir_subdirectory(const char *dir);
bool state_link_is_possible(const char *dir); /* Is this absolute path missing, or already the agent's link to another place? */
bool state_has_login(const char *dir); /* Does dir or its subdirectory have a file of tokens? */
/* Has an agent run with dir, even one that has left no login? A directory that this user cannot enter counts as used. */
bool state_was_used(const char *dir);
/* Does dir hold a login that a release before 0.3.0 saved for this user and identity? */
bool state_has_old_login(const char *dir, const char *identity);

#endif
