/* common/text_encoding.h: turns the bytes of a file that a user wrote into text. */
#ifndef COMMON_TEXT_ENCODING_H
#define COMMON_TEXT_ENCODING_H

#include <stddef.h>

#define TEXT_ENCODING_ERROR_LEN 128

struct file_text {
        const char *start; /* Borrowed: the bytes after a UTF-8 byte order mark, even if there is an error. */
        size_t len;
        unsigned error_line;                 /* The line of the first NUL or invalid byte, or 0 if there is none. */
        char error[TEXT_ENCODING_ERROR_LEN]; /* With error_line, a message to follow the file's name. It quotes no byte. */
};

struct file_text text_encoding_read(const char *bytes, size_t len);

#endif
