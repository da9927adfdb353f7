/* agent/template/value.c: what templates work on, with the types that Go gives them. */
#include "agent/template/value.h"

#include <stdlib.h>
#include <string.h>

#include "agent/template/number.h"
#include "agent/template/run.h"
#include "common/json/json_text.h"
#include "common/mem.h"

struct value value_int(int64_t i)
{
        return (struct value){.type = VALUE_INT, .i = i};
}

struct value value_int64(int64_t i)
{
        return (struct value){.type = VALUE_INT64, .i = i};
}

struct value value_float(double f)
{
        return (struct value){.type = VALUE_FLOAT, .f = f};
}

struct value value_bool(bool flag)
{
        return (struct value){.type = VALUE_BOOL, .flag = flag};
}

struct value value_text(struct text text)
{
        return (struct value){.type = VALUE_STRING, .text = text};
}

struct value value_list(struct run *r, enum value_type type, size_t room)
{
        struct value_list *l = run_take(r, sizeof(*l));

        if (room > SIZE_MAX / 2 / sizeof(*l->items))
                run_fail_bound(r, "a list is too long");
        l->items = room ? run_take(r, room * sizeof(*l->items)) : NULL;
        l->room = room;
        return (struct value){.type = type, .list = l};
}

struct value value_map(struct run *r, enum value_type type)
{
        return (struct value){.type = type, .map = run_take(r, sizeof(struct value_map))};
}

void value_append(struct run *r, struct value list, struct value item)
{
        struct value_list *l = list.list;

        if (l->len == l->room) {
                size_t room = l->room ? l->room * 2 : 4;
                struct value *items = run_take(r, room * sizeof(*items));

                if (l->len)
                        memcpy(items, l->items, l->len * sizeof(*items));
                l->items = items;
                l->room = room;
        }
        l->items[l->len++] = item;
}

/* Where a key is, or belongs. */
static size_t place_of(const struct value_map *m, struct text key, bool *ret_found)
{
        size_t from = 0, to = m->len;

        *ret_found = false;
        /* Keys come sorted more often than not: the end first. */
        if (m->len && text_compare(m->entries[m->len - 1].key, key) < 0)
                return m->len;
        while (from < to) {
                size_t middle = from + (to - from) / 2;
                int order = text_compare(m->entries[middle].key, key);

                if (order == 0) {
                        *ret_found = true;
                        return middle;
                }
                if (order < 0)
                        from = middle + 1;
                else
                        to = middle;
        }
        return from;
}

static void room_for_entry(struct run *r, struct value_map *m)
{
        size_t room = m->room ? m->room * 2 : 4;
        struct value_entry *entries;

        if (m->len < m->room)
                return;
        entries = run_take(r, room * sizeof(*entries));
        if (m->len)
                memcpy(entries, m->entries, m->len * sizeof(*entries));
        m->entries = entries;
        m->room = room;
}

void value_set(struct run *r, struct value_map *m, struct text key, struct value v)
{
        bool found;
        size_t at = place_of(m, key, &found);

        if (!found) {
                room_for_entry(r, m);
                run_step(r, (m->len - at) / 16);
                memmove(m->entries + at + 1, m->entries + at, (m->len - at) * sizeof(*m->entries));
                m->len++;
                m->entries[at].key = key;
        }
        m->entries[at].value = v;
}

void value_remove(struct run *r, struct value_map *m, struct text key)
{
        bool found;
        size_t at = place_of(m, key, &found);

        run_step(r, (m->len - at) / 16);
        if (!found)
                return;
        m->len--;
        memmove(m->entries + at, m->entries + at + 1, (m->len - at) * sizeof(*m->entries));
}

struct value value_copy_map(struct run *r, struct value map)
{
        struct value copy = value_map(r, map.type);
        size_t size = map.map->len * sizeof(struct value_entry);

        *copy.map = *map.map;
        copy.map->room = map.map->len;
        copy.map->entries = size > 0 ? memcpy(run_take(r, size), map.map->entries, size) : NULL;
        return copy;
}

static int compare_strings(const void *a, const void *b, void *run)
{
        const struct value *x = a, *y = b;

        return run_is_late(run) ? 0 : text_compare(x->text, y->text);
}

void value_sort_strings(struct run *r, struct value list)
{
        if (list.list->len > 0)
                qsort_r(list.list->items, list.list->len, sizeof(*list.list->items), compare_strings, r);
        run_check_time(r);
}

const struct value *value_find(const struct value_map *m, struct text key)
{
        bool found;
        size_t at = place_of(m, key, &found);

        return found ? &m->entries[at].value : NULL;
}

const struct value *value_member(const struct value_record *record, struct text name)
{
        for (size_t i = 0; i < record->len; i++)
                if (text_compare(record->members[i].key, name) == 0)
                        return &record->members[i].value;
        return NULL;
}

