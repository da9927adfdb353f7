/* agent/proxy/proxy_mount_list.h: reduces Vault's list of mounts to the secrets engines in which a caller has a rule. */
#ifndef AGENT_PROXY_MOUNT_LIST_H
#define AGENT_PROXY_MOUNT_LIST_H

#include <stdbool.h>

#define PROXY_MOUNT_LIST_TARGET "/v1/sys/internal/ui/mounts" /* Unlike sys/mounts, it needs no policy. */

struct config;
struct policy_view;
struct proxy_request;
struct secret;

bool proxy_is_mount_list(const struct proxy_request *r);

/* body is Vault's response to PROXY_MOUNT_LIST_TARGET. Return: new: the response to r; NULL if body has no list. */
char *proxy_mount_list(const struct config *c, struct policy_view *caller, const struct proxy_request *r, const struct secret *body);

#endif
