/* agent/template/function_list.c: lists, maps, and the scratch that a template keeps values in. */
#include <string.h>

#include "agent/template/function.h"
#include "agent/template/number.h"

/* Of the same type and equal; a number that a secret holds is a type of its own. */
static bool is_same(struct value item, struct value v)
{
        bool ints =
                (item.type == VALUE_INT || item.type == VALUE_INT64) && (v.type == VALUE_INT || v.type == VALUE_INT64);

        if (ints)
                return item.i == v.i;
        if (item.type != v.type)
                return false;
        if (item.type == VALUE_FLOAT)
                return item.f == v.f;
        return (item.type == VALUE_STRING || item.type == VALUE_NUMBER) && text_compare(item.text, v.text) == 0;
}

/* To look for what is missing is an error beside texts, as with the reference. */
static void check_there(struct run *r, struct value beside, struct value v)
{
        if ((beside.type == VALUE_STRING || beside.type == VALUE_NUMBER) &&
            (v.type == VALUE_NONE || v.type == VALUE_NIL))
                run_fail(r, "the value to search for is missing");
}

static bool search(struct run *r, struct value list, struct value v)
{
        check_there(r, list, v);
        if (list.type == VALUE_STRING || list.type == VALUE_NUMBER) {
                run_check_time(r);
                return v.type == list.type && text_find(list.text, v.text) != NULL;
        }
        if (list.type != VALUE_LIST && list.type != VALUE_STRINGS)
                return false;
        run_step(r, list.list->len / 4 + 1);
        for (size_t i = 0; i < list.list->len; i++) {
                check_there(r, list.list->items[i], v);
                if (value_len(v) > 256 || i % 256 == 0)
                        run_check_time(r);
                if (is_same(list.list->items[i], v))
                        return true;
        }
        return false;
}

struct value function_in_list(struct run *r, struct value *a, size_t len)
{
        (void)len;
        return value_bool(search(r, a[0], a[1]));
}

struct value function_contains(struct run *r, struct value *a, size_t len)
{
        (void)len;
        return value_bool(search(r, a[1], a[0]));
}

/* Is there one in a[0] that a[1] holds (or, with `lacks`, does not)? The first decides. */
static bool any_in(struct run *r, const struct value *a, bool lacks)
{
        for (size_t i = 0; i < a[0].list->len; i++)
                if (search(r, a[1], a[0].list->items[i]) != lacks)
                        return true;
        return false;
}

struct value function_contains_all(struct run *r, struct value *a, size_t len)
{
        (void)len;
        return value_bool(!any_in(r, a, true));
}

struct value function_contains_any(struct run *r, struct value *a, size_t len)
{
        (void)len;
        return value_bool(any_in(r, a, false));
}

struct value function_contains_none(struct run *r, struct value *a, size_t len)
{
        (void)len;
        return value_bool(!any_in(r, a, false));
}

struct value function_contains_not_all(struct run *r, struct value *a, size_t len)
{
        (void)len;
        return value_bool(any_in(r, a, true));
}

static int64_t bound(struct run *r, struct value v)
{
        switch (v.type) {
        case VALUE_INT:
        case VALUE_INT64:
        case VALUE_UINT8:
        case VALUE_UINT64: return v.i;
        case VALUE_STRING:
        case VALUE_NUMBER: return function_parse_int(r, &v, 1).i;
        default: run_fail(r, "wrong type: expected an integer, got %s", value_type_name(v));
        }
}

struct value function_loop(struct run *r, struct value *a, size_t len)
{
        struct value made = {.type = VALUE_COUNT};

        if (len < 1 || len > 2)
                run_fail(r, "expected one or two numbers, got %zu", len);
        made.count.from = len == 2 ? bound(r, a[0]) : 0;
        made.count.to = bound(r, a[len - 1]);
        return made;
}

/* {"a/b": 1} to {"a": {"b": 1}} */
struct value function_explode_map(struct run *r, struct value *a, size_t len)
{
        struct value made = value_map(r, VALUE_MAP);

        (void)len;
        for (size_t i = 0; i < a[0].map->len; i++) {
                struct text key = a[0].map->entries[i].key;
                struct value_map *m = made.map;
                const char *slash;

                run_step(r, 1);
                while ((slash = memchr(key.p, '/', key.len)) != NULL) {
                        struct text part = {key.p, (size_t)(slash - key.p)};
                        const struct value *inner = value_find(m, part);

                        run_check_time(r);
                        if (inner && inner->type != VALUE_MAP)
                                run_fail(r, "the key component \"%.*s\" already has a value that is not a map",
                                         (int)(part.len < 60 ? part.len : 60), part.p);
                        if (!inner) {
                                value_set(r, m, part, value_map(r, VALUE_MAP));
                                inner = value_find(m, part);
                        }
                        m = inner->map;
                        key = (struct text){slash + 1, key.len - part.len - 1};
                }
                if (key.len)
                        value_set(r, m, key, a[0].map->entries[i].value);
        }
        return made;
}

