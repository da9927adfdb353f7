/*
 * agent/template/run_collect.c: frees the memory that an execution can no longer reach.
 *
 * Collection happens only between two statements. At that point every live value is in a variable, in the scratch, among the
 * responses or pending writes, or in a `struct run_hold` of one of the callers.
 */
#include "agent/template/arena.h"
#include "agent/template/run.h"
#include "common/array.h"
#include "common/mem.h"

#define GARBAGE_MIN ((size_t)1024 * 1024)
#define GARBAGE_MAX ((size_t)8 * 1024 * 1024)

/* Maps can contain themselves and can nest without limit, so containers are queued instead of being visited recursively. */
struct marker {
        struct run *run;
        struct value *queue;
        size_t len, room;
};

static bool first_visit(const struct marker *m, uint32_t *collection)
{
        bool first = *collection != m->run->collections;

        *collection = m->run->collections;
        return first;
}

static void mark(struct marker *m, struct value v)
{
        switch (v.type) {
        case VALUE_STRING:
        case VALUE_NUMBER: arena_mark(m->run->arena, v.text.p); return;
        case VALUE_TIME: arena_mark(m->run->arena, v.time); return;
        case VALUE_LIST:
        case VALUE_STRINGS:
                if (!first_visit(m, &v.list->collection))
                        return;
                break;
        case VALUE_MAP:
        case VALUE_STRING_MAP:
                if (!first_visit(m, &v.map->collection))
                        return;
                break;
        case VALUE_RECORD: break;
        default: return;
        }
        m->queue = array_grow(m->queue, m->len, &m->room, sizeof(*m->queue));
        m->queue[m->len++] = v;
}

static void mark_values(struct marker *m, const struct value *values, size_t len)
{
        arena_mark(m->run->arena, values);
        for (size_t i = 0; i < len; i++)
                mark(m, values[i]);
}

static void mark_entries(struct marker *m, const struct value_entry *entries, size_t len)
{
        arena_mark(m->run->arena, entries);
        for (size_t i = 0; i < len; i++) {
                arena_mark(m->run->arena, entries[i].key.p);
                mark(m, entries[i].value);
        }
}

static void mark_contents(struct marker *m, struct value v)
{
        struct arena *a = m->run->arena;

        if (v.type == VALUE_RECORD) {
                arena_mark(a, v.record);
                mark_entries(m, v.record->members, v.record->len);
        } else if (v.type == VALUE_LIST || v.type == VALUE_STRINGS) {
                arena_mark(a, v.list);
                mark_values(m, v.list->items, v.list->len);
        } else {
                arena_mark(a, v.map);
                arena_mark(a, v.map->origin);
                mark_entries(m, v.map->entries, v.map->len);
        }
}

static void mark_roots(struct marker *m)
{
        const struct run *r = m->run;

        arena_mark(r->arena, r->out->p);
        arena_mark(r->arena, r->variables);
        for (size_t i = 0; i < r->variables_len; i++)
                mark(m, r->variables[i].value);
        for (const struct run_hold *h = r->holds; h; h = h->outer)
                mark_values(m, h->values, h->len);
        mark_entries(m, r->asked.entries, r->asked.len);
        mark_entries(m, r->scratch.entries, r->scratch.len);
        mark_entries(m, r->draws.entries, r->draws.len);
        for (const struct run_write *w = r->writes; w; w = w->next) {
                const void *parts[] = {w, w->what.path, w->what.user, w->what.group, w->what.bytes};

                for (size_t i = 0; i < array_len(parts); i++)
                        arena_mark(r->arena, parts[i]);
        }
}

void run_collect(struct run *r)
{
        struct marker m = {.run = r};
        size_t allowed = r->live_size < GARBAGE_MIN ? GARBAGE_MIN : r->live_size;

        if (allowed > GARBAGE_MAX)
                allowed = GARBAGE_MAX;
        if (arena_size(r->arena) < r->live_size + allowed)
                return;
        r->collections++;
        arena_mark_begin(r->arena);
        mark_roots(&m);
        while (m.len > 0 && !run_is_late(r))
                mark_contents(&m, m.queue[--m.len]);
        mem_free(m.queue);
        run_check_time(r); /* if marking was cut short, nothing may be swept */
        arena_sweep(r->arena);
        r->live_size = arena_size(r->arena);
}
