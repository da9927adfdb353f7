/* agent/rules/snapshot.c: sets of (secret, version). */
#include "agent/rules/snapshot.h"

#include <inttypes.h>
#include <string.h>

#include "common/mem.h"

char *snapshot_key(const char *secret, uint64_t version)
{
        return mem_printf("%s@%" PRIu64, secret, version);
}

char *snapshot_secret(const char *key)
{
        const char *at = strrchr(key, '@');

        return mem_strndup(key, at ? (size_t)(at - key) : 0);
}

void snapshot_add(json_t **unshared, const char *secret, uint64_t version)
{
        cleanup_free char *key = snapshot_key(secret, version);

        if (!*unshared)
                *unshared = json_object();
        json_object_set_new_nocheck(*unshared, key, json_true());
}

void snapshot_set(json_t **place, json_t *snapshot)
{
        json_t *old = *place;

        *place = json_object_size(snapshot) > 0 ? json_incref(snapshot) : NULL;
        json_decref(old);
}

void snapshot_merge(json_t **place, json_t *other)
{
        cleanup_json json_t *both = *place && other && other != *place ? json_copy(*place) : NULL;

        if (both)
                json_object_update(both, other);
        if (both || !*place)
                snapshot_set(place, both ? both : other);
}
