/* common/utf8.h: validates, counts and encodes UTF-8. */
#ifndef COMMON_UTF8_H
#define COMMON_UTF8_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

size_t utf8_one(const char *text, size_t len); /* bytes of the first code point; 0 where none is valid */
uint32_t utf8_read(const char *text, size_t len); /* The first code point. len: what utf8_one() returned, not 0. */
size_t utf8_write(uint32_t c, char out[4]); /* one code point, no surrogate; how many bytes it has */
bool utf8_is_valid(const char *text, size_t len); /* RFC 3629: no surrogates, no overlong forms */
size_t utf8_chars(const char *text, size_t len); /* code points of valid UTF-8 */
char *utf8_repair(char *text); /* Replaces each invalid byte with '?', in place. Return: text. */

#endif
