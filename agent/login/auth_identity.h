/*
 * agent/login/auth_identity.h: ties a token to the identity that logged in.
 *
 * An identity is the role or user in the configuration together with the subject of the credentials: the role-id, the
 * token in a token file, or the names in a client certificate. It also includes the principal: the issuer and subject
 * of a JWT, or the source of cloud credentials (aws_chain.h, azure_token.h, gcp_token.h).
 * While a JWT file is absent, the last known principal counts.
 * A secret-id or a password only proves an identity and is not part of it. The address, namespace, method and mount are
 * checked for the whole state (state.h).
 */
#ifndef AGENT_AUTH_IDENTITY_H
#define AGENT_AUTH_IDENTITY_H

#include <stdbool.h>

#include "common/digest.h"
#include "common/json/json.h"

struct auth_credentials;
struct auth_record;

/* Makes the credentials of a login the configured identity. Writes no fingerprint if they lack their subject. */
void auth_identity_take(struct auth_record *r, const struct auth_credentials *c, char ret_fingerprint[DIGEST_HEX_LEN + 1]);

/*
 * Updates r->fingerprint from the configuration and the credential files. A file that cannot be read changes nothing.
 * Returns true if the identity differs from the one that was known.
 */
bool auth_identity_update(struct auth_record *r);

/*
 * Determines the identity after the record was loaded. Returns true if it differs from the saved one.
 *
 * Versions up to 0.4.0 saved no principal. It is taken from the saved JWT; without one, the agent logs in again.
 * Versions before 0.3.0 saved no fingerprint either. One is derived for the current token from the saved credentials. If the
 * method has a role or user name, which only Vault can confirm, the token stays without one until auth_identity_confirm().
 */
bool auth_identity_load(struct auth_record *r);
/* meta is the token's metadata from lookup-self, or NULL if it is not available. */
void auth_identity_confirm(struct auth_record *r, const json_t *meta);

#endif
