/* agent/render/public_material.h: recognises a file that holds only certificates, CRLs and public keys (pure). */
#ifndef AGENT_PUBLIC_MATERIAL_H
#define AGENT_PUBLIC_MATERIAL_H

#include <stdbool.h>
#include <stddef.h>

/* Is the text made only of such items, in the format of PEM or OpenSSH? Comment lines may accompany them, but do not suffice. */
bool public_material_is_all(const char *text, size_t len);

#endif
