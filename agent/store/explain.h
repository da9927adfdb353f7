/* agent/store/explain.h: who may read a secret, rule by rule, told to operators. What a peer may do, policy.h alone decides. */
#ifndef AGENT_EXPLAIN_H
#define AGENT_EXPLAIN_H

#include "common/json/json.h"

struct config;
struct policy_view;
struct store_secret;

/*
 * Adds to j: "path", "rules" and "files"; with somebody in view also "may_read", "has_version" (is there one for him?) and in each rule
 * "holds", with the first of "user", "group", "unit" that does not as "fails".
 * view NULL: nobody.
 */
void explain_secret(json_t *j, const struct store_secret *s, struct policy_view *view);
/* Return: new: the proxy blocks, each with "name", "rules", "paths" and, with somebody in view, "may_use". */
json_t *explain_proxies(const struct config *c, struct policy_view *view);

#endif
