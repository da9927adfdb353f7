/*
 * agent/keeper/keeper_certificate.c: adopts the certificate that a template's destination already holds.
 *
 * It is withheld like a saved version until Vault has confirmed that the mount issued it and has not revoked it
 * (keeper_confirm.c).
 */
#include <string.h>

#include "agent/keeper/keeper.h"
#include "agent/keeper/keeper_publish.h"
#include "agent/pki/certificate_file.h"
#include "common/log.h"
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

static const char *why_unusable(const struct keeper *k, const struct certificate_facts *facts, struct instant issued)
{
        const struct lease_grant grant = {.id = "", .not_after_usec = facts->not_after_usec};
        uint64_t now_usec = keeper_now().wall_usec, due_usec;
        struct lease lease;

        lease_begin(&lease, issued, &grant, 0);
        lease_set_renew_at(&lease, issued, k->life.config.renew_at);
        due_usec = lease.replace_wall_usec;
        lease_end(&lease);
        if (facts->not_before_usec > now_usec)
                return "it is not valid yet";
        return due_usec <= now_usec ? "it is due for replacement" : NULL;
}

static const char *adopt(struct keeper *k, const struct store_found_certificate *found)
{
        const struct secret *request = k->cfg->spec.parameters;
        cleanup_json json_t *parameters = json_read(secret_bytes(request), secret_len(request), NULL, 0), *data = NULL;
        struct lease_grant grant = {.id = ""};
        struct store_version version = {0};
        struct instant issued = keeper_now();
        struct certificate_facts facts;
        const char *why = certificate_from_file(secret_bytes(found->text), parameters, &data, &facts);

        if (why)
                return why;
        issued.wall_usec = facts.not_before_usec;
        why = what_is_lacking(data, found);
        if (!why)
                why = why_unusable(k, &facts, issued);
        if (why)
                return why;
        mark_as_adopted(data);
        version.data = secret_new(4 * secret_len(found->text) + 1024); /* room for escapes, and for the issuer twice */
        (void)json_write_secret(data, version.data);
        grant.not_after_usec = facts.not_after_usec;
        k->kind_known = true;
        keeper_set_kind(k, KIND_CERTIFICATE);
        life_on_content(&k->life, issued, &grant);
        keeper_withhold(k, &version);
        return NULL;
}

void keepers_adopt_certificate(struct store_secret *s, const struct store_found_certificate *found)
{
        struct keeper *k = store_tag(s);
        bool has_begun = k->life.has_current || k->why != LIFE_WHY_NONE || k->life.wish != LIFE_WHY_NONE;
        const char *why;

        if (!k->all->is_cold || !k->wanted || has_begun || !spec_verb_is(&k->cfg->spec, "issue"))
                return;
        keeper_follow_outputs(k);
        why = adopt(k, found);
        if (why)
                log_info("%s: the certificate in %s is not adopted: %s", k->name, found->path, why);
        else
                log_info("%s: adopting the certificate in %s once Vault has confirmed it", k->name, found->path);
}
