/* agent/store/identity.h: who a caller was. It is kept with what the caller was granted, so that new rules can be applied to that. */
#ifndef AGENT_IDENTITY_H
#define AGENT_IDENTITY_H

#include <sys/types.h>

#include "agent/store/policy.h"
#include "common/json/json.h"

struct config_allow;
struct identity;

struct identity *identity_new(const struct peer *peer, const char *unit); /* copies both; unit may be NULL */
/* Return: new: a caller of that user with only the group and the unit that the rule names. A NULL rule names neither. */
struct identity *identity_of_rule(uid_t uid, const struct config_allow *rule);
struct identity *identity_free(struct identity *id);

struct policy_view *identity_view(struct identity *id); /* borrowed; do not pass it to policy_view_done() */
bool identity_equal(const struct identity *a, const struct identity *b); /* The process does not count. */

json_t *identity_save(const struct identity *id);                   /* new: the groups and the unit */
struct identity *identity_load(uid_t uid, const json_t *saved); /* new; anything damaged is left out */

#endif
