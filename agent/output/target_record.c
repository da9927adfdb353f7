/*
 * agent/output/target_record.c: publishes a delivery's state as holds, and saves it as a record:
 * {"written":SNAPSHOT, "actions":[{"id","role","pending","applied":SNAPSHOT}]}, plus the members of its kind.
 */
#include "agent/output/target.h"

#include "agent/state/records.h"
#include "agent/store/holds.h"
#include "common/mem.h"

/* A run that a restart interrupts may or may not have reached the program, so both of its versions count as applied. */
static json_t *pack_action(const struct action *a, bool is_pending)
{
        json_t *applied = is_pending ? json_incref(a->applied) : NULL;

        snapshot_merge(&applied, a->running);
        return json_pack("{s:s, s:i, s:b, s:o*}", "id", a->id, "role", a->role, "pending", is_pending, "applied",
                         applied);
}

static void save(struct target *t, json_t *next, bool is_writing)
{
        const struct target_kind *kind = t->group->kind;
        cleanup_json json_t *record = kind->describe ? kind->describe(t, is_writing) : NULL;
        cleanup_json json_t *written = json_incref(t->delivery.written), *actions = json_array();
        bool is_pending = false;

        snapshot_merge(&written, next);
        delivery_foreach(a, &t->delivery)
        {
                if (a->role == ACTION_ALERT)
                        continue;
                is_pending = is_pending || a->is_pending || is_writing;
                json_array_append_new(actions, pack_action(a, a->is_pending || is_writing));
        }
        if (!record && (written || is_pending))
                record = json_object();
        if (written)
                json_object_set(record, "written", written);
        if (record && json_array_size(actions) > 0)
                json_object_set(record, "actions", actions);
        records_put(t->group->all->records, t->key, record, &t->record_digest);
}

void target_save_ahead(struct target *t, json_t *snapshot)
{
        save(t, snapshot, true);
}

void target_save(struct target *t)
{
        cleanup_json json_t *holds = delivery_holds(&t->delivery);

        if (t->is_private)
                return;
        holds_set(t->group->all->ctx.store, t->key, &t->held, holds);
        save(t, NULL, false);
}

json_t *target_restore(struct target *t)
{
        json_t *record = records_claim(t->group->all->records, t->key, &t->record_digest);
        const json_t *actions = json_object_get(record, "actions");
        struct delivery *d = &t->delivery;
        uint64_t role;

        snapshot_set(&d->written, json_object_get(record, "written"));
        if (json_array_size(actions) > 0)
                d->actions = mem_array(json_array_size(actions), sizeof(*d->actions));
        for (size_t i = 0; i < json_array_size(actions); i++) {
                const json_t *saved = json_array_get(actions, i);
                struct action *a = &d->actions[d->actions_len];

                if (!json_str(saved, "id") || !json_u64(saved, "role", &role) || role > ACTION_HOOK)
                        continue;
                *a = (struct action){.id = mem_strdup(json_str(saved, "id")),
                                     .role = role,
                                     .is_pending = json_flag(saved, "pending")};
                snapshot_set(&a->applied, json_object_get(saved, "applied"));
                d->actions_len++;
        }
        return record;
}
