/* common/text_encoding.c: detects byte order marks and UTF-16. */
#include "common/text_encoding.h"

#include <string.h>

/* Editors and shells of other systems leave such marks in front, or write two bytes a letter. */
bool text_encoding_is_marked(const char *text, size_t len)
{
        return (len >= 3 && memcmp(text, "\xef\xbb\xbf", 3) == 0) ||
               (len >= 2 && (memcmp(text, "\xff\xfe", 2) == 0 || memcmp(text, "\xfe\xff", 2) == 0));
}

const char *text_encoding_wide(const char *text, size_t len)
{
        if (len < 4)
                return NULL;
        if ((text[0] && !text[2] && !text[3]) || (!text[0] && !text[1] && text[3]))
                return "UTF-32";
        if (memcmp(text, "\xFF\xFE", 2) == 0 || memcmp(text, "\xFE\xFF", 2) == 0)
                return "UTF-16";
        if ((text[0] && !text[1] && text[2] && !text[3]) || (!text[0] && text[1] && !text[2] && text[3]))
                return "UTF-16";
        return NULL;
}

const char *text_encoding_problem(const char *bytes, size_t len)
{
        const char *wide = text_encoding_wide(bytes, len);

        if (text_encoding_is_marked(bytes, len))
                return bytes[0] == '\xef' ? "begins with a byte order mark; save it as ASCII or UTF-8 without one"
                                          : "is UTF-16 and begins with a byte order mark; save it as ASCII or UTF-8 "
                                            "without one";
        if (wide && strcmp(wide, "UTF-16") == 0)
                return "is UTF-16; save it as ASCII or UTF-8";
        return NULL;
}

size_t text_encoding_mark_len(const char *bytes, size_t len)
{
        return len >= strlen(UTF8_BOM) && memcmp(bytes, UTF8_BOM, strlen(UTF8_BOM)) == 0 ? strlen(UTF8_BOM) : 0;
}

const char *text_encoding_pem_problem(const char *bytes, size_t len)
{
        return text_encoding_mark_len(bytes, len) > 0 ? NULL : text_encoding_problem(bytes, len);
}
