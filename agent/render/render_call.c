/* agent/render/render_call.c: applies the rule for writes to the literal arguments of a call. */
#include "agent/render/render_call.h"

#include <string.h>

#include "agent/template/template.h"
#include "agent/vault/spec.h"
#include "common/json/json.h"
#include "common/mem.h"
#include "common/secret.h"

/* Return: new: the arguments after the path as a JSON object, or NULL if one is computed. */
static struct secret *parameters_of(const struct template_call *call)
{
        cleanup_json json_t *object = json_object();
        cleanup_free char *text = NULL;

        if (!call->all_literal)
                return NULL;
        for (const char *const *pair = call->literals + 1; *pair; pair++) {
                size_t key_len = strcspn(*pair, "=");
                cleanup_free char *key = mem_strndup(*pair, key_len);

                if ((*pair)[key_len] == '=')
                        json_object_set_new(object, key, json_string(*pair + key_len + 1));
        }
        text = json_write(object, false);
        return secret_new_from(text, strlen(text));
}

struct write_verdict render_call_verdict(const struct template_call *call)
{
        bool is_pki_cert = strcmp(call->function, "pkiCert") == 0;
        cleanup_secret struct secret *parameters = NULL;
        cleanup_free char *path = NULL;

        if (!call->literals[0] || call->is_denied)
                return (struct write_verdict){0};
        if (!is_pki_cert && (strcmp(call->function, "secret") != 0 || (call->all_literal && !call->literals[1])))
                return (struct write_verdict){0};
        path = spec_clean_path(call->literals[0], is_pki_cert);
        parameters = parameters_of(call);
        return write_rule_decide(&(struct write_request){
                .author = is_pki_cert ? WRITE_BY_PKI_CERT : WRITE_BY_TEMPLATE, .path = path, .parameters = parameters});
}
