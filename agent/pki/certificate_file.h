/* agent/pki/certificate_file.h: recovers an issued certificate and its key from a rendered file. Pure. */
#ifndef AGENT_CERTIFICATE_FILE_H
#define AGENT_CERTIFICATE_FILE_H

#include "agent/pki/certificate.h"

/*
 * text: anything that contains PEM blocks, which may be indented. parameters: those of the request to MOUNT/issue/ROLE.
 * Return: NULL if the text has exactly one certificate that such a request could have produced, and its key. ret_data (new) then
 * has the fields of Vault's response, except the issuer and the chain. Otherwise the reason, a static string.
 */
const char *certificate_from_file(const char *text, const json_t *parameters, json_t **ret_data, struct certificate_facts *ret_facts);
json_t *certificate_blocks(const char *text); /* new: the PEM blocks in text, which may be NULL, as a list of strings */

#endif
