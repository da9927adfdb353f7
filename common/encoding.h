/* common/encoding.h: hexadecimal. */
#ifndef COMMON_ENCODING_H
#define COMMON_ENCODING_H

#include <stddef.h>

/* Writes 2 * len lower-case digits and a NUL. */
void hex_write(const void *bytes, size_t len, char *ret_text);

#endif
