/* agent/proxy/proxy_sinks.h: writes the placeholder to the sinks of a Vault Agent configuration. */
#ifndef AGENT_PROXY_SINKS_H
#define AGENT_PROXY_SINKS_H

struct proxy_context;
struct proxy_sinks;

struct proxy_sinks *proxy_sinks_new(const struct proxy_context *ctx); /* borrows ctx */
struct proxy_sinks *proxy_sinks_free(struct proxy_sinks *s);
void proxy_sinks_write(struct proxy_sinks *s);              /* if the agent is logged in; a failure is retried */
const char *proxy_sinks_error(const struct proxy_sinks *s); /* borrowed; NULL unless a sink cannot be written */

#endif
