/* agent/state/state_read.h: parses a state file without holding its whole text in memory. */
#ifndef AGENT_STATE_READ_H
#define AGENT_STATE_READ_H

#include "common/json/json.h"

/*
 * flags are those of jansson's decoder. *ret_value is new, or NULL if the text is not valid JSON.
 * Return: 0; -EMSGSIZE past STATE_FILE_MAX; another -errno.
 */
int state_read(const char *path, size_t flags, json_t **ret_value);

#endif
