/* agent/proxy/proxy_version.h: the Vault server's version, by which clients choose their features. It is fetched on demand. */
#ifndef AGENT_PROXY_VERSION_H
#define AGENT_PROXY_VERSION_H

#include <sys/queue.h>

/* Terraform's provider crashes on anything but a semantic version. */
#define PROXY_VERSION_UNKNOWN LEASEKEEPER_VERSION "+leasekeeper"

struct proxy;
struct proxy_version;
struct vault_link;

struct proxy_version_waiter { /* The caller owns it. */
        void (*done)(const char *version, void *arg); /* The version needs no escaping in JSON. */
        void *arg;
        LIST_ENTRY(proxy_version_waiter) link;
};

struct proxy_version *proxy_version_new(struct vault_link *link);
struct proxy_version *proxy_version_free(struct proxy_version *v); /* Every waiter must have been cancelled. */

/* Calls back before it returns, unless no version is known yet and Vault is being asked. */
void proxy_version_get(struct proxy *p, struct proxy_version_waiter *waiter);
void proxy_version_cancel(struct proxy_version_waiter *waiter);

#endif
