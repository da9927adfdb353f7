/* agent/format/format.c: the table of formats, and the plainest of them. */
#include "agent/format/format.h"

#include <errno.h>

#include "common/mem.h"
#include "common/secret.h"

const struct format *const formats[] = {&format_json,       &format_env, &format_docker_env, &format_my_cnf,
                                        &format_pg_service, &format_raw, &format_pem,        &format_pkcs12};
const size_t formats_len = array_len(formats);

static int build_json(struct json_text data, const struct format_settings *settings, struct formatted *ret,
                      char **ret_error)
{
        struct secret *text = secret_new(data.len + 1);

        (void)settings;
        (void)ret_error;
        (void)secret_append(text, data.p, data.len);
        (void)secret_append(text, "\n", 1);
        ret->files[ret->len++].text = text;
        return 0;
}

const struct format format_json = {.name = "json", .build = build_json};

int format_build(const struct format *f, const struct secret *data, const struct format_settings *settings,
                 struct formatted *ret, char **ret_error)
{
        struct json_text object = {0};
        char unused[1];

        *ret = (struct formatted){0};
        (void)json_text_read(secret_bytes(data), secret_len(data), &object, unused, 0);
        return f->build(object, settings, ret, ret_error);
}

int format_refuse(char **ret_error, char *error)
{
        *ret_error = error;
        return -EINVAL;
}

void formatted_done(struct formatted *f)
{
        for (size_t i = 0; i < f->len; i++)
                secret_free(f->files[i].text);
        *f = (struct formatted){0};
}
