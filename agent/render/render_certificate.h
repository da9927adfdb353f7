/* agent/render/render_certificate.h: what a template contributes to the management of the certificates that it asks for. */
#ifndef AGENT_RENDER_CERTIFICATE_H
#define AGENT_RENDER_CERTIFICATE_H

#include "agent/render/render.h"

/* Sets store_dependents.renew_at to the lowest value among the templates that use the secret; r is one of them. */
void render_apply_renew_at(const struct render *r, struct store_secret *s);
/* Lets the keeper of s adopt the certificate in the template's destination. */
void render_offer_certificate(const struct render *r, struct store_secret *s);
/*
 * A certificate that was adopted for one template may lack what another one needs, or the same one after a change.
 * Return: true if r must wait for a new certificate, which has then been requested.
 */
bool render_refuses_adopted(const struct render *r, struct store_secret *s, bool needs_response);

#endif
