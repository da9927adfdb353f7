/* agent/state/old_shapes.c: recognises the JSON of earlier releases, and adds the members that they did not save. */
#include "agent/state/old_state.h"

#include <string.h>

#include "agent/state/state_name.h"
#include "agent/rules/instant.h"
#include "common/mem.h"

enum {
        VERSION_NUMBER,
        VERSION_HAS_UNNAMED,
        VERSION_IS_LEASED,
        VERSION_WAYS
}; /* An item of a secret's readers.versions. */

#define WAY_SOCKET 1 /* In VERSION_WAYS. */

/* --- tokens.json --- */

/* 0.1.0 planned nothing for a token that cannot be renewed. It is replaced after two thirds of its lifetime. */
static void add_renewal_time(json_t *token)
{
        uint64_t start_usec = 0, end_usec, renew_usec;

        if (json_u64(token, "renew_usec", &renew_usec) || !json_u64(token, "end_usec", &end_usec))
                return;
        (void)json_u64(token, "last_start_usec", &start_usec);
        renew_usec = start_usec + usec_sub(end_usec, start_usec) / 3 * 2;
        json_object_set_new(token, "renew_usec", json_integer((json_int_t)renew_usec));
}

void old_state_convert_tokens(json_t *content)
{
        json_t *token;
        size_t i;

        json_array_foreach (json_object_get(content, "tokens"), i, token)
                add_renewal_time(token);
}

/* --- secret-KEY.json --- */

/* 0.1.0 did not save the path of the mint budget. It is the path from which the current version came. */
static void add_budget_path(json_t *content)
{
        json_t *bucket = json_object_get(content, "bucket");
        const char *identity = json_str(content, "identity");
        cleanup_json json_t *spec = NULL;

        if (!bucket || json_str(bucket, "path") || !identity)
                return;
        spec = json_read(identity, strlen(identity), NULL, 0);
        if (json_str(spec, "path"))
                json_object_set(bucket, "path", json_object_get(spec, "path"));
}

/* Releases before 0.5.0 did not save how unnamed readers got a version. Assuming the socket keeps their grace period. */
static void add_ways(json_t *version)
{
        bool has_unnamed = !json_is_false(json_array_get(version, VERSION_HAS_UNNAMED));

        if (json_array_size(version) == VERSION_WAYS)
                json_array_append_new(version, json_integer(has_unnamed ? WAY_SOCKET : 0));
}

/* Releases up to 0.6.0 saved only that a consumer had also refused an earlier version, so the lowest number stands for it. */
static void add_denied_since(json_t *consumer)
{
        uint64_t version;

        if (json_flag(consumer, "got_replacement") && !json_u64(consumer, "denied_since", &version))
                json_object_set_new(consumer, "denied_since", json_integer(1));
}

void old_state_convert_secret(json_t *content, const char *key)
{
        const json_t *readers = json_object_get(content, "readers");
        json_t *item;
        size_t i;

        if (!json_str(content, "name")) /* 0.1.0 had only blocks, whose key is their name. */
                json_object_set_new(content, "name", json_string(key));
        add_budget_path(content);
        json_array_foreach (json_object_get(readers, "versions"), i, item)
                add_ways(item);
        json_array_foreach (json_object_get(readers, "consumers"), i, item)
                add_denied_since(item);
}

/* --- proxy.json --- */

/* 0.5.0 saved one page of any size, and no callers of a shared lease. An empty list means that they are unknown. */
void old_state_convert_proxy(json_t *content)
{
        json_t *lease;
        size_t i;

        if (json_object_get(content, "pages"))
                return;
        json_object_set_new(content, "pages", json_integer(1));
        json_array_foreach (json_object_get(content, "leases"), i, lease)
                if (json_str(lease, "name") && !json_object_get(lease, "callers"))
                        json_object_set_new(lease, "callers", json_array());
}

/* --- the output records of 0.1.0 to 0.3.0, which old_records.c describes --- */

static const struct record_shape {
        const char *prefix; /* NULL for OLD_JOURNAL_FILE. */
        const char *list;   /* The list whose first item has the two members, or NULL for the top level. */
        const char *text, *other;
} record_shapes[] = {
        {NULL, NULL, "secret", "path"},
        {OLD_FILES_PREFIX, "files", "path", "directory"},
        {OLD_HOOKS_PREFIX, "hooks", "hook", "version"},
        {OLD_TEMPLATE_PREFIX, NULL, "destination", "command"},
};

static const struct record_shape *shape_of(const char *name)
{
        for (size_t i = 0; i < array_len(record_shapes); i++) {
                const char *prefix = record_shapes[i].prefix;

                if (prefix ? state_name_has_key(name, prefix) : strcmp(name, OLD_JOURNAL_FILE) == 0)
                        return &record_shapes[i];
        }
        return NULL;
}

bool old_state_is_record_name(const char *name)
{
        return shape_of(name) != NULL;
}

bool old_state_is_record(const char *name, const json_t *first_value)
{
        const struct record_shape *shape = shape_of(name);
        const json_t *item;

        if (!shape)
                return false;
        item = shape->list ? json_array_get(json_object_get(first_value, shape->list), 0) : first_value;
        return json_str(item, shape->text) && json_object_get(item, shape->other);
}
