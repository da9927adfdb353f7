/* agent/template/unicode.h: characters as Go's library sees them. */
#ifndef AGENT_TEMPLATE_UNICODE_H
#define AGENT_TEMPLATE_UNICODE_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#define UNICODE_BAD 0xFFFD
#define UNICODE_MAX 0x10FFFF

struct unicode_class; /* a general category or a script */

struct unicode_range {
        uint32_t first, last;
};

/* What a character does to a word, for toTitle. */
enum unicode_word {
        UNICODE_WORD_BREAK,  /* ends it */
        UNICODE_WORD_CASED,  /* starts or continues it */
        UNICODE_WORD_MIDDLE, /* continues it, but two in a row end it: an apostrophe, a dot */
        UNICODE_WORD_OTHER,  /* neither starts nor ends it: a digit, an accent */
};

size_t unicode_next(const char *p, size_t len,
                    uint32_t *ret_c);          /* bytes read, 0 at the end; a byte that is no UTF-8 is UNICODE_BAD */
size_t unicode_write(uint32_t c, char out[4]); /* bytes; what is no character is written as UNICODE_BAD */
bool unicode_is_letter(uint32_t c);
bool unicode_is_digit(uint32_t c);
bool unicode_is_space(uint32_t c);
bool unicode_is_print(uint32_t c); /* letters, marks, numbers, punctuation, symbols, and the ASCII blank */
uint32_t unicode_lower(uint32_t c);
uint32_t unicode_upper(uint32_t c);
uint32_t unicode_title(uint32_t c);
const char *unicode_long_title(uint32_t c); /* the title case if it has several characters, as "Ss" for U+00DF; otherwise NULL */
enum unicode_word unicode_word_role(uint32_t c);

uint32_t unicode_fold(uint32_t c);       /* the next in the cycle of characters that differ only in case; c if there is no other */
uint32_t unicode_next_cased(uint32_t c); /* the first character from c on that has another case; above UNICODE_MAX if none */

const struct unicode_class *unicode_class_find(const char *name); /* name: in lower case, without underscores. NULL: unknown */
bool unicode_class_folds(const struct unicode_class *class);      /* Does (?i) add the other cases of its characters? */
bool unicode_class_next(const struct unicode_class *class, size_t *cursor, struct unicode_range *ret); /* cursor: 0 at first */

#endif
