/* common/lookalike.h: explains syntax errors that come from word processors, web pages and Windows editors. */
#ifndef COMMON_LOOKALIKE_H
#define COMMON_LOOKALIKE_H

#include <stdbool.h>
#include <stddef.h>

#define LOOKALIKE_TEXT_LEN 160

/* Return the first character that is invisible or resembles an ASCII quote, space or dash; NULL if there is none. */
const char *lookalike_find(const char *from, const char *end);
const char *lookalike_find_quote(const char *from, const char *end); /* the same, for quotes only */

/*
 * If the character at `at` is a lookalike, write "a curly quote (U+201C) in column 9; replace it with ..." and return true.
 * `text` is the start of the file. Columns count characters, from 1.
 */
bool lookalike_describe(const char *text, const char *at, const char *end, char ret_text[LOOKALIKE_TEXT_LEN]);
unsigned lookalike_column(const char *text, const char *at);

#endif
