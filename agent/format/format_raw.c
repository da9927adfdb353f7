/* agent/format/format_raw.c: one member of a secret, and nothing else: no quotes, no line end. */
#include "agent/format/format.h"

#include "common/json/env_text.h"
#include "common/mem.h"

static int build(struct json_text data, const struct format_settings *settings, struct formatted *ret, char **ret_error)
{
        struct json_text value;

        if (!json_text_find(data, settings->field, &value) || value.kind == JSON_TEXT_NULL)
                return format_refuse(ret_error,
                                     mem_printf("the secret has no field \"%s\"; correct the name", settings->field));
        formatted_add(ret, NULL, env_text_value(value));
        return 0;
}

const struct format format_raw = {.name = "raw", .takes_field = true, .build = build};
