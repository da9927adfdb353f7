/* common/base64.h: encodes and decodes base64. */
#ifndef COMMON_BASE64_H
#define COMMON_BASE64_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

struct secret;

#define BASE64_ALPHANUMERIC "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789"
#define BASE64_LEN(len) (((len) + 2) / 3 * 4)

/* Writes BASE64_LEN(len) characters, padded as in RFC 4648, and a NUL. len must be less than 1 GiB. */
void base64_write(const void *bytes, size_t len, char *ret_text);
/* Decodes padded base64 as a string, for which ret_text needs strlen(text) + 1 bytes. Returns false if the text is invalid. */
bool base64_read_string(const char *text, char *ret_text);

/* The state of a decoder that skips CR and LF, and requires padding. The text is truncated if it ends while count is not 0. */
struct base64_decoder {
        bool is_url; /* The alphabet ends in "-_" instead of "+/". */
        unsigned count, padding;
        uint32_t bits;
};

int base64_decode_char(struct base64_decoder *d, char c, char ret_bytes[3]); /* Return: the number of bytes; -EINVAL. */
/* Also skips spaces and tabs at the end of each line, unless there is no data. Return: new; NULL if the text is invalid. */
struct secret *base64_decode(const struct secret *text);

#endif
