/* agent/keeper/keepers_expiry.c: finds out when the CAs of the served certificates expire, without a request to Vault. */
#include <string.h>

#include "agent/keeper/keeper.h"
#include "agent/pki/certificate.h"
#include "common/json/json_text.h"
#include "common/mem.h"
#include "common/secret.h"

#define CHAINS_MAX     64
#define CONTENT_MAX    ((size_t)256 << 10) /* Longer content gives no date, which bounds the size of the cache. */
#define LEASE_LAG_USEC (60 * USEC_PER_SEC) /* A certificate's lease gives only its approximate lifetime. */

enum { ISSUED, CA_END }; /* The items of an entry in keepers.newest. */

/* Return: new: a JSON object with only the issuer and its chain; NULL if there is no issuer. */
static char *chain_of(const struct secret *content)
{
        struct json_text object, name, value, issuer = {0}, chain = {.p = "[]", .len = 2};
        const char *bytes = secret_bytes(content), *pos = NULL;
        size_t len = secret_len(content);

        if (len > CONTENT_MAX || json_text_read(bytes, len, &object, NULL, 0) < 0 || object.kind != JSON_TEXT_OBJECT)
                return NULL;
        while (json_text_next(object, &pos, &name, &value)) {
                if (json_text_is(name, "issuing_ca"))
                        issuer = value;
                else if (json_text_is(name, "ca_chain"))
                        chain = value;
        }
        if (issuer.kind != JSON_TEXT_STRING)
                return NULL;
        return mem_printf("{\"issuing_ca\":%.*s,\"ca_chain\":%.*s}", (int)issuer.len, issuer.p, (int)chain.len,
                          chain.p);
}

/* jansson and OpenSSL are slow, and many certificates share a chain, so each chain is parsed once. */
static struct expiry limit_of(struct keepers *all, const char *chain)
{
        const char *known = json_string_value(json_object_get(all->chains, chain));
        cleanup_json json_t *data = NULL;
        struct expiry ca;

        if (known) {
                memcpy(&ca, known, sizeof(ca));
                return ca;
        }
        data = json_read(chain, strlen(chain), NULL, 0);
        ca = certificate_chain_limit(data);
        if (json_object_size(all->chains) >= CHAINS_MAX)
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
        cleanup_free char *chain = is_issued ? chain_of(v->data) : NULL;
        struct expiry ca = chain ? limit_of(k->all, chain) : (struct expiry){0};
        uint64_t life_usec = v->end_wall_usec != USEC_NEVER ? usec_sub(v->end_wall_usec, v->issued_usec)
                                                            : v->lease_usec + LEASE_LAG_USEC;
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
                k->all->ctx.on_ca_expiry(ca.warn_usec, k->all->ctx.agent);
}

/* One certificate from a later CA proves the repair for the others of its path, unless they last as long as the old CA. */
static bool is_repaired(const struct keeper *k)
{
        return k->ca->due_usec < k->ca->end_usec && newest(k, CA_END) > k->ca->end_usec;
}

static bool is_more_urgent(const struct expiry *a, const struct expiry *b, uint64_t now)
{
        bool are_near = a->warn_usec <= now && b->warn_usec <= now;

        return are_near ? a->due_usec < b->due_usec : a->warn_usec < b->warn_usec;
}

struct expiry keepers_ca_expiry(const struct keepers *all, const char **ret_name)
{
        struct expiry first = {.warn_usec = USEC_NEVER};
        uint64_t now = clock_realtime_usec();

        for (const struct keeper *k = all->first; k; k = k->next) {
                if (!k->ca || !k->cfg || k->life.retiring)
                        continue;
                if (is_more_urgent(k->ca, &first, now) && !is_repaired(k)) {
                        first = *k->ca;
                        *ret_name = k->name;
                }
        }
        return first;
}
