/* agent/config/config_state_dir.h: what the state depends on, beyond the value of state_dir. */
#ifndef AGENT_CONFIG_STATE_DIR_H
#define AGENT_CONFIG_STATE_DIR_H

#include "agent/config/config_read.h"

/* Points state_dir to its subdirectory if it cannot safely hold the state. Call it after the checks of the configured path. */
void config_settle_state_dir(struct config_reader *r);

#endif
