/* agent/fetch/pki_content.c: key, chain and certificate of one answer, checked as one (rule 12). */
#include "agent/fetch/pki_content.h"

#include <errno.h>
#include <string.h>

#include "agent/pki/certificate.h"
#include "agent/pki/keypair.h"
#include "common/clock.h"
#include "common/http/client/http_client.h"
#include "common/log.h"
#include "common/mem.h"
#include "common/secret.h"

#define CONTENT_MAX HTTP_CLIENT_BODY_MAX

static int write_data(const json_t *data, struct secret **ret_text, char **ret_error)
{
        cleanup_secret struct secret *text = secret_new(CONTENT_MAX);
        int r = json_write_secret(data, text);

        if (r < 0)
                *ret_error = mem_printf("its content is longer than %zu bytes", CONTENT_MAX);
        else
                *ret_text = secret_new_from(secret_bytes(text), secret_len(text)); /* without the room to grow */
        return r;
}

/* What the consumers get: the key too, where it was made here. */
static json_t *collect(const struct source_answer *a)
{
        static const char *const keys[] = {"certificate", "issuing_ca", "serial_number", "expiration", "private_key"};
        json_t *data = json_object(), *chain = json_object_get(a->reply->data, "ca_chain"), *value;

        for (size_t i = 0; i < array_len(keys); i++) {
                value = json_object_get(a->reply->data, keys[i]);
                if (value)
                        json_object_set(data, keys[i], value);
        }
        if (json_is_array(chain))
                json_object_set(data, "ca_chain", chain);
        else
                json_object_set_new(data, "ca_chain", json_array());
        if (a->key) {
                const struct secret *pem = keypair_private_pem(a->key);

                json_object_set_new(data, "private_key", json_stringn(secret_bytes(pem), secret_len(pem)));
        }
        return data;
}

/* Who verifies has the root; one that came along would prove nothing. */
static void remove_roots(json_t *data)
{
        json_t *chain = json_copy(json_object_get(data, "ca_chain")); /* the answer's own stays as it came */
        const char *issuer = json_str(data, "issuing_ca");

        for (size_t i = json_array_size(chain); i-- > 0;)
                if (certificate_is_root(json_string_value(json_array_get(chain, i))))
                        json_array_remove(chain, i);
        json_object_set_new(data, "ca_chain", chain);
        if (issuer && certificate_is_root(issuer))
                json_object_del(data, "issuing_ca");
}

int pki_content_read(const struct source_answer *answer, struct source_content *ret, char **ret_error)
{
        cleanup_json json_t *data = collect(answer);
        const char *pem = json_str(data, "certificate"), *key = json_str(data, "private_key");
        cleanup_secret struct secret *key_pem = key ? secret_new_from(key, strlen(key)) : NULL;
        cleanup_free char *lacking = NULL;
        struct certificate_facts facts;
        int r;

        if (!key_pem) {
                *ret_error = mem_strdup("it has no private key; use the path .../sign/ROLE, or .../issue/ROLE");
                return -EBADMSG;
        }
        r = certificate_check(pem, key_pem, data, &facts, ret_error);
        if (r < 0)
                return r;
        if (facts.not_after_usec <= clock_realtime_usec()) {
                *ret_error = mem_strdup("the certificate has already expired; check whether its CA has expired, and "
                                        "the clocks of this host and Vault");
                return -EBADMSG;
        }
        if (facts.is_ca) {
                *ret_error =
                        mem_strdup("it is a CA certificate, and anyone who reads its key could issue certificates");
                return -EBADMSG;
        }
        lacking = certificate_lacks(pem, answer->spec->certificate);
        if (lacking)
                log_warn("%s: the certificate does not contain the requested name %s; clients will reject it for that "
                         "name",
                         answer->name, lacking);
        if (facts.not_before_usec > clock_realtime_usec())
                log_warn("%s: the certificate is not valid yet; check the clocks of this host and Vault", answer->name);
        if (answer->spec->certificate->remove_root)
                remove_roots(data);
        ret->kind = KIND_CERTIFICATE;
        ret->grant.not_after_usec = facts.not_after_usec;
        return write_data(data, &ret->data, ret_error);
}
