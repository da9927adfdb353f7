/* agent/template/function_toml.c: values as TOML, as the reference writes them: plain keys first, then tables, each in order. */
#include <math.h>
#include <stdio.h>
#include <string.h>

#include "agent/template/function.h"
#include "agent/template/number.h"
#include "agent/template/unicode.h"

enum { TOML_PLAIN, TOML_TABLE, TOML_TABLES };

struct toml {
        struct build b;
        struct text keys[RUN_NESTING_MAX]; /* the table that is being written */
        size_t keys_len;
};

static void write_table(struct toml *t, struct value v);
static void write_element(struct toml *t, struct value v, unsigned depth);

static void write_string(struct toml *t, struct text s)
{
        static const char named[] = "\b\t\n\f\r\"\\", letters[] = "btnfr\"\\";
        char text[8];

        build_char(&t->b, '"');
        for (size_t i = 0; i < s.len; i++) {
                const char *name = s.p[i] ? strchr(named, s.p[i]) : NULL;

                if (name) {
                        build_char(&t->b, '\\');
                        build_char(&t->b, letters[name - named]);
                } else if ((unsigned char)s.p[i] < ' ' || s.p[i] == 0x7f) {
                        snprintf(text, sizeof(text), "\\u%04x", (unsigned)s.p[i]);
                        build_str(&t->b, text);
                } else
                        build_char(&t->b, s.p[i]);
        }
        build_char(&t->b, '"');
}

static void write_key(struct toml *t, struct text key)
{
        bool bare = key.len > 0;

        for (size_t i = 0; i < key.len; i++) {
                char c = key.p[i];

                bare = bare && ((c >= '0' && c <= '9') || ((c | 32) >= 'a' && (c | 32) <= 'z') || c == '_' || c == '-');
        }
        if (bare)
                build_text(&t->b, key);
        else
                write_string(t, key);
}

static bool is_list(struct value v)
{
        return v.type == VALUE_LIST || v.type == VALUE_STRINGS;
}

static int nested_kind_of(struct run *r, struct value v, unsigned depth)
{
        bool tables;

        if (depth > RUN_NESTING_MAX)
                run_fail_bound(r, "the value is nested deeper than %d", RUN_NESTING_MAX);
        run_check_time(r);
        if (v.type == VALUE_MAP || v.type == VALUE_STRING_MAP || v.type == VALUE_RECORD)
                return value_is_nil(v) ? TOML_PLAIN : TOML_TABLE;
        if (!is_list(v) || v.list->len == 0)
                return TOML_PLAIN;
        tables = true;
        for (size_t i = 0; i < v.list->len; i++) {
                if (value_is_nil(v.list->items[i]))
                        run_fail(r, "a list contains null, which TOML cannot represent");
                tables = tables && nested_kind_of(r, v.list->items[i], depth + 1) == TOML_TABLE;
        }
        return tables ? TOML_TABLES : TOML_PLAIN;
}

static int kind_of(struct run *r, struct value v)
{
        return nested_kind_of(r, v, 0);
}

static void write_float(struct toml *t, double f)
{
        struct build number = {.run = t->b.run};
        struct text s;

        if (isnan(f) || isinf(f)) {
                build_str(&t->b, isnan(f) ? "nan" : f < 0 ? "-inf" : "+inf");
                return;
        }
        number_write_float(&number, f, 'f', -1);
        s = build_done(&number);
        build_text(&t->b, s);
        if (!memchr(s.p, '.', s.len))
                build_str(&t->b, ".0");
}

/* A number of a secret is a whole one where it reads as one. */
static void write_number(struct toml *t, struct text number)
{
        int64_t i;
        double f;

        if (number_read_int(number, 10, &i) == 0)
                build_text(&t->b, run_printf(t->b.run, "%lld", (long long)i));
        else if (number_read_float(number, &f))
                write_float(t, f);
        else
                run_fail(t->b.run, "a number is out of range");
}

static void write_inline(struct toml *t, struct value v, unsigned depth)
{
        size_t len = v.type == VALUE_RECORD ? v.record->len : v.map->len, written = 0;
        const struct value_entry *e = v.type == VALUE_RECORD ? v.record->members : v.map->entries;

        build_char(&t->b, '{');
        for (int tables = 0; tables < 2; tables++) {
                for (size_t i = 0; i < len; i++) {
                        if ((kind_of(t->b.run, e[i].value) != TOML_PLAIN) != tables || value_is_nil(e[i].value))
                                continue;
                        if (written++)
                                build_str(&t->b, ", ");
                        write_key(t, e[i].key);
                        build_str(&t->b, " = ");
                        write_element(t, e[i].value, depth + 1);
                }
        }
        build_char(&t->b, '}');
}

