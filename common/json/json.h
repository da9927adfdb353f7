/* common/json/json.h: jansson, read strictly, wiped when freed. */
#ifndef COMMON_JSON_H
#define COMMON_JSON_H

#include <jansson.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

struct secret;
struct buf;

void json_setup(void); /* wiping allocators, seeded hash; once, before any other call and any second thread */
/* One object or array, and nothing but blanks behind it. New; NULL: ret_error says "line 3, column 5: what", and never quotes the text.
 * Duplicate keys are refused. */
json_t *json_read(const char *text, size_t len, char *ret_error, size_t error_cap);
const char *json_str(const json_t *obj, const char *key);               /* borrowed; NULL where absent or no string */
bool json_u64(const json_t *obj, const char *key, uint64_t *ret_value); /* false where absent, negative or no integer */
bool json_flag(const json_t *obj, const char *key);                     /* true only for JSON true */
/* Appended, compact, keys sorted: equal content gives equal bytes. -EMSGSIZE; -EINVAL for NULL */
int json_write_secret(const json_t *value, struct secret *out);
int json_write_secret_unsorted(const json_t *value, struct secret *out); /* the same, cheaper: keys in the order in which they were set */
char *json_write(const json_t *value, bool pretty);                     /* new; mem_free it. Not for secrets */

#define JSON_LOANS_MAX 6

typedef void (*json_print_fn)(struct buf *text, const void *arg); /* Appends one valid JSON value. */

/*
 * The values of a tree whose content stays elsewhere, because a copy would be costly: a string of many MiB that is in a secret,
 * or an array or object of many members that a function prints. Everything is borrowed.
 * The objects around such a value must have ASCII keys, and be nested less than 32 deep.
 */
struct json_loans {
        struct json_loan {
                json_t *value; /* It is empty until json_loans_copy(). */
                const struct secret *text; /* of a string */
                json_print_fn print;       /* of an array or object */
                const void *arg;
        } items[JSON_LOANS_MAX];
        size_t len;
};

json_t *json_borrow(struct json_loans *loans, const struct secret *text); /* Return: new: a string. text must be UTF-8. */
json_t *json_defer(struct json_loans *loans, json_t *empty, json_print_fn print, const void *arg); /* Return: empty, an array or object. */
void json_loans_copy(const struct json_loans *loans); /* Fills in the values, so that the tree can outlive what it borrows. Takes NULL. */
/* As json_write_secret_unsorted(), but passes the text to the callback in pieces. loans may be NULL. Return: 0, or -1 after a failure. */
int json_write_pieces(const json_t *value, const struct json_loans *loans, json_dump_callback_t callback, void *arg);

#define cleanup_json __attribute__((cleanup(json_decrefp))) /* jansson's own function */

#endif
