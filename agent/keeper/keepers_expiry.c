/* agent/keeper/keepers_expiry.c: finds out when the CAs of the served certificates expire, without a request to Vault. */
#include <string.h>

#include "agent/keeper/keeper.h"
#include "agent/pki/certificate_file.h"
#include "common/mem.h"

enum { ISSUED, CA_END };

/* OpenSSL is slow, and many certificates share a chain. */
static struct expiry limit_of(struct keepers *all, const char *chain)
{
        const char *known = json_string_value(json_object_get(all->chains, chain));
        cleanup_json json_t *pems = known ? NULL : certificate_blocks(chain);
        struct expiry ca;

        if (known)
                return *(struct expiry *)memcpy(&ca, known, sizeof(ca));
        ca = certificate_chain_limit(pems);
        if (json_object_size(all->chains) >= 64)
                json_object_clear(all->chains);
        json_object_set_new(all->chains, chain, json_stringn_nocheck((const char *)&ca, sizeof(ca)));
        return ca;
}

static uint64_t newest(const struct keeper *k, size_t field)
{
        return (uint64_t)json_integer_value(json_array_get(json_object_get(k->all->newest, k->cfg->spec.path), field));
}

/* Vault refuses from a whole lifetime before the CA's end, unless this certificate shows that it truncates or permits. */
void keeper_note_ca_expiry(struct keeper *k, const struct store_version *v)
{
        bool is_issued = k->life.kind != KIND_STATIC && k->origin != ORIGIN_PROXY && !spec_is_read(&k->cfg->spec);
        cleanup_free char *chain = is_issued ? keeper_verify_chain(v->data) : NULL;
        struct expiry ca = chain ? limit_of(k->all, chain) : (struct expiry){0};
        uint64_t life_usec = v->end_wall_usec != USEC_NEVER ? usec_sub(v->end_wall_usec, v->issued_usec)
                                                            : v->lease_usec + 60 * USEC_PER_SEC; /* It is inexact. */
        uint64_t lead_usec = ca.due_usec != USEC_NEVER && v->issued_usec + life_usec < ca.end_usec ? life_usec : 0;

        k->ca = mem_free(k->ca);
        if (ca.end_usec == 0)
                return;
        ca.due_usec = ca.end_usec - lead_usec;
        ca.warn_usec = usec_sub(ca.warn_usec, lead_usec);
        k->ca = memcpy(mem_new(sizeof(ca)), &ca, sizeof(ca));
        if (v->issued_usec >= newest(k, ISSUED))
                json_object_set_new(k->all->newest, k->cfg->spec.path,
                                    json_pack("[I, I]", (json_int_t)v->issued_usec, (json_int_t)ca.end_usec));
        if (k->all->ctx.on_ca_expiry)
                k->all->ctx.on_ca_expiry(k->all->ctx.agent);
}

/* One new certificate proves the repair for all of its path that end before their CA. */
struct expiry keepers_ca_expiry(const struct keepers *all, const char **ret_name)
{
        struct expiry first = {.warn_usec = USEC_NEVER};
        uint64_t now = clock_realtime_usec();

        for (const struct keeper *k = all->first; k; k = k->next) {
                const struct expiry *e = k->cfg && !k->life.retiring ? k->ca : NULL;
                bool are_near = e && e->warn_usec <= now && first.warn_usec <= now;

                if (e && (are_near ? e->due_usec < first.due_usec : e->warn_usec < first.warn_usec) &&
                    (e->due_usec == e->end_usec || newest(k, CA_END) <= e->end_usec)) {
                        first = *k->ca;
                        *ret_name = k->name;
                }
        }
        return first;
}
