/* agent/keeper/keeper_record.h: the JSON in which one secret is saved (LEASES.md, rule 10). */
#ifndef AGENT_KEEPER_RECORD_H
#define AGENT_KEEPER_RECORD_H

#include "agent/keeper/keeper.h"

/* Return: new. v is the content of the current version; it and mount may be NULL. */
json_t *keeper_record_pack(const struct keeper *k, const struct store_version *v, const struct mount *mount);
int keeper_record_lease(const json_t *j, const struct auth *auth, struct lease *ret_lease); /* -EBADMSG */
/* Return: the saved version with new members; its data is NULL if there is none. */
struct store_version keeper_record_version(const json_t *top, const struct config_secret *cfg);

#endif
