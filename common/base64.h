/* common/base64.h: encodes bytes as base64. */
#ifndef COMMON_BASE64_H
#define COMMON_BASE64_H

#include <stddef.h>

#define BASE64_LEN(len) (((len) + 2) / 3 * 4)

/* Writes BASE64_LEN(len) characters, padded as in RFC 4648, and a NUL. len must be less than 1 GiB. */
void base64_write(const void *bytes, size_t len, char *ret_text);

#endif
