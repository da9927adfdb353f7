/* agent/keeper/keeper_certificate.h: certificates that this run of the agent did not request: in a file, or in the saved state. */
#ifndef AGENT_KEEPER_CERTIFICATE_H
#define AGENT_KEEPER_CERTIFICATE_H

#include "agent/rules/lease.h"
#include "agent/store/store.h"

struct certificate_offer {
        struct secret *data; /* new */
        struct lease_grant grant;
        struct instant issued;
};

/* Reads the certificate in a template's destination. Return: why it cannot serve the request; NULL if ret is filled. */
const char *keeper_certificate_offer(const struct spec *spec, const struct store_found_certificate *found, struct instant now,
                                     float renew_at, struct certificate_offer *ret);
/* Return: new: where the PKI engine reports on the certificate in data; NULL for any other value. */
char *keeper_certificate_path(const struct spec *spec, const struct secret *data);

#endif
