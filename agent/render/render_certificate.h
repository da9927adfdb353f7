/* agent/render/render_certificate.h: what a template contributes to the management of the certificates that it asks for. */
#ifndef AGENT_RENDER_CERTIFICATE_H
#define AGENT_RENDER_CERTIFICATE_H

#include "agent/render/render.h"

/* Sets store_dependents.renew_at to the lowest value among the templates that use the secret; r is one of them. */
void render_apply_renew_at(const struct render *r, struct store_secret *s);
/* Lets the keeper of s adopt the certificate in the template's destination. */
void render_offer_certificate(const struct render *r, struct store_secret *s);
/*
 * For `secret`: a certificate that `pkiCert` has adopted lacks the rest of Vault's response.
 * Return: true if the template must wait for a new certificate, which has then been requested.
 */
bool render_refuses_adopted(struct store_secret *s);
/* Must the template wait for the next version of s, although it could read the current one? */
bool render_awaits(const struct render *r, const struct dependency *d);

#endif
