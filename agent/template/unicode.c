/* agent/template/unicode.c: characters as Go's library sees them: by the C library's own tables, whatever the environment's locale. */
#include "agent/template/unicode.h"

#include <locale.h>
#include <wctype.h>

#include "common/mem.h"
#include "common/utf8.h"

/* Once, and kept: the agent executes templates on its one thread. Without the locale, ASCII alone has letters. */
static locale_t tables(void)
{
        static locale_t utf8;

        if (!utf8)
                utf8 = newlocale(LC_CTYPE_MASK, "C.UTF-8", (locale_t)0);
        if (!utf8)
                utf8 = newlocale(LC_CTYPE_MASK, "C", (locale_t)0);
        return utf8;
}

size_t unicode_next(const char *p, size_t len, uint32_t *ret_c)
{
        size_t n = len ? utf8_one(p, len) : 0;
        const unsigned char *u = (const unsigned char *)p;

        if (len == 0)
                return 0;
        switch (n) {
        case 1: *ret_c = u[0]; break;
        case 2: *ret_c = (uint32_t)(u[0] & 0x1F) << 6 | (u[1] & 0x3F); break;
        case 3: *ret_c = (uint32_t)(u[0] & 0x0F) << 12 | (uint32_t)(u[1] & 0x3F) << 6 | (u[2] & 0x3F); break;
        case 4:
                *ret_c = (uint32_t)(u[0] & 0x07) << 18 | (uint32_t)(u[1] & 0x3F) << 12 | (uint32_t)(u[2] & 0x3F) << 6 |
                         (u[3] & 0x3F);
                break;
        default: *ret_c = UNICODE_BAD; return 1;
        }
        return n;
}

size_t unicode_write(uint32_t c, char out[4])
{
        return utf8_write(c > 0x10FFFF || (c >= 0xD800 && c <= 0xDFFF) ? UNICODE_BAD : c, out);
}

bool unicode_is_letter(uint32_t c)
{
        if (c < 128)
                return (c | 32) >= 'a' && (c | 32) <= 'z';
        return iswalpha_l(c, tables()) && !unicode_is_digit(c);
}

bool unicode_is_digit(uint32_t c)
{
        /* The first of each ten that count as decimal digits beyond ASCII, as far as people write them. */
        static const uint32_t zeros[] = {'0',    0x0660, 0x06F0, 0x07C0, 0x0966, 0x09E6, 0x0A66,
                                         0x0AE6, 0x0B66, 0x0BE6, 0x0C66, 0x0CE6, 0x0D66, 0x0E50,
                                         0x0ED0, 0x0F20, 0x1040, 0x17E0, 0x1810, 0xFF10};

        if (c < zeros[1])
                return c >= '0' && c <= '9';
        for (size_t i = 0; i < array_len(zeros); i++)
                if (c >= zeros[i] && c < zeros[i] + 10)
                        return true;
        return false;
}

bool unicode_is_space(uint32_t c)
{
        return (c >= '\t' && c <= '\r') || c == ' ' || c == 0x85 || c == 0xA0 || c == 0x1680 ||
               (c >= 0x2000 && c <= 0x200A) || c == 0x2028 || c == 0x2029 || c == 0x202F || c == 0x205F || c == 0x3000;
}

/* Format characters and private ones: the C library calls them printable. */
static bool is_invisible(uint32_t c)
{
        static const uint32_t ranges[][2] = {
                {0x7F, 0x9F},     {0xAD, 0xAD},       {0x600, 0x605},      {0x61C, 0x61C},   {0x6DD, 0x6DD},
                {0x70F, 0x70F},   {0x890, 0x891},     {0x8E2, 0x8E2},      {0x180E, 0x180E}, {0x200B, 0x200F},
                {0x2028, 0x202E}, {0x2060, 0x206F},   {0xD800, 0xF8FF},    {0xFEFF, 0xFEFF}, {0xFFF0, 0xFFFB},
                {0xFFFE, 0xFFFF}, {0xE0000, 0xE00FF}, {0xF0000, 0x10FFFF},
        };

        for (size_t i = 0; i < array_len(ranges); i++)
                if (c >= ranges[i][0] && c <= ranges[i][1])
                        return true;
        return false;
}

bool unicode_is_print(uint32_t c)
{
        if (c < 127)
                return c >= ' ';
        return !unicode_is_space(c) && !is_invisible(c) && (c == UNICODE_BAD || iswprint_l(c, tables()));
}

uint32_t unicode_lower(uint32_t c)
{
        return c < 128 ? (c >= 'A' && c <= 'Z' ? c + 32 : c) : (uint32_t)towlower_l(c, tables());
}

uint32_t unicode_upper(uint32_t c)
{
        return c < 128 ? (c >= 'a' && c <= 'z' ? c - 32 : c) : (uint32_t)towupper_l(c, tables());
}

/* The few letters that are two: their title form is neither the upper nor the lower one. */
uint32_t unicode_title(uint32_t c)
{
        if (c >= 0x1C4 && c <= 0x1CC)
                return c <= 0x1C6 ? 0x1C5 : c <= 0x1C9 ? 0x1C8 : 0x1CB;
        if (c >= 0x1F1 && c <= 0x1F3)
                return 0x1F2;
        return c >= 0x10D0 && c <= 0x10FF ? c : unicode_upper(c); /* Georgian has no title form */
}