size_t value_len(struct value v)
{
        switch (v.type) {
        case VALUE_STRING:
        case VALUE_NUMBER: return v.text.len;
        case VALUE_LIST:
        case VALUE_STRINGS: return v.list->len;
        case VALUE_MAP:
        case VALUE_STRING_MAP: return v.map->len;
        default: return 0;
        }
}

bool value_truth(struct value v)
{
        switch (v.type) {
        case VALUE_NONE:
        case VALUE_NIL:
        case VALUE_NIL_POINTER: return false;
        case VALUE_BOOL: return v.flag;
        case VALUE_INT:
        case VALUE_INT64: return v.i != 0;
        case VALUE_UINT8:
        case VALUE_UINT64: return v.u != 0;
        case VALUE_FLOAT: return v.f != 0;
        case VALUE_RECORD:
        case VALUE_COUNT:
        case VALUE_SCRATCH:
        case VALUE_TIME: return true;
        default: return value_len(v) > 0;
        }
}

bool value_is_list(struct value v)
{
        return v.type == VALUE_LIST || v.type == VALUE_STRINGS;
}

bool value_is_missing(struct value v)
{
        return v.type == VALUE_NONE || v.type == VALUE_NIL;
}

bool value_is_nil(struct value v)
{
        switch (v.type) {
        case VALUE_NONE:
        case VALUE_NIL:
        case VALUE_NIL_POINTER: return true;
        case VALUE_LIST:
        case VALUE_STRINGS: return v.list->is_nil;
        case VALUE_MAP:
        case VALUE_STRING_MAP: return v.map->is_nil;
        default: return false;
        }
}

struct value value_plain(struct value v)
{
        if (v.type == VALUE_NIL)
                v.type = VALUE_NONE;
        return v;
}

const char *value_type_name(struct value v)
{
        static const char *const names[] = {
                [VALUE_NONE] = "<nil>",
                [VALUE_NIL] = "<nil>",
                [VALUE_NIL_POINTER] = "*dependency.SecretAuth",
                [VALUE_BOOL] = "bool",
                [VALUE_INT] = "int",
                [VALUE_INT64] = "int64",
                [VALUE_UINT8] = "uint8",
                [VALUE_UINT64] = "uint64",
                [VALUE_FLOAT] = "float64",
                [VALUE_STRING] = "string",
                [VALUE_NUMBER] = "json.Number",
                [VALUE_LIST] = "[]interface {}",
                [VALUE_STRINGS] = "[]string",
                [VALUE_MAP] = "map[string]interface {}",
                [VALUE_STRING_MAP] = "map[string]string",
                [VALUE_COUNT] = "<-chan int64",
                [VALUE_SCRATCH] = "*template.Scratch",
                [VALUE_TIME] = "time.Time",
        };

        return v.type == VALUE_RECORD ? v.record->type : names[v.type];
}

static struct text decoded(struct run *r, struct json_text v)
{
        char *p = run_take(r, v.len);

        return (struct text){p, json_text_decode(v, p)};
}

static struct value number_of(struct run *r, struct json_text v, bool numbers_stay)
{
        struct text t = {v.p, v.len};
        double f;

        if (numbers_stay)
                return (struct value){.type = VALUE_NUMBER, .text = run_copy(r, t)};
        if (!number_read_float(t, &f))
                run_fail(r, "a number of the JSON text is out of range");
        return value_float(f);
}

static struct value from_json(struct run *r, struct json_text v, bool numbers_stay, const char *origin, unsigned depth)
{
        struct json_text name, item;
        const char *pos = NULL;
        struct value made;

        if (depth > RUN_NESTING_MAX)
                run_fail_bound(r, "the JSON is nested deeper than %d", RUN_NESTING_MAX);
        run_step(r, 1);
        switch (v.kind) {
        case JSON_TEXT_OBJECT:
                made = value_map(r, VALUE_MAP);
                made.map->origin = origin;
                while (json_text_next(v, &pos, &name, &item))
                        value_set(r, made.map, decoded(r, name), from_json(r, item, numbers_stay, origin, depth + 1));
                return made;
        case JSON_TEXT_LIST:
                made = value_list(r, VALUE_LIST, 0);
                while (json_text_next(v, &pos, &name, &item))
                        value_append(r, made, from_json(r, item, numbers_stay, origin, depth + 1));
                return made;
        case JSON_TEXT_STRING: return value_text(decoded(r, v));
        case JSON_TEXT_NUMBER: return number_of(r, v, numbers_stay);
        case JSON_TEXT_TRUE:
        case JSON_TEXT_FALSE: return value_bool(v.kind == JSON_TEXT_TRUE);
        default: return (struct value){.type = VALUE_NIL};
        }
}

struct value value_from_json(struct run *r, struct text json, bool numbers_stay, const char *origin)
{
        struct json_text v;
        char error[200];

        if (json_text_read(json.p, json.len, &v, error, sizeof(error)) < 0)
                run_fail(r, "%s", error);
        return from_json(r, v, numbers_stay, origin, 0);
}
