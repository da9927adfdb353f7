/*
 * agent/api/socket_absent.h: the `exec` processes that were connected when the agent stopped, and have not reconnected.
 *
 * Only `wait` reads this list. An entry ends when its consumer's next watch is accepted, or its process exits.
 */
#ifndef AGENT_SOCKET_ABSENT_H
#define AGENT_SOCKET_ABSENT_H

#include "common/json/json.h"

struct peer;
struct socket_absent;

struct socket_absent *socket_absent_new(const json_t *record); /* Loads the list of the previous run. The record may be NULL. */
struct socket_absent *socket_absent_free(struct socket_absent *a);
bool socket_absent_pack(struct socket_absent *a, json_t *record); /* Adds the list to the record. Return: whether it has entries. */

/* Both ignore a consumer that is NULL or is not `exec`. A process that the agent cannot see is not added. */
void socket_absent_add(struct socket_absent *a, const struct peer *peer, const char *consumer);
void socket_absent_remove(struct socket_absent *a, const struct peer *peer, const char *consumer);

/* The keys of `refused` are the "UID/ID" of consumers that have reached the socket, and so are left out. */
void socket_absent_unfinished(const struct socket_absent *a, const json_t *refused, json_t *list);

#endif
