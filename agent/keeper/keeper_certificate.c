/* agent/keeper/keeper_certificate.c: judges a certificate that was found in a template's destination or in the saved state. */
#include "agent/keeper/keeper_certificate.h"

#include <string.h>

#include "agent/pki/certificate_file.h"
#include "common/mem.h"
#include "common/secret.h"

/* An empty or truncated .CA or .CAChain must never be rendered. Only a root shows that the chain is complete. */
static const char *what_is_lacking(const json_t *data, const struct store_found_certificate *found)
{
        const json_t *chain = json_object_get(data, "ca_chain");
        const char *last = json_string_value(json_array_get(chain, json_array_size(chain) - 1));

        if (found->needs_issuer && !last)
                return "the template uses .CA, and the file does not hold the issuer";
        if (found->needs_chain && !(last && certificate_is_root(last)))
                return "the template uses .CAChain, and the chain in the file does not end in a root";
        return NULL;
}

/* Tells templates that come later what the data is good for. */
static void mark_as_adopted(json_t *data)
{
        bool has_issuer = !what_is_lacking(data, &(struct store_found_certificate){.needs_issuer = true});
        bool has_chain = !what_is_lacking(data, &(struct store_found_certificate){.needs_chain = true});

        json_object_set_new(data, STORE_ADOPTED, json_pack("{s:b, s:b}", "issuer", has_issuer, "chain", has_chain));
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
        const struct secret *request = spec->parameters;
        cleanup_json json_t *parameters = json_read(secret_bytes(request), secret_len(request), NULL, 0), *data = NULL;
        struct certificate_facts facts;
        const char *why = certificate_from_file(secret_bytes(found->text), parameters, &data, &facts);

        if (why)
                return why;
        *ret = (struct certificate_offer){.grant = {.id = "", .not_after_usec = facts.not_after_usec}, .issued = now};
        ret->issued.wall_usec = facts.not_before_usec;
        why = what_is_lacking(data, found);
        if (!why)
                why = why_unusable(ret, now, renew_at);
        if (why)
                return why;
        mark_as_adopted(data);
        ret->data = secret_new(4 * secret_len(found->text) + 1024); /* room for escapes, and for the issuer twice */
        (void)json_write_secret(data, ret->data);
        return NULL;
}

char *keeper_certificate_path(const struct spec *spec, const struct secret *data)
{
        static const char *const verbs[] = {"/issuer/", "/issue/", "/sign/", "/sign-verbatim"};
        cleanup_json json_t *fields = json_read(secret_bytes(data), secret_len(data), NULL, 0);
        const char *path = spec->path, *serial = json_str(fields, "serial_number");

        if (!serial || !json_str(fields, "certificate"))
                return NULL;
        for (size_t i = 0; i < array_len(verbs); i++) {
                const char *verb = strstr(path, verbs[i]);

                if (verb)
                        return mem_printf("%.*s/cert/%s", (int)(verb - path), path, serial);
        }
        return NULL;
}
