/* common/json/json.c: jansson, read strictly, wiped when freed. */
#include "common/json/json.h"

#include "common/sys/harden.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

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
