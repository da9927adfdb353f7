/* agent/pki/pkcs12.h: a certificate with its key and chain as one file with a password (RFC 7292), as Java reads it. Pure. */
#ifndef AGENT_PKCS12_H
#define AGENT_PKCS12_H

struct secret;

/*
 * pem: the key, its certificate, the chain. The same content and password give the same bytes. alias names the key.
 * -EINVAL: ret_error (new) says what is wrong. ret: new
 */
int pkcs12_from_pem(const struct secret *pem, const struct secret *password, const char *alias, struct secret **ret, char **ret_error);

#endif
