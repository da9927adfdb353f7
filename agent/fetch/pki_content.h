/* agent/fetch/pki_content.h: a certificate with its key and chain, as its consumers get it. Shared by the PKI engine's sources. */
#ifndef AGENT_PKI_CONTENT_H
#define AGENT_PKI_CONTENT_H

#include "agent/fetch/source.h"

/* Takes the key that was made here, or the one that came with the answer; a source's read(). */
int pki_content_read(const struct source_answer *answer, struct source_content *ret, char **ret_error);

#endif
