/* common/text_encoding.c: turns the bytes of a file that a user wrote into text. */
#include "common/text_encoding.h"

#include <stdio.h>
#include <string.h>

#include "common/utf8.h"

#define UTF8_BOM "\xef\xbb\xbf"

struct file_text text_encoding_read(const char *bytes, size_t len)
{
        struct file_text text = {.start = bytes, .len = len};
        unsigned line = 1, column = 1;

        if (len >= strlen(UTF8_BOM) && memcmp(bytes, UTF8_BOM, strlen(UTF8_BOM)) == 0) {
                text.start += strlen(UTF8_BOM);
                text.len -= strlen(UTF8_BOM);
        }
        for (size_t i = 0, size; i < text.len; i += size) {
                char c = text.start[i];

                size = (unsigned char)c < 0x80 ? 1 : utf8_one(text.start + i, text.len - i);
                if (size == 0 || c == '\0') {
                        text.error_line = line;
                        (void)snprintf(text.error, sizeof(text.error),
                                       "is not UTF-8 text (%s byte at line %u, column %u); save it as UTF-8",
                                       c == '\0' ? "a NUL" : "an invalid", line, column);
                        break;
                }
                line += c == '\n';
                column = c == '\n' ? 1 : column + 1;
        }
        return text;
}
