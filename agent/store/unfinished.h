/* agent/store/unfinished.h: the status list `unfinished`, which `leasekeeper wait` polls. Each part of the agent adds its own work. */
#ifndef AGENT_UNFINISHED_H
#define AGENT_UNFINISHED_H

#include "common/json/json.h"

enum unfinished_kind {
        UNFINISHED_CHANGE, /* Something that was asked for is not issued, written or in use. */
        UNFINISHED_OLD,    /* Only a replaced version remains, which only `wait -strict` waits for. */
};

/* With secret NULL, the entry counts whichever secrets the caller waits for. */
void unfinished_add(json_t *list, enum unfinished_kind kind, const char *secret, const char *fmt, ...)
        __attribute__((format(printf, 4, 5)));

#endif
