/* agent/proxy/proxy_lease_call.h: reads and rewrites a client's request to renew, look up or revoke a lease. Pure. */
#ifndef AGENT_PROXY_LEASE_CALL_H
#define AGENT_PROXY_LEASE_CALL_H

#include <stdbool.h>
#include <stddef.h>

struct http_client_reply;
struct secret;

/* Return: new: the lease ID in the body, or else in the rest of the path; NULL if there is none. */
char *proxy_lease_call_id(const char *bytes, size_t len, const char *rest);
struct secret *proxy_lease_call_body(const struct secret *sent, const char *id); /* Return: new: the body for Vault. */
bool proxy_lease_call_is_unknown(const struct http_client_reply *http);          /* Vault does not know the lease. */

#endif
