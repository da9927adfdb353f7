/* common/json/json_text.h: JSON (RFC 8259) as the text that stood there: numbers, strings, order. Pure. */
#ifndef COMMON_JSON_TEXT_H
#define COMMON_JSON_TEXT_H

#include <stdbool.h>
#include <stddef.h>

#include "common/json/json.h"

#define JSON_TEXT_DEPTH_MAX 1024

struct secret;

enum json_text_kind {
        JSON_TEXT_NOTHING, /* zeroed: no value */
        JSON_TEXT_OBJECT,
        JSON_TEXT_LIST,
        JSON_TEXT_STRING,
        JSON_TEXT_NUMBER,
        JSON_TEXT_TRUE,
        JSON_TEXT_FALSE,
        JSON_TEXT_NULL,
};

struct json_text { /* one value that was checked: borrows the text that it was read from */
        enum json_text_kind kind;
        const char *p;
        size_t len;
};

/*
 * Checks all of it: one value, in UTF-8, at most JSON_TEXT_DEPTH_MAX deep. Numbers may have any size, strings any character,
 * names may stand twice. -EBADMSG: ret_error says where and what, and never quotes the text.
 */
int json_text_read(const char *bytes, size_t len, struct json_text *ret, char *ret_error, size_t error_cap);

/* The members of an object, the items of a list (which have no name), in their order, from *pos on, NULL at first. False: no more, or neither. */
bool json_text_next(struct json_text v, const char **pos, struct json_text *ret_name, struct json_text *ret_value);
bool json_text_find(struct json_text object, const char *name, struct json_text *ret_value); /* the last of its name */
bool json_text_is(struct json_text string, const char *text);

/* Appended; -EMSGSIZE past the cap. A string decoded: UTF-8, may hold a NUL; half a surrogate pair is U+FFFD. */
int json_text_string(struct json_text v, struct secret *out);
size_t json_text_decode(struct json_text string, char *out); /* the same into string.len bytes of memory; returns the length */
/* Copies unchecked text from *pos on, and decodes each valid escape. It stops near cap bytes, and returns the length written. */
size_t json_text_unescape(const char **pos, const char *end, char *out, size_t cap);
int json_text_compact(struct json_text v, struct secret *out); /* as it stood, without the blanks between its tokens */

/*
 * New, to look members up in: an integer beyond 64 bits is a real, a real beyond a double the largest one, "-0" is 0. NULL where a
 * name stands twice in an object. What it says of a number or a string is not what is passed on.
 */
json_t *json_text_tree(struct json_text v);
json_t *json_text_read_tree(const char *bytes, size_t len, char *ret_error, size_t error_cap); /* read, and as a tree */

#endif
