/* agent/login/methods/jwt_claims.h: reads from a JWT whom it was issued to. The signature is not checked; Vault does that at login. */
#ifndef AGENT_JWT_CLAIMS_H
#define AGENT_JWT_CLAIMS_H

struct secret;

/* Returns a new text that names the issuer and the subject, or NULL if jwt is NULL or not a signed JWT. */
struct secret *jwt_claims_principal(const struct secret *jwt);

#endif
