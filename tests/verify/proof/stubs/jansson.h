/* tests/verify/proof/stubs/jansson.h: jansson for the proofs: a value is its kind alone. contracts.c has the functions. */
#ifndef JANSSON_H
#define JANSSON_H

#include <stddef.h>

#define json_t     struct json_value
#define json_int_t long long

struct json_value {
        char unused;
};

enum { JSON_OBJECT, JSON_ARRAY, JSON_STRING, JSON_INTEGER, JSON_REAL, JSON_TRUE, JSON_FALSE, JSON_NULL };
extern json_t json_kinds[JSON_NULL + 1];

#define JSON_DISABLE_EOF_CHECK 2
#define JSON_DECODE_ANY        4

#define json_is_object(v)  ((v) == &json_kinds[JSON_OBJECT])
#define json_is_array(v)   ((v) == &json_kinds[JSON_ARRAY])
#define json_is_string(v)  ((v) == &json_kinds[JSON_STRING])
#define json_is_integer(v) ((v) == &json_kinds[JSON_INTEGER])
#define json_is_true(v)    ((v) == &json_kinds[JSON_TRUE])
#define json_is_false(v)   ((v) == &json_kinds[JSON_FALSE])
#define json_is_boolean(v) (json_is_true(v) || json_is_false(v))
#define json_is_null(v)    ((v) == &json_kinds[JSON_NULL])
#define json_object()      (&json_kinds[JSON_OBJECT])
#define json_true()        (&json_kinds[JSON_TRUE])
#define json_pack(...)     json_object()
#define json_incref(v)     (v)
#define json_array_foreach(list, i, item) for (i = 0; i < json_array_size(list) && (item = json_array_get(list, i)); i++)

json_t *json_object_get(const json_t *object, const char *key);
json_t *json_array_get(const json_t *list, size_t index);
size_t json_object_size(const json_t *object);
size_t json_array_size(const json_t *list);
const char *json_string_value(const json_t *value);
size_t json_string_length(const json_t *value);
json_int_t json_integer_value(const json_t *value);
json_t *json_loadb(const char *bytes, size_t len, size_t flags, void *error);
json_t *json_string(const char *text);
json_t *json_stringn(const char *bytes, size_t len);
json_t *json_integer(json_int_t number);
int json_object_del(json_t *object, const char *key);
int json_object_set_new(json_t *object, const char *key, json_t *value);
int json_object_set_new_nocheck(json_t *object, const char *key, json_t *value);
int json_object_update(json_t *object, json_t *other);
int json_equal(const json_t *a, const json_t *b);
json_t *json_copy(json_t *value);
void json_decref(json_t *value);

typedef int (*json_dump_callback_t)(const char *buffer, size_t size, void *data);

#endif
