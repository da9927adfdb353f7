/* agent/fetch/source.c: the table of sources. */
#include "agent/fetch/source.h"

#include <errno.h>
#include <string.h>

#include "agent/fetch/mounts.h"
#include "common/clock.h"
#include "common/mem.h"

#define TTL_MAX_S (10 * 365 * 86400ULL)
/* Temporary cloud credentials last at most this long. An unknown engine that states more is probably KV version 1. */
#define TEMPORARY_MAX_USEC (USEC_PER_SEC * 36 * 3600)

static const struct source *const sources[] = {
        &source_bundle, /* the issuers of a PKI mount */
        &source_sign,   /* a certificate, of .../sign/ROLE */
        &source_issue,  /* a certificate, of .../issue/ROLE */
        &source_write,  /* with parameters */
        &source_list,   /* the names below a path */
        &source_read,   /* last: it takes what nobody else does */
};

const struct source *source_of(const struct spec *spec)
{
        size_t i = 0;

        while (i + 1 < array_len(sources) && !sources[i]->takes(spec))
                i++;
        return sources[i];
}

/* Credentials that expire without a lease, by their fields. A role's settings have the TTL but not the credential. */
static const struct {
        const char *credential, *ttl;
} expiring[] = {
        {"secret_id", "secret_id_ttl"}, /* AppRole */
        {"token", "ttl"},               /* identity tokens */
        {"token", "token_ttl"},         /* Google Cloud access tokens */
};

/* KV may hold a copy of any credential. Version 1 reports a secret's "ttl" field as lease_duration. */
static void take_lifetime(const struct source_answer *a, struct source_content *ret)
{
        bool is_stored = mount_is_static(a->mount) || strcmp(a->reply->mount_type, "kv") == 0 ||
                         strcmp(a->reply->mount_type, "generic") == 0;
        bool knows_engine = (a->mount && !a->mount->hidden) || *a->reply->mount_type != '\0';
        uint64_t ttl;

        ret->ttl_usec = a->reply->lease_usec;
        ret->ttl_decides = !is_stored && ret->ttl_usec > 0 && (knows_engine || ret->ttl_usec <= TEMPORARY_MAX_USEC);
        for (size_t i = 0; !is_stored && i < array_len(expiring); i++) {
                if (json_str(a->reply->data, expiring[i].credential) &&
                    json_u64(a->reply->data, expiring[i].ttl, &ttl) && ttl > 0) {
                        ret->ttl_usec = usec_min(ttl, TTL_MAX_S) * USEC_PER_SEC;
                        ret->expires = ret->ttl_decides = true;
                        return;
                }
        }
}

int source_take_lease(const struct source_answer *answer, struct source_content *ret, char **ret_error)
{
        const struct vault_reply *reply = answer->reply;
        bool has_lease = *reply->lease_id != '\0';

        if (has_lease && usec_add(reply->asked_usec, reply->lease_usec) <= clock_boottime_usec()) {
                *ret_error = mem_strdup("it arrived so late that its lease may already have expired");
                return -ETIME;
        }
        ret->kind = has_lease ? KIND_DYNAMIC : KIND_STATIC;
        ret->grant.asked_usec = reply->asked_usec;
        ret->grant.duration_usec = reply->lease_usec;
        ret->grant.renewable = reply->renewable;
        if (!has_lease)
                take_lifetime(answer, ret);
        return 0;
}
