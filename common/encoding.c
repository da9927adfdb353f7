/* common/encoding.c: hexadecimal, percent-encoding and forms. */
#include "common/encoding.h"

#include <errno.h>
#include <string.h>

#include "common/mem.h"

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

int hex_digit(char c)
{
        if (c >= '0' && c <= '9')
                return c - '0';
        if (c >= 'a' && c <= 'f')
                return c - 'a' + 10;
        if (c >= 'A' && c <= 'F')
                return c - 'A' + 10;
        return -1;
}

int percent_decode(const char *text, size_t len, bool plus_is_space, char **ret_text, size_t *ret_len)
{
        cleanup_free char *out = mem_resize(NULL, len + 1, 1);
        size_t out_len = 0;

        for (size_t i = 0; i < len; i++) {
                char c = text[i];

                if (c == '%') {
                        int high = i + 2 < len ? hex_digit(text[i + 1]) : -1;
                        int low = i + 2 < len ? hex_digit(text[i + 2]) : -1;

                        if (high < 0 || low < 0)
                                return -EINVAL;
                        c = (char)(high * 16 + low);
                        i += 2;
                } else if (c == '+' && plus_is_space) {
                        c = ' ';
                }
                out[out_len++] = c;
        }
        out[out_len] = '\0';
        *ret_text = out;
        *ret_len = out_len;
        out = NULL;
        return 0;
}

/* WHATWG URL, 5.1. */
int form_next(const char **pos, const char *end, char **ret_key, char **ret_value, size_t *ret_value_len)
{
        cleanup_free char *key = NULL;
        const char *start = *pos, *stop, *equals;
        size_t key_len;
        int r;

        while (start < end && *start == '&')
                start++;
        if (start >= end) {
                *pos = end;
                return 0;
        }
        stop = memchr(start, '&', (size_t)(end - start));
        if (!stop)
                stop = end;
        equals = memchr(start, '=', (size_t)(stop - start));
        if (!equals)
                equals = stop;

        r = percent_decode(start, (size_t)(equals - start), true, &key, &key_len);
        if (r < 0)
                return r;
        if (strlen(key) != key_len)
                return -EINVAL;
        start = equals < stop ? equals + 1 : stop;
        r = percent_decode(start, (size_t)(stop - start), true, ret_value, ret_value_len);
        if (r < 0)
                return r;
        *ret_key = key;
        key = NULL;
        *pos = stop;
        return 1;
}
