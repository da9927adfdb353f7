/* agent/api/socket_metrics.h: requests counted by call and status, and what the store shows, among the agent's metrics. */
#ifndef AGENT_SOCKET_METRICS_H
#define AGENT_SOCKET_METRICS_H

struct output_context;
struct socket_metrics;

enum socket_endpoint { /* the label of leasekeeper_socket_requests_total */
                       ENDPOINT_SECRET,
                       ENDPOINT_SECRETS,
                       ENDPOINT_WATCH,
                       ENDPOINT_ACK,
                       ENDPOINT_REJECT,
                       ENDPOINT_KEEP,
                       ENDPOINT_REPORT,
                       ENDPOINT_HEALTH,
                       ENDPOINT_METRICS,
                       ENDPOINT_STATUS,
                       ENDPOINT_EXPLAIN,
                       ENDPOINT_ROTATE,
                       ENDPOINT_RELOAD,
                       ENDPOINT_RELOGIN,
                       ENDPOINT_QUIT,
                       ENDPOINT_VAULT,
                       ENDPOINT_NONE, /* no such path, or refused before it was known */
                       ENDPOINTS
};

struct socket_metrics *socket_metrics_new(const struct output_context *ctx); /* new */
struct socket_metrics *socket_metrics_free(struct socket_metrics *m);        /* takes NULL; the agent's table is not written after it */
void socket_metrics_count(struct socket_metrics *m, enum socket_endpoint endpoint, int status);

#endif
