/* agent/keeper/keeper_certificate.c: judges a certificate that was found in a template's destination or in the saved state. */
#include "agent/keeper/keeper_certificate.h"

#include <string.h>

#include "agent/config/config_read.h"
#include "agent/pki/certificate_file.h"
#include "agent/pki/certificate_ssh.h"
#include "common/mem.h"
#include "common/secret.h"

#define ISSUERS     "issuers/"
#define CONTENT_MAX ((size_t)64 << 20) /* more than a file and a response can contain */

enum trust_verdict keeper_verify_classify(const struct vault_reply *reply, bool is_token_current)
{
        switch (reply->outcome) {
        case VAULT_OK: return VERDICT_GOOD;
        case VAULT_UNREACHABLE:
        case VAULT_UNAVAILABLE:
        case VAULT_SEALED:
        case VAULT_THROTTLED: return VERDICT_LATER;
        case VAULT_FORBIDDEN: return is_token_current ? VERDICT_DENIED : VERDICT_LATER;
        default: return VERDICT_DENIED;
        }
}

static json_t *read_object(const struct secret *text)
{
        return json_read(secret_bytes(text), secret_len(text), NULL, 0);
}

static struct secret *write_object(const json_t *object)
{
        cleanup_secret struct secret *text = secret_new(CONTENT_MAX);

        (void)json_write_secret(object, text);
        return secret_new_from(secret_bytes(text), secret_len(text));
}

static const char *why_unusable(const struct certificate_offer *offer, struct instant now, float renew_at)
{
        struct lease lease;
        uint64_t due_usec;

        lease_begin(&lease, offer->issued, &offer->grant, 0);
        lease_set_renew_at(&lease, offer->issued, renew_at);
        due_usec = lease.replace_wall_usec;
        lease_end(&lease);
        if (offer->issued.wall_usec > now.wall_usec)
                return "it is not valid yet";
        return due_usec <= now.wall_usec ? "it is due for replacement" : NULL;
}

const char *keeper_certificate_offer(const struct spec *spec, const struct store_found_certificate *found,
                                     struct instant now, float renew_at, struct certificate_offer *ret)
{
        cleanup_json json_t *parameters = read_object(spec->parameters), *data = NULL;
        struct certificate_facts facts;
        const char *why = certificate_from_file(secret_bytes(found->text), parameters, &data, &facts);

        if (why)
                return why;
        *ret = (struct certificate_offer){.grant = {.id = "", .not_after_usec = facts.not_after_usec}, .issued = now};
        ret->issued.wall_usec = facts.not_before_usec;
        why = why_unusable(ret, now, renew_at);
        if (!why)
                ret->data = write_object(data);
        return why;
}

/* Release 0.4.0 marked an adopted certificate with an object, and took its chain from the file. */
bool keeper_certificate_is_unvouched(const struct secret *data)
{
        return strstr(secret_bytes(data), "\"" STORE_ADOPTED "\":{") != NULL;
}

/* Return: the part of a PKI request's path that follows the mount; NULL if it is no such request. */
static const char *verb_of(const char *path)
{
        static const char *const verbs[] = {"/issuer/", "/issue/", "/sign/", "/sign-verbatim"};
        const char *verb = NULL;

        for (size_t i = 0; !verb && i < array_len(verbs); i++)
                verb = strstr(path, verbs[i]);
        return verb;
}

char *keeper_certificate_path(const struct spec *spec, const struct secret *data)
{
        const char *verb = verb_of(spec->path);
        cleanup_json json_t *fields = verb ? read_object(data) : NULL;
        const char *serial = json_str(fields, "serial_number");

        if (!serial || !json_str(fields, "certificate"))
                return NULL;
        return mem_printf("%.*s/cert/%s", (int)(verb - spec->path), spec->path, serial);
}

char *keeper_certificate_chain_path(const struct spec *spec)
{
        const char *path = spec->path, *verb = verb_of(path);
        const char *after_issuer = strncmp(verb, "/issuer/", 8) == 0 ? strchr(verb + 8, '/') : NULL;

        return after_issuer ? mem_printf("%.*s/json", (int)(after_issuer - path), path)
                            : mem_printf("%.*s/cert/ca_chain", (int)(verb - path), path);
}

enum certificate_status keeper_certificate_status(const struct vault_reply *reply)
{
        uint64_t revoked;

        if (reply->outcome != VAULT_OK || !json_u64(reply->data, "revocation_time", &revoked))
                return CERTIFICATE_UNKNOWN;
        return revoked > 0 ? CERTIFICATE_REVOKED : CERTIFICATE_GOOD;
}

