/* agent/api/socket_audit.h: who read what, and who was denied: in the log, each once, and counted. */
#ifndef AGENT_SOCKET_AUDIT_H
#define AGENT_SOCKET_AUDIT_H

struct output_context;
struct peer;
struct socket_audit;
struct store_secret;

struct socket_audit *socket_audit_new(const struct output_context *ctx); /* new */
struct socket_audit *socket_audit_free(struct socket_audit *a);          /* takes NULL */
/* A peer gets the current version. Logged for its user and unit: the first time for each version. */
void socket_audit_read(struct socket_audit *a, const struct peer *peer, const struct store_secret *s);
/* Logged once a minute for a user and unit; the log's next line says how many there were in between. */
void socket_audit_denied(struct socket_audit *a, const struct peer *peer, const char *name);
/* A consumer has rejected the current version. Logged as often as a denial. reason may be NULL. */
void socket_audit_rejected(struct socket_audit *a, const struct peer *peer, const struct store_secret *s, const char *consumer,
                           const char *reason);
void socket_audit_count_denied(struct socket_audit *a); /* for who says himself whom he denied what */
void socket_audit_forget(struct socket_audit *a, const struct store_secret *s); /* it is removed */

#endif
