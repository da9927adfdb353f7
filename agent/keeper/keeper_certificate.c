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
        why = certificate_file_lacks(data, found->needs_issuer, found->needs_chain);
        if (!why)
                why = why_unusable(k, &facts, issued);
        if (why)
                return why;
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
