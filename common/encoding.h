/* common/encoding.h: hexadecimal, percent-encoding and forms. */
#ifndef COMMON_ENCODING_H
#define COMMON_ENCODING_H

#include <stdbool.h>
#include <stddef.h>

/* Writes 2 * len lower-case digits and a NUL. */
void hex_write(const void *bytes, size_t len, char *ret_text);

int hex_digit(char c); /* its value, of either case; -1: none */
/* Undoes percent-encoding: new, NUL added; it may hold a NUL of its own (%00): compare with *ret_len before using it as a string. -EINVAL */
int percent_decode(const char *text, size_t len, bool plus_is_space, char **ret_text, size_t *ret_len);
/* application/x-www-form-urlencoded: 1 and a new pair ("" for a key without "="; a value may hold a NUL), 0 at the end; -EINVAL */
int form_next(const char **pos, const char *end, char **ret_key, char **ret_value, size_t *ret_value_len);

#endif
