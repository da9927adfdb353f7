/* common/json/json.c: jansson, read strictly, wiped when freed. */
#include "common/json/json.h"

#include "common/buf.h"
#include "common/sys/harden.h"
#include "common/mem.h"
#include "common/secret.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define TEXT_FIRST ((size_t)4096) /* most texts fit: the tree is walked once */

void json_setup(void)
{
        json_set_alloc_funcs(wipe_malloc, wipe_free);
        json_object_seed(0);
}

json_t *json_read(const char *text, size_t len, char *ret_error, size_t error_cap)
{
        json_error_t error;
        json_t *value = json_loadb(text, len, JSON_REJECT_DUPLICATES, &error);
        char *quote;

        if (value)
                return value;
        /* jansson adds what it had just read: "... near '"password": "hunter2'". */
        quote = strstr(error.text, " near '");
        if (quote)
                *quote = '\0';
        quote = strstr(error.text, " '\\u"); /* jansson: invalid Unicode '\uD800' near ... */
        if (quote)
                *quote = '\0';
        if (error_cap && error.line > 0)
                snprintf(ret_error, error_cap, "line %d, column %d: %s", error.line, error.column, error.text);
        else if (error_cap)
                snprintf(ret_error, error_cap, "%s", error.text);
        explicit_bzero(&error, sizeof(error));
        return NULL;
}

const char *json_str(const json_t *obj, const char *key)
{
        return json_string_value(json_object_get(obj, key));
}

bool json_u64(const json_t *obj, const char *key, uint64_t *ret_value)
{
        const json_t *value = json_object_get(obj, key);

        if (!json_is_integer(value) || json_integer_value(value) < 0)
                return false;
        *ret_value = (uint64_t)json_integer_value(value);
        return true;
}

bool json_flag(const json_t *obj, const char *key)
{
        return json_is_true(json_object_get(obj, key));
}

static int write_secret(const json_t *value, size_t flags, struct secret *out)
{
        char *text = wipe_malloc(TEXT_FIRST);
        size_t size = json_dumpb(value, text, TEXT_FIRST, flags);
        int r;

        if (size > TEXT_FIRST) {
                wipe_free(text);
                text = mem_new(size);
                json_dumpb(value, text, size, flags);
        }
        r = size == 0 ? -EINVAL : secret_append(out, text, size);
        wipe_free(text);
        return r;
}

int json_write_secret(const json_t *value, struct secret *out)
{
        return write_secret(value, JSON_COMPACT | JSON_SORT_KEYS | JSON_ENCODE_ANY, out);
}

int json_write_secret_unsorted(const json_t *value, struct secret *out)
{
        return write_secret(value, JSON_COMPACT | JSON_ENCODE_ANY, out);
}

static int on_piece(const char *bytes, size_t len, void *text)
{
        buf_add(text, bytes, len);
        return 0;
}

char *json_write(const json_t *value, bool pretty)
{
        struct buf text = BUF_INIT;

        if (json_dump_callback(value, on_piece, &text, JSON_ENCODE_ANY | (pretty ? JSON_INDENT(2) : JSON_COMPACT)) < 0)
                buf_reset(&text);
        return buf_take(&text);
}
