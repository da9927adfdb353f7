/* agent/keeper/keeper_confirm.h: values that are served only while Vault vouches for them. */
#ifndef AGENT_KEEPER_CONFIRM_H
#define AGENT_KEEPER_CONFIRM_H

#include "agent/keeper/keeper_call.h"

/* Before each step: give up a withheld version that cannot be confirmed, so that a new one is fetched. */
void keeper_confirm_step(struct keeper *k);
/* Return: true if the lookup that is due concerns a withheld certificate; ret is then filled. */
bool keeper_confirm_ask(const struct keeper *k, const struct life_action *action, struct keeper_ask *ret);
/* Pass a response to k->answered, and note whether it confirms or refuses the current version. */
void keeper_confirm_answer(struct keeper *k, const struct vault_reply *reply);

/* Records that the current version was fetched with k->asked_with. Returns true if that changes what the state must hold. */
bool keeper_note_identity(struct keeper *k);
/* Whether the current version has no lease and was fetched by an identity other than that of the current token. */
bool keeper_is_foreign(const struct keeper *k);

#endif
