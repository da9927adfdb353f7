/* agent/login/methods/gcp_key.h: finds and reads a Google service account key, and signs with it. Contacts nothing. */
#ifndef AGENT_GCP_KEY_H
#define AGENT_GCP_KEY_H

#include <stdint.h>

#include "common/json/json.h"

struct secret;

/*
 * Returns the new key, in which client_email, private_key and token_uri are strings. Otherwise returns NULL and a new ret_error,
 * which follows the name of the source and quotes nothing.
 */
json_t *gcp_key_parse(const char *bytes, size_t len, char **ret_error);
/*
 * Reads the first key that is set up, in Vault Agent's order; configured may be NULL. Returns 1 and a new ret_key, 0 if there is
 * none, or -EINVAL and a new ret_error that names the source.
 */
int gcp_key_find(const struct secret *configured, json_t **ret_key, char **ret_error);
/* Returns a new JWT that the key's token_uri exchanges for an access token (RFC 7523), or NULL if the key cannot sign. */
struct secret *gcp_key_assertion(const json_t *key, uint64_t realtime_usec);

#endif
