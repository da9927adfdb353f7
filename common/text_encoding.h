/* common/text_encoding.h: recognizes files that an editor or a shell saved in an encoding other than plain UTF-8. */
#ifndef COMMON_TEXT_ENCODING_H
#define COMMON_TEXT_ENCODING_H

#include <stddef.h>

/* Returns a static message that follows the file's name and says what to do, or NULL if the start of the file looks right. */
const char *text_encoding_problem(const char *bytes, size_t len);

#endif
