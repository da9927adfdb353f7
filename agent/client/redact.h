/* agent/client/redact.h: removes the credentials that a server's error quotes. docs/SECURITY.md says what can still appear. */
#ifndef AGENT_CLIENT_REDACT_H
#define AGENT_CLIENT_REDACT_H

struct secret;
struct vault_request;

/*
 * Both functions replace *line, which vault_error_line() made, with a line in which "<hidden>" stands for the words of each quotation.
 * The credential may be NULL.
 */
void redact_credential(char **line, const struct secret *credential);
void redact_request(char **line, const struct vault_request *request); /* Hides the fields that request->credentials names. */

#endif
