/* agent/pki/certificate_names.h: the names that a certificate was issued for. */
#ifndef AGENT_CERTIFICATE_NAMES_H
#define AGENT_CERTIFICATE_NAMES_H

/* New: the subject and the alternative names as text, which a renewal leaves unchanged. NULL if pem is not a certificate. */
char *certificate_names(const char *pem);

#endif
