/*
 * agent/config/config_pattern.h: the path patterns of proxy rules and Vault policies. A proxy's rules can add up, whereas Vault
 * applies only the most specific rule that matches. Pure.
 *
 * A set of rules is a JSON object that maps each pattern to its CAN_ bits.
 */
#ifndef AGENT_CONFIG_PATTERN_H
#define AGENT_CONFIG_PATTERN_H

#include <stdbool.h>

#include "common/json/json.h"

bool pattern_matches(const char *pattern, const char *path); /* "+" stands for one segment, and a final "*" for any rest. */
bool pattern_matches_below(const char *pattern, const char *prefix); /* Can it match a path that begins with prefix? */
/* Would Vault apply a instead of b on a path that both match? It is false if their beginnings rule out such a path. */
bool pattern_is_preferred(const char *a, const char *b);
bool pattern_overlaps(const char *a, const char *b);
/* Return: new: the pattern, or a wider one if Vault would refuse it or read it as a template. */
char *pattern_for_vault(const char *pattern);

unsigned pattern_get(const json_t *rules, const char *pattern);
void pattern_grant(json_t *rules, const char *pattern, unsigned capabilities);

/* Return: those of the capabilities that Vault denies on some path of the pattern, because it applies the policy's rule `other`. */
unsigned pattern_denied_by(json_t *policy, const char *other, const char *pattern, unsigned capabilities);
/*
 * Extends a policy that has every pattern of grants, until Vault allows all that they add up to.
 * Return: new: the rules that had to get capabilities on more paths than were granted.
 */
json_t *pattern_cover(json_t *policy, json_t *grants);

#endif