static void write_element(struct toml *t, struct value v, unsigned depth)
{
        if (depth > RUN_NESTING_MAX)
                run_fail_bound(t->b.run, "the value is nested deeper than %d", RUN_NESTING_MAX);
        run_step(t->b.run, 1);
        switch (v.type) {
        case VALUE_BOOL: build_str(&t->b, v.flag ? "true" : "false"); break;
        case VALUE_INT:
        case VALUE_INT64: build_text(&t->b, run_printf(t->b.run, "%lld", (long long)v.i)); break;
        case VALUE_UINT8:
        case VALUE_UINT64: build_text(&t->b, run_printf(t->b.run, "%llu", (unsigned long long)v.u)); break;
        case VALUE_FLOAT: write_float(t, v.f); break;
        case VALUE_NUMBER: write_number(t, v.text); break;
        case VALUE_STRING: write_string(t, v.text); break;
        case VALUE_LIST:
        case VALUE_STRINGS:
                build_char(&t->b, '[');
                for (size_t i = 0; i < v.list->len; i++) {
                        if (i > 0)
                                build_str(&t->b, ", ");
                        write_element(t, v.list->items[i], depth + 1);
                }
                build_char(&t->b, ']');
                break;
        case VALUE_MAP:
        case VALUE_STRING_MAP:
        case VALUE_RECORD: write_inline(t, v, depth); break;
        default: run_fail(t->b.run, "this value cannot be encoded as TOML");
        }
}

static void new_line(struct toml *t)
{
        if (t->b.len)
                build_char(&t->b, '\n');
}

static void write_head(struct toml *t, const char *open, const char *close)
{
        build_repeat(&t->b, ' ', (t->keys_len - 1) * 2);
        build_str(&t->b, open);
        for (size_t i = 0; i < t->keys_len; i++) {
                if (i > 0)
                        build_char(&t->b, '.');
                write_key(t, t->keys[i]);
        }
        build_str(&t->b, close);
        new_line(t);
}

static void write_member(struct toml *t, struct text key, struct value v, int kind)
{
        if (t->keys_len == RUN_NESTING_MAX)
                run_fail_bound(t->b.run, "the value is nested deeper than %d", RUN_NESTING_MAX);
        t->keys[t->keys_len++] = key;
        if (kind == TOML_TABLE) {
                if (t->keys_len == 1)
                        new_line(t);
                write_head(t, "[", "]");
                write_table(t, v);
        } else if (kind == TOML_TABLES) {
                for (size_t i = 0; i < v.list->len; i++) {
                        new_line(t);
                        write_head(t, "[[", "]]");
                        write_table(t, v.list->items[i]);
                }
        } else {
                build_repeat(&t->b, ' ', (t->keys_len - 1) * 2);
                write_key(t, key);
                build_str(&t->b, " = ");
                write_element(t, v, 0);
                new_line(t);
        }
        t->keys_len--;
}

static void write_table(struct toml *t, struct value v)
{
        size_t len = v.type == VALUE_RECORD ? v.record->len : v.map->len;
        const struct value_entry *e = v.type == VALUE_RECORD ? v.record->members : v.map->entries;

        for (int tables = 0; tables < 2; tables++)
                for (size_t i = 0; i < len; i++) {
                        int kind = kind_of(t->b.run, e[i].value);

                        if ((kind != TOML_PLAIN) == tables && !value_is_nil(e[i].value))
                                write_member(t, e[i].key, e[i].value, kind);
                }
}

struct value function_to_toml(struct run *r, struct value *a, size_t len)
{
        struct toml *t = run_take(r, sizeof(*t));
        int kind = kind_of(r, a[0]);
        struct value made;

        (void)len;
        t->b.run = r;
        if (value_is_nil(a[0]) && a[0].type != VALUE_MAP)
                run_fail(r, "TOML has no null");
        if (kind == TOML_TABLES)
                run_fail(r, "a TOML document must be a map, got a list of maps");
        if (kind == TOML_TABLE)
                write_table(t, a[0]);
        else if (!value_is_nil(a[0]))
                write_element(t, a[0], 0);
        made = value_text(build_done(&t->b));
        return function_trim_space(r, &made, 1);
}
