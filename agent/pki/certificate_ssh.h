/* agent/pki/certificate_ssh.h: the expiry and the CA of an OpenSSH certificate (PROTOCOL.certkeys of OpenSSH). Pure. */
#ifndef AGENT_CERTIFICATE_SSH_H
#define AGENT_CERTIFICATE_SSH_H

#include <stdbool.h>
#include <stdint.h>

/* line: "ssh-ed25519-cert-v01@openssh.com AAAA... comment". Wall clock; USEC_NEVER: it does not end. -EBADMSG: it is none. */
int certificate_ssh_end(const char *line, uint64_t *ret_end_usec);
/* Does it name another CA than this public key? False if either is malformed. The signature is not verified. */
bool certificate_ssh_has_other_ca(const char *line, const char *ca_line);

#endif
