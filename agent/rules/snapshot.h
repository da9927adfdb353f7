/*
 * agent/rules/snapshot.h: the set of leased versions that one output was made from. A snapshot is a JSON object with a
 * member "NAME@VERSION" for each version. It is shared by reference and never changed once shared. NULL is the empty set.
 */
#ifndef AGENT_SNAPSHOT_H
#define AGENT_SNAPSHOT_H

#include "common/json/json.h"

char *snapshot_key(const char *secret, uint64_t version);   /* new */
char *snapshot_secret(const char *key);                     /* new: the name in a key */
void snapshot_add(json_t **unshared, const char *secret, uint64_t version);
void snapshot_set(json_t **place, json_t *snapshot);        /* releases the old one; anything but an object counts as empty */
void snapshot_merge(json_t **place, json_t *other);         /* replaces *place by the union */

#endif
