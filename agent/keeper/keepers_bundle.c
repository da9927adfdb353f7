/*
 * agent/keeper/keepers_bundle.c: notices that a trust bundle has dropped a certificate's CA (LEASES.md, rule 12). The certificate
 * is not replaced, because its peers may trust only the old root. Only this file assigns keeper.dropped_by.
 */
#include <string.h>

#include "agent/keeper/keeper.h"
#include "common/log.h"
#include "common/mem.h"

/* Return: new: the CAs of the current version; NULL unless it is an X.509 certificate that the agent keeps renewed. */
static char *chain_of(const struct keeper *k)
{
        const struct store_version *v = k->cfg ? keeper_content(k) : NULL;

        return v && k->life.kind != KIND_STATIC && k->origin != ORIGIN_PROXY ? keeper_verify_chain(v->data) : NULL;
}

static bool is_in_a_bundle(const struct keeper *leaf)
{
        const struct store_version *certificate = keeper_content(leaf);

        for (const struct keeper *k = leaf->all->first; certificate && k; k = k->next) {
                const struct store_version *bundle = k->cfg && k->cfg->spec.bundle ? keeper_content(k) : NULL;

                if (bundle && keeper_verify_is_covered(bundle->data, certificate->data))
                        return true;
        }
        return false;
}

/* OpenSSL is slow, so `known` caches the result for each chain. old is the bundle's previous version. */
static bool is_dropped(const struct keeper *k, const char *chain, const struct store_version *old, json_t *known)
{
        cleanup_free char *key = mem_printf("%d%s", k->dropped_by != NULL, chain);

        if (!json_object_get(known, key)) {
                bool was_covered =
                        k->dropped_by || (old && keeper_verify_is_covered(old->data, keeper_content(k)->data));

                json_object_set_new(known, key, json_boolean(was_covered && !is_in_a_bundle(k)));
        }
        return json_is_true(json_object_get(known, key));
}

void keepers_forget_bundle(const struct keeper *bundle)
{
        for (struct keeper *k = bundle->cfg->spec.bundle ? bundle->all->first : NULL; k; k = k->next)
                if (k->dropped_by == bundle)
                        k->dropped_by = NULL;
}

static void follow_bundle(const struct keeper *bundle)
{
        const struct store_version *old = store_current(bundle->secret);
        cleanup_json json_t *known = json_object();

        if (old && old->made_for) /* A bundle with another path may have another purpose. */
                old = NULL;
        for (struct keeper *k = bundle->all->first; k; k = k->next) {
                cleanup_free char *chain = old || k->dropped_by ? chain_of(k) : NULL;

                if (chain && !is_dropped(k, chain, old, known)) {
                        k->dropped_by = NULL;
                } else if (chain && !k->dropped_by) {
                        k->dropped_by = bundle;
                        log_warn("%s: " KEEPER_DROPPED_CA, k->name, bundle->name);
                }
        }
}

/* A reload that moves the certificate to another CA may also have given it other peers. */
static void follow_certificate(struct keeper *k)
{
        const struct store_version *old = store_current(k->secret);
        cleanup_free char *chain = chain_of(k);
        cleanup_free char *old_chain = old && old->made_for ? keeper_verify_chain(old->data) : NULL;

        if (!chain || (old_chain && strcmp(chain, old_chain) != 0) || is_in_a_bundle(k))
                k->dropped_by = NULL;
}

void keepers_follow_bundles(struct keeper *k)
{
        if (k->dropped_by)
                follow_certificate(k);
        if (k->cfg->spec.bundle)
                follow_bundle(k);
}
