/* common/lookalike.c: explains syntax errors that come from word processors, web pages and Windows editors. */
#include "common/lookalike.h"

#include <stdint.h>
#include <stdio.h>
#include <string.h>

#include "common/mem.h"
#include "common/utf8.h"

static const char use_quote[] = "replace it with a straight quote (\")";
static const char use_space[] = "replace it with an ordinary space";
static const char use_hyphen[] = "replace it with a hyphen (-)";
static const char delete_it[] = "delete it";

struct lookalike {
        uint32_t first, last;
        const char *name, *remedy;
};

static const struct lookalike lookalikes[] = {
        {0x00A0, 0x00A0, "a no-break space", use_space},
        {0x00AB, 0x00AB, "a typographic quote", use_quote},
        {0x00AD, 0x00AD, "an invisible soft hyphen", delete_it},
        {0x00BB, 0x00BB, "a typographic quote", use_quote},
        {0x2000, 0x2006, "a typographic space", use_space},
        {0x2007, 0x2007, "a no-break space", use_space},
        {0x2008, 0x200A, "a typographic space", use_space},
        {0x200B, 0x200B, "a zero-width space", delete_it},
        {0x200C, 0x200F, "a zero-width character", delete_it},
        {0x2010, 0x2015, "a typographic dash", use_hyphen},
        {0x2018, 0x201F, "a curly quote", use_quote},
        {0x2028, 0x2029, "a Unicode line separator", "replace it with an ordinary line break"},
        {0x202A, 0x202E, "an invisible text direction mark", delete_it},
        {0x202F, 0x202F, "a no-break space", use_space},
        {0x2032, 0x2033, "a typographic quote", use_quote},
        {0x205F, 0x205F, "a typographic space", use_space},
        {0x2060, 0x2064, "a zero-width character", delete_it},
        {0x2066, 0x2069, "an invisible text direction mark", delete_it},
        {0x2212, 0x2212, "a typographic minus sign", use_hyphen},
        {0x3000, 0x3000, "a full-width space", use_space},
        {0xFEFF, 0xFEFF, "a zero-width no-break space or byte order mark", delete_it},
        {0xFF02, 0xFF02, "a full-width quote", use_quote},
};

static const struct lookalike *classify(const char *at, const char *end, uint32_t *ret_code)
{
        const unsigned char *u = (const unsigned char *)at;
        size_t len = at < end && u[0] >= 0xC2 ? utf8_one(at, (size_t)(end - at)) : 0;

        if (len == 2)
                *ret_code = (u[0] & 0x1FU) << 6 | (u[1] & 0x3FU);
        else if (len == 3)
                *ret_code = (u[0] & 0x0FU) << 12 | (u[1] & 0x3FU) << 6 | (u[2] & 0x3FU);
        else
                return NULL;
        for (size_t i = 0; i < array_len(lookalikes); i++)
                if (*ret_code >= lookalikes[i].first && *ret_code <= lookalikes[i].last)
                        return &lookalikes[i];
        return NULL;
}

static const char *find(const char *from, const char *end, bool quotes_only)
{
        for (; from < end; from++) {
                uint32_t code;
                const struct lookalike *found = classify(from, end, &code);

                if (found && (!quotes_only || found->remedy == use_quote))
                        return from;
        }
        return NULL;
}

const char *lookalike_find(const char *from, const char *end)
{
        return find(from, end, false);
}

const char *lookalike_find_quote(const char *from, const char *end)
{
        return find(from, end, true);
}

unsigned lookalike_column(const char *text, const char *at)
{
        const char *line = at;
        unsigned column = 1;

        for (; line > text && line[-1] != '\n'; line--)
                column += ((unsigned char)line[-1] & 0xC0) != 0x80;
        return column;
}

bool lookalike_describe(const char *text, const char *at, const char *end, char ret_text[LOOKALIKE_TEXT_LEN])
{
        uint32_t code = 0;
        const struct lookalike *found = at ? classify(at, end, &code) : NULL;

        if (found)
                (void)snprintf(ret_text, LOOKALIKE_TEXT_LEN, "%s (U+%04X) in column %u; %s", found->name,
                               (unsigned)code, lookalike_column(text, at), found->remedy);
        return found != NULL;
}
