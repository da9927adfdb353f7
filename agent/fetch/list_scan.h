/* agent/fetch/list_scan.h: collects the names of a list that Vault sends in several pages. */
#ifndef AGENT_LIST_SCAN_H
#define AGENT_LIST_SCAN_H

#include "common/json/json.h"

struct list_scan;

struct list_scan *list_scan_new(void);
struct list_scan *list_scan_free(struct list_scan *scan); /* Accepts NULL, and returns NULL. */
/* Adds the names of a page that are new. Return: how many there were, or -EMSGSIZE if the list has become too long. */
int list_scan_add(struct list_scan *scan, const json_t *page);
const char *list_scan_last(const struct list_scan *scan); /* Borrowed: the name that was added last, or NULL. */
struct secret *list_scan_text(const struct list_scan *scan); /* New: {"keys":[...]} */

#endif
