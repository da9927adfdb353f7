/* common/digest.h: SHA-256 as a short name for something long. */
#ifndef COMMON_DIGEST_H
#define COMMON_DIGEST_H

#include <stddef.h>

#define DIGEST_HEX_LEN 64

void digest_hex(const char *text, char ret_hex[DIGEST_HEX_LEN + 1]);
void digest_bytes_hex(const void *bytes, size_t len, char ret_hex[DIGEST_HEX_LEN + 1]);

#endif
