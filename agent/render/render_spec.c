/* agent/render/render_spec.c: a template's question as path and parameters. */
#include "agent/render/render_spec.h"

#include "common/json/json.h"
#include "common/mem.h"
#include "common/secret.h"

#define PARAMETERS_MAX ((size_t)1 << 20)

static struct secret *parameters_of(const struct template_ask *ask)
{
        cleanup_json json_t *object = json_object();
        struct secret *text = secret_new(PARAMETERS_MAX);

        for (size_t i = 0; i < ask->parameters_len; i++)
                json_object_set_new(object, ask->parameters[i].key, json_string(ask->parameters[i].value));
        (void)json_write_secret(object, text); /* too long: it stays empty */
        return text;
}

struct spec render_spec_of(const struct template_ask *ask)
{
        bool decode = ask->kind == TEMPLATE_READ || ask->kind == TEMPLATE_PKI;
        struct spec spec = {.path = spec_clean_path(ask->path, decode),
                            .list = ask->kind == TEMPLATE_LIST,
                            .optional = ask->is_optional,
                            .is_pki_cert = ask->kind == TEMPLATE_PKI};

        if (ask->kind == TEMPLATE_WRITE || ask->kind == TEMPLATE_PKI)
                spec.parameters = parameters_of(ask);
        return spec;
}
