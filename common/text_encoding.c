/* common/text_encoding.c: detects byte order marks and UTF-16. */
#include "common/text_encoding.h"

#include "common/parse.h"

const char *text_encoding_problem(const char *bytes, size_t len)
{
        if (parse_is_marked(bytes, len))
                return bytes[0] == '\xef' ? "begins with a byte order mark; save it as ASCII or UTF-8 without one"
                                          : "is UTF-16 and begins with a byte order mark; save it as ASCII or UTF-8 "
                                            "without one";
        /* ASCII text in UTF-16 has a NUL in every other byte. */
        if (len >= 4 && !bytes[0] != !bytes[1] && !bytes[0] == !bytes[2] && !bytes[1] == !bytes[3])
                return "is UTF-16; save it as ASCII or UTF-8";
        return NULL;
}
