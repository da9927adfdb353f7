/*
 * tests/verify/proof/contracts.c: what agent/vault calls, by its contracts: each function checks its arguments and returns anything that it
 * may. A member that is looked up twice may be another one the second time. Nothing is ever freed.
 */
#include "tests/verify/proof/contracts.h"

#include <fnmatch.h>
#include <limits.h>
#include <stdlib.h>
#include <string.h>

#include "common/buf.h"
#include "common/json/json_text.h"
#include "common/mem.h"
#include "common/parse.h"
#include "common/secret.h"

#define BUF_MAX 400 /* more than an error's line */

struct secret {
        char unused;
};

json_t json_kinds[JSON_NULL + 1];
size_t body_len, list_len;

/* Two, so that what is learnt of one text says nothing of the next. A text ends where its array does: a read behind it is an alarm. */
static char one[TEXT_MAX + 1], other[TEXT_MAX + 1], body[TEXT_MAX + 1], line[BUF_MAX + 1];
static struct secret secret;

void contracts_setup(void)
{
        Frama_C_make_unknown(one, TEXT_MAX);
        Frama_C_make_unknown(other, TEXT_MAX);
        Frama_C_make_unknown(body, TEXT_MAX);
        Frama_C_make_unknown(line, BUF_MAX);
}

char *any_text(void)
{
        return (any_flag() ? one : other) + any(0, TEXT_MAX);
}
char *any_text_or_null(void)
{
        return any_flag() ? any_text() : NULL;
}
json_t *any_json(void)
{
        return any_flag() ? &json_kinds[any(0, JSON_NULL)] : NULL;
}

static void reads(const char *bytes, size_t len)
{
        //@ assert len == 0 || \valid_read(bytes + (0 .. len - 1));
}

static void reads_text(const char *text)
{
        //@ assert valid_read_string(text);
}

/* --- the C library, where Eva does not know it --- */

/* Some byte of the text that is not its end; NULL */
static char *any_match(const char *text)
{
        for (; *text; text++) {
                if (any_flag())
                        return (char *)text;
        }
        return NULL;
}

char *strrchr(const char *text, int c)
{
        return any_match(text);
}
char *strstr(const char *text, const char *word)
{
        reads_text(word);
        return any_match(text);
}
int fnmatch(const char *pattern, const char *text, int flags)
{
        reads_text(pattern);
        reads_text(text);
        return any_flag() ? 0 : FNM_NOMATCH;
}

/* --- JSON --- */

json_t *json_object_get(const json_t *object, const char *key)
{
        reads_text(key);
        return json_is_object(object) ? any_json() : NULL;
}
json_t *json_array_get(const json_t *list, size_t index)
{
        return json_is_array(list) ? any_json() : NULL;
}
size_t json_object_size(const json_t *object)
{
        return any(0, SIZE_MAX);
}
size_t json_array_size(const json_t *list)
{
        return json_is_array(list) ? list_len : 0;
}
const char *json_string_value(const json_t *value)
{
        return json_is_string(value) ? any_text() : NULL;
}
size_t json_string_length(const json_t *value)
{
        return any(0, TEXT_MAX);
}
json_int_t json_integer_value(const json_t *value)
{
        return Frama_C_long_long_interval(LLONG_MIN, LLONG_MAX);
}
json_t *json_loadb(const char *bytes, size_t len, size_t flags, void *error)
{
        reads_text(bytes);
        return any_json();
}
json_t *json_string(const char *text)
{
        reads_text(text);
        return any_json();
}
json_t *json_stringn(const char *bytes, size_t len)
{
        reads(bytes, len);
        return any_json();
}
json_t *json_integer(json_int_t number)
{
        return &json_kinds[JSON_INTEGER];
}
int json_object_set_new(json_t *object, const char *key, json_t *value)
{
        reads_text(key);
        return -any_flag();
}
int json_object_del(json_t *object, const char *key)
{
        reads_text(key);
        return -any_flag();
}
void json_decref(json_t *value)
{
}
json_t *json_read(const char *text, size_t len, char *ret_error, size_t error_cap)
{
        reads_text(text);
        return any_json();
}
const char *json_str(const json_t *obj, const char *key)
{
        return json_string_value(json_object_get(obj, key));
}
bool json_flag(const json_t *obj, const char *key)
{
        return json_is_true(json_object_get(obj, key));
}
int json_write_secret(const json_t *value, struct secret *out)
{
        return -any_flag();
}
bool json_u64(const json_t *obj, const char *key, uint64_t *ret_value)
{
        if (any_flag())
                return false;
        *ret_value = any(0, INT64_MAX);
        return true;
}
bool json_text_find(struct json_text object, const char *name, struct json_text *ret_value)
{
        if (object.kind != JSON_TEXT_OBJECT || any_flag())
                return false;
        *ret_value = (struct json_text){any(JSON_TEXT_OBJECT, JSON_TEXT_NULL), object.p, any(1, TEXT_MAX)};
        return true;
}
int json_text_read(const char *bytes, size_t len, struct json_text *ret, char *ret_error, size_t error_cap)
{
        reads(bytes, len);
        if (any_flag())
                return -1;
        *ret = (struct json_text){any(JSON_TEXT_OBJECT, JSON_TEXT_NULL), bytes, len};
        return 0;
}
int json_text_compact(struct json_text v, struct secret *out)
{
        return -any_flag();
}
json_t *json_text_tree(struct json_text v)
{
        return any_json();
}

/* --- memory, secrets, buffers --- */

void *mem_new(size_t size)
{
        return calloc(1, size);
}
void *mem_array(size_t count, size_t size)
{
        return calloc(count, size);
}
void *mem_free(void *ptr)
{
        return NULL;
}
char *mem_strdup(const char *s)
{
        if (!s)
                return NULL;
        reads_text(s);
        return any_text();
}
char *mem_printf(const char *fmt, ...)
{
        return any_text();
}
struct secret *secret_new(size_t cap)
{
        return &secret;
}
struct secret *secret_new_from(const void *bytes, size_t len)
{
        reads_text(bytes);
        return &secret;
}
struct secret *secret_free(struct secret *s)
{
        return NULL;
}
const char *secret_bytes(const struct secret *s)
{
        reads(&s->unused, 1);
        return body + TEXT_MAX - body_len;
}
size_t secret_len(const struct secret *s)
{
        return s ? body_len : 0;
}
bool parse_is_printable(const char *text)
{
        reads_text(text);
        return any_flag();
}
void buf_char(struct buf *b, char c)
{
        *b = (struct buf){line, any(0, BUF_MAX), BUF_MAX + 1};
}
void buf_add(struct buf *b, const void *bytes, size_t len)
{
        reads(bytes, len);
        buf_char(b, 0);
}
void buf_str(struct buf *b, const char *text)
{
        reads_text(text);
        buf_char(b, 0);
}
void buf_printf(struct buf *b, const char *fmt, ...)
{
        buf_char(b, 0);
}
void buf_json_str(struct buf *b, const char *text, size_t len)
{
        buf_str(b, text);
}
void buf_percent(struct buf *b, const char *text, const char *keep)
{
        buf_str(b, text);
}
char *buf_take(struct buf *b)
{
        return any_text();
}
const char *buf_text(const struct buf *b)
{
        return any_text();
}
