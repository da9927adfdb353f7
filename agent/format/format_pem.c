/* agent/format/format_pem.c: a certificate with its key and chain, as one PEM file or as three; or a trust bundle. */
#include "agent/format/format.h"

#include <errno.h>
#include <string.h>

#include "common/mem.h"
#include "common/secret.h"

static void add_pem(struct secret *out, const char *pem)
{
        size_t len = pem ? strlen(pem) : 0;

        if (len == 0)
                return;
        (void)secret_append(out, pem, len);
        if (pem[len - 1] != '\n')
                (void)secret_append(out, "\n", 1);
}

static void add_chain(struct secret *out, const json_t *obj)
{
        const json_t *chain = json_object_get(obj, "ca_chain");
        json_t *item;
        size_t i;

        if (json_array_size(chain) == 0) {
                add_pem(out, json_str(obj, "issuing_ca"));
                return;
        }
        json_array_foreach (chain, i, item) {
                add_pem(out, json_string_value(item));
        }
}

static json_t *read_certificate(struct json_text data, char **ret_error)
{
        json_t *obj = json_text_tree(data);

        if (obj && json_str(obj, "certificate") && json_str(obj, "private_key"))
                return obj;
        json_decref(obj);
        *ret_error = mem_strdup("not a certificate with its key; PEM files and directories can hold nothing else");
        return NULL;
}

static struct secret *add_file(struct formatted *f, const char *name)
{
        struct secret *text = secret_new(FORMAT_TEXT_MAX);

        formatted_add(f, name, text);
        return text;
}

static bool add_bundle(struct json_text data, struct formatted *ret)
{
        cleanup_json json_t *obj = json_text_tree(data);
        const char *pem = json_object_size(obj) == 1 ? json_str(obj, "ca_cert") : NULL;

        if (pem)
                add_pem(add_file(ret, NULL), pem);
        return pem != NULL;
}

static int build_file(struct json_text data, const struct format_settings *settings, struct formatted *ret,
                      char **ret_error)
{
        cleanup_json json_t *obj = NULL;
        struct secret *text;

        (void)settings;
        if (add_bundle(data, ret))
                return 0;
        obj = read_certificate(data, ret_error);
        if (!obj)
                return -EINVAL;
        text = add_file(ret, NULL);
        add_pem(text, json_str(obj, "private_key"));
        add_pem(text, json_str(obj, "certificate"));
        add_chain(text, obj);
        return 0;
}

/* cert.pem is the certificate with its chain, as servers send it. */
static int build_directory(struct json_text data, const struct format_settings *settings, struct formatted *ret,
                           char **ret_error)
{
        cleanup_json json_t *obj = read_certificate(data, ret_error);
        struct secret *cert;

        (void)settings;
        if (!obj)
                return -EINVAL;
        cert = add_file(ret, "cert.pem");
        add_pem(cert, json_str(obj, "certificate"));
        add_chain(cert, obj);
        add_pem(add_file(ret, "key.pem"), json_str(obj, "private_key"));
        add_chain(add_file(ret, "ca.pem"), obj);
        return 0;
}

const struct format format_pem = {
        .name = "pem",
        .not_for_secrets = "is for certificates; use \"json\" or \"env\"",
        .build = build_file,
};

const struct format format_pem_directory = {.name = "pem", .build = build_directory};
