/*
 * agent/login/entrance.h: the one check on everything that enters a secret or a template: Vault's responses, saved versions,
 * files and environment variables. It is made at the entrance, because a template can encode what it has read.
 */
#ifndef AGENT_ENTRANCE_H
#define AGENT_ENTRANCE_H

#include <stdbool.h>
#include <stddef.h>

struct auth;
struct config_auth;
struct secret;

/*
 * Return: true if the bytes contain a current or replaced token, or its accessor. For bytes from this host, pass config: the
 * token in token_file_path, which may not be in use yet, and those in VAULT_TOKEN and BAO_TOKEN then count too.
 */
bool entrance_refuses(const struct auth *auth, const struct config_auth *config, const void *bytes, size_t len);
bool entrance_refuses_json(const struct auth *auth, const struct secret *text); /* also inside escapes; takes NULL */
/* Return: new: for the text of a refusal, ` (in the field "data.key")`; "" if no field can be named. It never quotes a token. */
char *entrance_locate(const struct auth *auth, const struct secret *text);

#endif
