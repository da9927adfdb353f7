/* agent/api/unit_credentials.h: units whose start waits for a credential: the other end of systemd's LoadCredential=ID:SOCKET. */
#ifndef AGENT_UNIT_CREDENTIALS_H
#define AGENT_UNIT_CREDENTIALS_H

#include <stdbool.h>
#include <stddef.h>

struct unit_credentials;
struct credential_rule;
struct health;
struct output_context;
struct secret;
struct sockaddr_un;
struct socket_audit;

/* New; steals fd, which listens; borrows the others. */
struct unit_credentials *unit_credentials_new(const struct output_context *ctx, struct socket_audit *audit, int fd);
/* Who waits still: through a restart the service manager keeps him, else his unit fails to start: an end of the stream would be an
 * empty credential. */
struct unit_credentials *unit_credentials_free(struct unit_credentials *c);
void unit_credentials_look(struct unit_credentials *c); /* the configuration is another one */
void unit_credentials_troubles(const struct unit_credentials *c, struct health *h);

/* Return: new: the credential that a rule makes from a secret's data; NULL, with the reason in ret_why (new). */
struct secret *unit_credentials_text(const struct credential_rule *rule, const struct secret *data, char **ret_why);
/* Pure: unit and ID in the name that systemd binds to, "\0RANDOM/unit/UNIT/ID". Both new; false: it is no such name. */
bool unit_credentials_read_name(const struct sockaddr_un *name, size_t len, char **ret_unit, char **ret_id);

#endif
