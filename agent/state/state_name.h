/* agent/state/state_name.h: takes apart the names of the files in a state directory. */
#ifndef AGENT_STATE_NAME_H
#define AGENT_STATE_NAME_H

#include <stdbool.h>

#define STATE_SUFFIX ".json"

bool state_name_has_suffix(const char *name, const char *suffix);
/* Return: new: the KEY of a name of the form PREFIX KEY ".json"; NULL for any other name. */
char *state_name_key(const char *name, const char *prefix);
bool state_name_has_key(const char *name, const char *prefix); /* Does it have that form, with a KEY that a block could have? */

#endif
