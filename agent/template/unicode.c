/* agent/template/unicode.c: character properties, from tables that are generated from Go's. No locale is involved. */
#include "agent/template/unicode.h"

#include <string.h>

#include "common/mem.h"
#include "common/utf8.h"

enum mapping { TO_UPPER, TO_LOWER, TO_TITLE, TO_FOLD, MAPPINGS };

#define CASE_PAIRS                                                                                                     \
        INT32_MAX /* as the first delta: the range alternates between a capital letter and its small letter */

struct case_range {
        uint32_t first, last;
        int32_t deltas[MAPPINGS];
};

struct long_title {
        uint32_t c;
        char text[8];
};

struct unicode_class {
        char name[23]; /* in lower case, without underscores */
        bool folds;
        uint32_t script;     /* 0: the class consists of categories */
        uint32_t categories; /* one bit each */
};

/*
 * An entry of category_runs or script_runs is a code point, shifted left by 8, and a value that holds up to the next entry. In
 * category_runs, the value's low five bits are the category and the others are an enum unicode_word.
 */
#include "agent/template/unicode_tables.inc"

static uint32_t properties(uint32_t c)
{
        size_t from = 0, to = array_len(category_runs);

        while (to - from > 1) {
                size_t middle = from + (to - from) / 2;

                if (category_runs[middle] >> 8 <= c)
                        from = middle;
                else
                        to = middle;
        }
        return category_runs[from] & 0xFF;
}

static bool is_in(uint32_t c, uint32_t categories)
{
        return categories >> (properties(c) & 31) & 1;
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
        return c < 128 ? (c | 32) >= 'a' && (c | 32) <= 'z' : is_in(c, CATEGORY_L);
}

bool unicode_is_digit(uint32_t c)
{
        return c < 128 ? c >= '0' && c <= '9' : is_in(c, CATEGORY_ND);
}

bool unicode_is_space(uint32_t c)
{
        return (c >= '\t' && c <= '\r') || c == ' ' || c == 0x85 || c == 0xA0 || c == 0x1680 ||
               (c >= 0x2000 && c <= 0x200A) || c == 0x2028 || c == 0x2029 || c == 0x202F || c == 0x205F || c == 0x3000;
}

bool unicode_is_print(uint32_t c)
{
        return c < 127 ? c >= ' ' : is_in(c, CATEGORY_L | CATEGORY_M | CATEGORY_N | CATEGORY_P | CATEGORY_S);
}

enum unicode_word unicode_word_role(uint32_t c)
{
        return unicode_is_letter(c) && c < 128 ? UNICODE_WORD_CASED : (enum unicode_word)(properties(c) >> 5);
}

/* Return: the first range that does not end before c; NULL if there is none. */
static const struct case_range *case_range_from(uint32_t c)
{
        size_t from = 0, to = array_len(case_ranges);

        while (from < to) {
                size_t middle = from + (to - from) / 2;

                if (case_ranges[middle].last < c)
                        from = middle + 1;
                else
                        to = middle;
        }
        return from < array_len(case_ranges) ? &case_ranges[from] : NULL;
}

static uint32_t map_case(uint32_t c, enum mapping to)
{
        const struct case_range *range = case_range_from(c);
        uint32_t is_small;

        if (!range || c < range->first)
                return c;
        if (range->deltas[0] != CASE_PAIRS)
                return c + (uint32_t)range->deltas[to];
        is_small = (c - range->first) & 1;
        return c - is_small + (to == TO_LOWER || (to == TO_FOLD && !is_small));
}

uint32_t unicode_lower(uint32_t c)
{
        return c < 128 ? (c >= 'A' && c <= 'Z' ? c + 32 : c) : map_case(c, TO_LOWER);
}

uint32_t unicode_upper(uint32_t c)
{
        return c < 128 ? (c >= 'a' && c <= 'z' ? c - 32 : c) : map_case(c, TO_UPPER);
}

uint32_t unicode_title(uint32_t c)
{
        return c < 128 ? unicode_upper(c) : map_case(c, TO_TITLE);
}

const char *unicode_long_title(uint32_t c)
{
        for (size_t i = 0; i < array_len(long_titles) && long_titles[i].c <= c; i++)
                if (long_titles[i].c == c)
                        return long_titles[i].text;
        return NULL;
}

uint32_t unicode_fold(uint32_t c)
{
        return map_case(c, TO_FOLD);
}

uint32_t unicode_next_cased(uint32_t c)
{
        const struct case_range *range = case_range_from(c);

        if (!range)
                return UNICODE_MAX + 1;
        return c > range->first ? c : range->first;
}

const struct unicode_class *unicode_class_find(const char *name)
{
        for (size_t i = 0; i < array_len(classes); i++)
                if (strcmp(classes[i].name, name) == 0)
                        return &classes[i];
        return NULL;
}

bool unicode_class_folds(const struct unicode_class *class)
{
        return class->folds;
}

bool unicode_class_next(const struct unicode_class *class, size_t *cursor, struct unicode_range *ret)
{
        const uint32_t *runs = class->script ? script_runs : category_runs;
        size_t len = class->script ? array_len(script_runs) : array_len(category_runs);

        while (*cursor < len) {
                uint32_t run = runs[(*cursor)++];

                if (class->script ? (run & 0xFF) == class->script : class->categories >> (run & 31) & 1) {
                        *ret = (struct unicode_range){run >> 8, *cursor < len ? (runs[*cursor] >> 8) - 1 : UNICODE_MAX};
                        return true;
                }
        }
        return false;
}
