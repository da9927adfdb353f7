/* agent/keeper/keeper_adopt.h: the beginning and the end of the care for one secret. */
#ifndef AGENT_KEEPER_ADOPT_H
#define AGENT_KEEPER_ADOPT_H

#include "agent/keeper/keeper.h"

/* cfg NULL: nobody wants it any more, and name is its state_key(). */
struct keeper *keeper_adopt(struct keepers *all, const char *name, const struct config_secret *cfg);
void keeper_leave(struct keeper *k);

#endif
