/* common/utf8.c: validates, counts and encodes UTF-8. */
#include "common/utf8.h"

#include <string.h>

/* RFC 3629, 4. */
size_t utf8_one(const char *text, size_t len)
{
        const unsigned char *c = (const unsigned char *)text;
        unsigned char low = 0x80, high = 0xbf; /* bounds of the second byte */
        size_t need;

        if (len == 0)
                return 0;
        if (c[0] < 0x80)
                return 1;
        if (c[0] < 0xc2 || c[0] > 0xf4)
                return 0;
        need = c[0] < 0xe0 ? 2 : c[0] < 0xf0 ? 3 : 4;
        if (len < need)
                return 0;
        switch (c[0]) {
        case 0xe0: low = 0xa0; break;
        case 0xed: high = 0x9f; break;
        case 0xf0: low = 0x90; break;
        case 0xf4: high = 0x8f; break;
        default: break;
        }
        if (c[1] < low || c[1] > high)
                return 0;
        for (size_t i = 2; i < need; i++)
                if ((c[i] & 0xc0) != 0x80)
                        return 0;
        return need;
}

uint32_t utf8_read(const char *text, size_t len)
{
        static const unsigned char lead_masks[] = {0, 0x7f, 0x1f, 0x0f, 0x07};
        uint32_t c = (unsigned char)text[0] & lead_masks[len];

        for (size_t i = 1; i < len; i++)
                c = c << 6 | ((unsigned char)text[i] & 0x3f);
        return c;
}

size_t utf8_write(uint32_t c, char out[4])
{
        static const unsigned char leads[] = {0, 0, 0xc0, 0xe0, 0xf0};
        size_t len = c < 0x80 ? 1 : c < 0x800 ? 2 : c < 0x10000 ? 3 : 4;

        for (size_t i = len; i-- > 1; c >>= 6)
                out[i] = (char)(0x80 | (c & 0x3f));
        out[0] = (char)(leads[len] | c);
        return len;
}

bool utf8_is_valid(const char *text, size_t len)
{
        for (size_t i = 0, used; i < len; i += used) {
                used = utf8_one(text + i, len - i);
                if (used == 0)
                        return false;
        }
        return true;
}

size_t utf8_chars(const char *text, size_t len)
{
        size_t chars = 0;

        for (size_t i = 0; i < len; i++)
                if (((unsigned char)text[i] & 0xc0) != 0x80)
                        chars++;
        return chars;
}

char *utf8_repair(char *text)
{
        size_t len = strlen(text);

        for (size_t at = 0; at < len; at += utf8_one(text + at, len - at))
                if (utf8_one(text + at, len - at) == 0)
                        text[at] = '?';
        return text;
}
