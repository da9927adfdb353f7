/* agent/keeper/keeper_certificate.h: certificates that this run of the agent did not request: in a file, or in the saved state. */
#ifndef AGENT_KEEPER_CERTIFICATE_H
#define AGENT_KEEPER_CERTIFICATE_H

#include "agent/rules/lease.h"
#include "agent/store/store.h"

enum trust_verdict { VERDICT_GOOD, VERDICT_BAD, VERDICT_DENIED, VERDICT_LATER };

/* Classifies the response to any check, without looking at its data. is_token_current: the request's token is still in use. */
enum trust_verdict keeper_verify_classify(const struct vault_reply *reply, bool is_token_current);

struct certificate_offer {
        struct secret *data; /* new */
        struct lease_grant grant;
        struct instant issued;
};

/* Reads the certificate in a template's destination. Return: why it cannot serve the request; NULL if ret is filled. */
const char *keeper_certificate_offer(const struct spec *spec, const struct store_found_certificate *found, struct instant now,
                                     float renew_at, struct certificate_offer *ret);
bool keeper_certificate_is_unvouched(const struct secret *data); /* Is it a saved one that must be adopted again? */

/* Return: new: where the PKI engine reports on the certificate in data; NULL for any other value. */
char *keeper_certificate_path(const struct spec *spec, const struct secret *data);
/* These two read the response from that path. A role with no_store has no record of its certificates. */
enum certificate_status { CERTIFICATE_UNKNOWN, CERTIFICATE_GOOD, CERTIFICATE_REVOKED };
enum certificate_status keeper_certificate_status(const struct vault_reply *reply);
bool keeper_certificate_is_vaults(const struct secret *data, const struct vault_reply *reply);

/* Return: new: the first path to request about the CA of an X.509 or SSH certificate; NULL if there is none. A list ends in "/". */
char *keeper_certificate_issuer_path(const struct spec *spec, const struct secret *data);
/*
 * Reads the response from *path, and replaces *path by the next one to request, or by NULL.
 * Return: why the certificate must be replaced; NULL if nothing shows that, as when the policy denies the request.
 */
const char *keeper_certificate_issuer_fault(const struct secret *data, const struct vault_reply *reply, char **path);

/* Return: new: where the PKI engine has the issuer's chain. Only for a spec that keeper_certificate_path() accepts. */
char *keeper_certificate_chain_path(const struct spec *spec);
/* Replaces the chain in *data by the one in the response from that path. Return: false if that issuer did not sign the certificate. */
bool keeper_certificate_take_chain(const struct spec *spec, struct secret **data, const struct vault_reply *reply);

#endif
