/* common/text_encoding.h: recognizes files that an editor or a shell saved in an encoding other than plain UTF-8. */
#ifndef COMMON_TEXT_ENCODING_H
#define COMMON_TEXT_ENCODING_H

#include <stdbool.h>
#include <stddef.h>

#define UTF8_BOM "\xef\xbb\xbf"

bool text_encoding_is_marked(const char *text,
                             size_t len); /* does it begin with a byte order mark, of UTF-8 or UTF-16? */

/* Return "UTF-16" or "UTF-32" if the text starts like a file in that encoding, with or without a byte order mark; else NULL. */
const char *text_encoding_wide(const char *text, size_t len);

/* Returns a static message that follows the file's name and says what to do, or NULL if the start of the file looks right. */
const char *text_encoding_problem(const char *bytes, size_t len);
/* The same, but it accepts a UTF-8 byte order mark, which OpenSSL skips at the start of a PEM file. */
const char *text_encoding_pem_problem(const char *bytes, size_t len);
size_t text_encoding_mark_len(const char *bytes, size_t len); /* The length of a leading UTF-8 byte order mark, or 0. */

#endif
