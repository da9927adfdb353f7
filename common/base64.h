/* common/base64.h: encodes and decodes base64. */
#ifndef COMMON_BASE64_H
#define COMMON_BASE64_H

#include <stdbool.h>
#include <stddef.h>

#define BASE64_LEN(len) (((len) + 2) / 3 * 4)

/* Writes BASE64_LEN(len) characters, padded as in RFC 4648, and a NUL. len must be less than 1 GiB. */
void base64_write(const void *bytes, size_t len, char *ret_text);
/* Decodes padded base64 as a string, for which ret_text needs strlen(text) + 1 bytes. Returns false if the text is invalid. */
bool base64_read_string(const char *text, char *ret_text);

#endif
