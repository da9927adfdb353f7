/* agent/api/selection.h: which secrets an operator means by a name, a Vault path or a destination. */
#ifndef AGENT_SELECTION_H
#define AGENT_SELECTION_H

#include "common/json/json.h"

struct store;

#define SELECTION_EMPTY "no such secret; give a name from the status, a Vault path, or the absolute path of a destination"

/* Return: new: an array of their names, which may be empty. A secret's name selects that secret and, if it is a KV path, its other readers. */
json_t *selection_names(const struct store *store, const char *text);

#endif
