/* common/encoding.c: hexadecimal. */
#include "common/encoding.h"

void hex_write(const void *bytes, size_t len, char *ret_text)
{
        static const char digits[] = "0123456789abcdef";
        const unsigned char *in = bytes;

        for (size_t i = 0; i < len; i++) {
                ret_text[2 * i] = digits[in[i] >> 4];
                ret_text[2 * i + 1] = digits[in[i] & 15];
        }
        ret_text[2 * len] = '\0';
}
