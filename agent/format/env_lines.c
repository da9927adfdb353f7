/* agent/format/env_lines.c: a secret's data as lines NAME=value. */
#include "agent/format/env_lines.h"

#include <errno.h>

#include "common/json/env_text.h"
#include "common/json/json.h"
#include "common/mem.h"
#include "common/secret.h"

static int add_line(struct json_text key, struct json_text value, env_lines_fn add_value, struct secret *out,
                    json_t *names, char **ret_error)
{
        cleanup_free char *name = env_text_name(key);
        cleanup_secret struct secret *text = env_text_value(value);
        const char *wrong;

        if (json_object_get(names, name))
                return format_refuse(ret_error,
                                     mem_printf("two keys map to the variable %s; use format = \"json\"", name));
        json_object_set_new(names, name, json_true());
        (void)secret_append_str(out, name);
        (void)secret_append(out, "=", 1);
        wrong = add_value(out, secret_len(text) ? secret_bytes(text) : "", secret_len(text));
        if (wrong)
                return format_refuse(ret_error, mem_printf("the value of %s contains %s", name, wrong));
        return secret_append(out, "\n", 1);
}

int env_lines_build(struct json_text data, env_lines_fn add_value, struct formatted *ret, char **ret_error)
{
        cleanup_json json_t *names = json_object();
        cleanup_secret struct secret *out = secret_new(FORMAT_TEXT_MAX);
        struct json_text key, value;
        const char *pos = NULL;

        while (json_text_next(data, &pos, &key, &value)) {
                int err = add_line(key, value, add_value, out, names, ret_error);

                if (err == -EMSGSIZE)
                        return format_refuse(ret_error, mem_strdup("too long for an environment file"));
                if (err < 0)
                        return err;
        }
        formatted_add(ret, NULL, out);
        out = NULL;
        return 0;
}