/* Without `overrides`, what is not empty in the first map stays. Maps under the same key are merged in turn. */
static void merge(struct run *r, struct value_map *into, const struct value_map *from, bool overrides, unsigned depth)
{
        if (depth > RUN_NESTING_MAX)
                run_fail_bound(r, "the value is nested deeper than %d", RUN_NESTING_MAX);
        for (size_t i = 0; into != from && i < from->len; i++) {
                const struct value *had = value_find(into, from->entries[i].key), *v = &from->entries[i].value;

                run_step(r, 1);
                if (value_is_missing(*v) && !overrides)
                        continue;
                if (had && had->type == VALUE_MAP && v->type == VALUE_MAP && value_truth(*had))
                        merge(r, had->map, v->map, overrides, depth + 1);
                else if (overrides || !had || !value_truth(*had))
                        value_set(r, into, from->entries[i].key, *v);
        }
}

static struct value merge_all(struct run *r, struct value *maps, size_t len, bool overrides)
{
        for (size_t i = 1; i < len; i++)
                merge(r, maps[0].map, maps[i].map, overrides, 0);
        maps[0].map->is_nil = false;
        return maps[0];
}

struct value function_merge_map(struct run *r, struct value *a, size_t len)
{
        return merge_all(r, a, len, false);
}

struct value function_merge_map_with_override(struct run *r, struct value *a, size_t len)
{
        return merge_all(r, a, len, true);
}

struct value function_scratch(struct run *r, struct value *a, size_t len)
{
        (void)r;
        (void)a;
        (void)len;
        return (struct value){.type = VALUE_SCRATCH};
}

static struct value scratch_key(struct run *r, struct value *a, size_t len)
{
        (void)len;
        return value_bool(value_find(&r->scratch, a[0].text) != NULL);
}

static struct value scratch_get(struct run *r, struct value *a, size_t len)
{
        const struct value *found = value_find(&r->scratch, a[0].text);

        (void)len;
        return found ? *found : (struct value){.type = VALUE_NIL};
}

static struct value scratch_set(struct run *r, struct value *a, size_t len)
{
        (void)len;
        value_set(r, &r->scratch, a[0].text, a[1]);
        return value_text(TEXT(""));
}

static struct value scratch_set_x(struct run *r, struct value *a, size_t len)
{
        return value_find(&r->scratch, a[0].text) ? value_text(TEXT("")) : scratch_set(r, a, len);
}

static struct value_map *scratch_map(struct run *r, struct text key)
{
        const struct value *v = value_find(&r->scratch, key);

        if (!v) {
                value_set(r, &r->scratch, key, value_map(r, VALUE_MAP));
                v = value_find(&r->scratch, key);
        }
        if (v->type != VALUE_MAP)
                run_fail(r, "the scratch value under this key is not a map");
        return v->map;
}

static struct value scratch_map_set(struct run *r, struct value *a, size_t len)
{
        (void)len;
        value_set(r, scratch_map(r, a[0].text), a[1].text, a[2]);
        return value_text(TEXT(""));
}

static struct value scratch_map_set_x(struct run *r, struct value *a, size_t len)
{
        return value_find(scratch_map(r, a[0].text), a[1].text) ? value_text(TEXT("")) : scratch_map_set(r, a, len);
}

static struct value scratch_map_values(struct run *r, struct value *a, size_t len)
{
        const struct value *v = value_find(&r->scratch, a[0].text);
        struct value made = value_list(r, VALUE_LIST, 0);

        (void)len;
        made.list->is_nil = !v || v->type != VALUE_MAP;
        for (size_t i = 0; !made.list->is_nil && i < v->map->len; i++)
                value_append(r, made, v->map->entries[i].value);
        return made;
}

const struct function *function_scratch_method(struct text name)
{
        static const struct function methods[] = {
                {"Key", "s", scratch_key},
                {"Get", "s", scratch_get},
                {"Set", "sa", scratch_set},
                {"SetX", "sa", scratch_set_x},
                {"MapSet", "ssa", scratch_map_set},
                {"MapSetX", "ssa", scratch_map_set_x},
                {"MapValues", "s", scratch_map_values},
        };

        for (size_t i = 0; i < sizeof(methods) / sizeof(*methods); i++)
                if (text_is(name, methods[i].name))
                        return &methods[i];
        return NULL;
}