char *keeper_certificate_issuer_path(const struct spec *spec, const struct secret *data)
{
        const char *verb = verb_of(spec->path);
        cleanup_json json_t *fields = verb ? read_object(data) : NULL;
        const char *rest = json_str(fields, "signed_key")   ? "config/ca"
                           : json_str(fields, "issuing_ca") ? ISSUERS
                                                            : NULL;

        return rest ? mem_printf("%.*s/%s", (int)(verb - spec->path), spec->path, rest) : NULL;
}

/* The list of issuers and the status of a root need no permission. The status of an intermediate CA does. */
static const char *find_issuer(const char *pem, json_t *issuers, const char *list_path, char **ret_path)
{
        int mount_len = (int)(strlen(list_path) - strlen(ISSUERS));
        cleanup_free char *error = NULL;
        struct certificate_facts facts;
        const char *id;
        json_t *issuer;

        if (!pem || certificate_read(pem, &facts, &error) < 0)
                return NULL;
        json_object_foreach (issuers, id, issuer) {
                const char *serial = json_str(issuer, "serial_number");

                if (!serial || !*serial) /* The list cannot show that an issuer is absent. */
                        return NULL;
                if (strcmp(serial, facts.serial) != 0)
                        continue;
                *ret_path = certificate_is_root(pem) ? mem_printf("%.*scert/%s", mount_len, list_path, serial)
                                                     : mem_printf("%.*sissuer/%s", mount_len, list_path, id);
                return NULL;
        }
        return "its issuer was deleted";
}

const char *keeper_certificate_issuer_fault(const struct secret *data, const struct vault_reply *reply, char **path)
{
        const json_t *response = reply->outcome == VAULT_OK ? reply->data : NULL;
        cleanup_json json_t *fields = read_object(data);
        const char *signed_key = json_str(fields, "signed_key"), *ca = json_str(response, "public_key");
        json_t *issuers = json_object_get(response, "key_info");
        cleanup_free char *requested = *path;

        *path = NULL;
        if (signed_key)
                return ca && certificate_ssh_has_other_ca(signed_key, ca) ? "the SSH CA was replaced" : NULL;
        if (json_object_size(issuers) > 0 && requested[strlen(requested) - 1] == '/')
                return find_issuer(json_str(fields, "issuing_ca"), issuers, requested, path);
        return keeper_certificate_status(reply) == CERTIFICATE_REVOKED ? "its issuer was revoked" : NULL;
}

/* A serial number proves nothing, because anybody can put one into a certificate of their own. */
bool keeper_certificate_is_vaults(const struct secret *data, const struct vault_reply *reply)
{
        cleanup_json json_t *fields = read_object(data),
                            *copy = certificate_blocks(json_str(reply->data, "certificate"));

        return json_array_size(copy) == 1 &&
               json_equal(json_array_get(copy, 0), json_object_get(fields, "certificate"));
}

static json_t *without_roots(const json_t *chain)
{
        json_t *rest = json_array();

        for (size_t i = 0; i < json_array_size(chain); i++)
                if (!certificate_is_root(json_string_value(json_array_get(chain, i))))
                        json_array_append(rest, json_array_get(chain, i));
        return rest;
}

/* Return: new: the chain of an issuer, which is a list, or that of the mount, which is one string. */
static json_t *chain_in(const json_t *data)
{
        const json_t *list = json_object_get(data, "ca_chain");
        json_t *chain = certificate_blocks(json_is_array(list) ? NULL : json_str(data, "certificate"));

        for (size_t i = 0; i < json_array_size(list); i++) {
                cleanup_json json_t *blocks = certificate_blocks(json_string_value(json_array_get(list, i)));

                json_array_extend(chain, blocks);
        }
        return chain;
}

bool keeper_certificate_take_chain(const struct spec *spec, struct secret **data, const struct vault_reply *reply)
{
        cleanup_json json_t *fields = read_object(*data), *parameters = read_object(spec->parameters);
        cleanup_json json_t *chain = chain_in(reply->outcome == VAULT_OK ? reply->data : NULL);
        cleanup_json json_t *issuer = json_pack("{s:O}", "issuing_ca", json_array_get(chain, 0));
        const char *key_pem = json_str(fields, "private_key"),
                   *removal = json_str(parameters, "remove_roots_from_chain");
        cleanup_secret struct secret *key = key_pem ? secret_new_from(key_pem, strlen(key_pem)) : NULL;
        cleanup_free char *error = NULL;
        struct certificate_facts facts;
        bool removes_roots = false;

        if (!issuer || !key || certificate_check(json_str(fields, "certificate"), key, issuer, &facts, &error) < 0)
                return false;
        if (removal)
                (void)config_parse_bool(removal, &removes_roots);
        json_object_update(fields, issuer);
        json_object_set_new(fields, "ca_chain", removes_roots ? without_roots(chain) : json_incref(chain));
        json_object_set_new(fields, STORE_ADOPTED, json_true());
        secret_replace(data, write_object(fields));
        return true;
}
