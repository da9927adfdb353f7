/* agent/state/state_write.h: writes a state file without holding its whole text in memory. */
#ifndef AGENT_STATE_WRITE_H
#define AGENT_STATE_WRITE_H

#include "common/json/json.h"

/* Replaces the file, as fs_write_reserved() does. loans may be NULL. Return: 0; -EMSGSIZE past STATE_FILE_MAX; another -errno. */
int state_write(const char *path, const json_t *top, const struct json_loans *loans);

#endif
