/* agent/format/format_pkcs12.c: a certificate with its key and chain, or a trust bundle, as a PKCS#12 file, for Java and others. */
#include "agent/format/format.h"

#include <errno.h>
#include <string.h>

#include "agent/pki/pkcs12.h"
#include "common/mem.h"
#include "common/secret.h"
#include "common/text_encoding.h"

#define PASSWORD_MAX  4096
#define DEFAULT_ALIAS "leasekeeper"

int format_read_password(const char *path, struct secret **ret, bool *ret_has_mark, char **ret_error)
{
        cleanup_secret struct secret *file = NULL;
        int err = secret_read_file(path, PASSWORD_MAX, &file);
        struct file_text text;
        size_t len;

        if (err < 0) {
                *ret_error = mem_printf("reading password_file \"%s\" failed: %s", path, strerror(-err));
                return err;
        }
        text = text_encoding_read(secret_bytes(file), secret_len(file));
        if (text.error_line == 1) /* The other lines are not used. */
                return format_refuse(ret_error, mem_printf("password_file \"%s\" %s", path, text.error));
        len = strcspn(text.start, "\r\n");
        if (len == 0)
                return format_refuse(
                        ret_error,
                        mem_printf("the first line of password_file \"%s\" is empty; write the password there", path));
        *ret = secret_new_from(text.start, len);
        if (ret_has_mark)
                *ret_has_mark = text.len < secret_len(file);
        return 0;
}

static int build(struct json_text data, const struct format_settings *settings, struct formatted *ret, char **ret_error)
{
        cleanup_secret struct secret *password = NULL;
        struct formatted pem = {0};
        struct secret *der = NULL;
        int err = format_read_password(settings->password_file, &password, NULL, ret_error);

        if (err == 0)
                err = format_pem.build(data, settings, &pem, ret_error);
        if (err == 0)
                err = pkcs12_from_pem(pem.files[0].text, password, settings->alias ? settings->alias : DEFAULT_ALIAS,
                                      &der, ret_error);
        if (err == 0)
                formatted_add(ret, NULL, der);
        formatted_done(&pem);
        return err;
}

const struct format format_pkcs12 = {
        .name = "pkcs12",
        .not_for_secrets = "is for certificates and trust bundles (format = \"ca-bundle\"); use \"json\" or \"env\"",
        .takes_password_file = true,
        .takes_alias = true,
        .build = build,
};

static int build_truststore(struct json_text data, const struct format_settings *settings, struct formatted *ret,
                            char **ret_error)
{
        cleanup_json json_t *fields = json_text_tree(data);
        const char *text = json_str(fields, "ca_cert");
        cleanup_secret struct secret *password = NULL, *pem = text ? secret_new_from(text, strlen(text)) : NULL;
        struct secret *der = NULL;
        int err = 0;

        if (!pem)
                return format_refuse(ret_error, mem_strdup("not a trust bundle; a truststore can hold nothing else"));
        if (settings->password_file)
                err = format_read_password(settings->password_file, &password, NULL, ret_error);
        if (err == 0)
                err = pkcs12_truststore(pem, password, &der, ret_error);
        if (err == 0)
                formatted_add(ret, NULL, der);
        return err;
}

const struct format format_truststore = {.name = "pkcs12", .takes_password_file = true, .build = build_truststore};
