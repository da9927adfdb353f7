/* agent/keeper/keeper_publish.h: what the store is told of a secret: derived from its life, in this place alone. */
#ifndef AGENT_KEEPER_PUBLISH_H
#define AGENT_KEEPER_PUBLISH_H

#include "agent/keeper/keeper.h"

/* The content of life.current; steals v's members. It is in the state already (rule 10). */
void keeper_publish(struct keeper *k, struct store_version *v);
void keeper_publish_end(struct keeper *k); /* where its end, or how well it is kept, has changed */
void keeper_publish_loss(struct keeper *k, const char *reason);
void keeper_publish_removal(struct keeper *k); /* it has left the configuration: k->secret and k->cfg are gone */

/* Hold back the saved current version until Vault has confirmed it. Steals the members of v. */
void keeper_withhold(struct keeper *k, struct store_version *v);

#endif
