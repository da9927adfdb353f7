/* agent/template/function_json.c: values as JSON, as Go's encoding/json writes them. */
#include <math.h>
#include <string.h>

#include "agent/template/function.h"
#include "agent/template/go_time.h"
#include "agent/template/number.h"
#include "agent/template/unicode.h"

struct json {
        struct build b;
        bool pretty, for_html;
        unsigned depth;
};

static void write_value(struct json *j, struct value v);

/* Return: whether the character is written otherwise than it is. */
static bool write_escape(struct json *j, uint32_t c, size_t size)
{
        static const char named[] = "\b\f\n\r\t\"\\", letters[] = "bfnrt\"\\";
        const char *name = c && c < 128 ? strchr(named, (char)c) : NULL;
        char text[] = "\\u0000";

        if (name) {
                build_char(&j->b, '\\');
                build_char(&j->b, letters[name - named]);
                return true;
        }
        if (c == UNICODE_BAD && size == 1) {
                build_str(&j->b, "\\ufffd");
                return true;
        }
        if (c >= ' ' && c != 0x2028 && c != 0x2029 && !(j->for_html && (c == '<' || c == '>' || c == '&')))
                return false;
        for (int i = 0; i < 4; i++)
                text[2 + i] = "0123456789abcdef"[c >> (12 - 4 * i) & 15];
        build_str(&j->b, text);
        return true;
}

/* The length of the leading run of ASCII characters that never need an escape. */
static size_t plain_len(struct text t)
{
        size_t len = 0;

        for (; len < t.len; len++) {
                unsigned char c = (unsigned char)t.p[len];

                if (c < ' ' || c > '~' || c == '"' || c == '\\' || c == '<' || c == '>' || c == '&')
                        break;
        }
        return len;
}

static void write_string(struct json *j, struct text t)
{
        size_t size;
        uint32_t c;

        build_char(&j->b, '"');
        for (size_t i = 0; i < t.len; i += size) {
                size = plain_len((struct text){t.p + i, t.len - i});
                if (size > 0) {
                        build_add(&j->b, t.p + i, size);
                        continue;
                }
                size = unicode_next(t.p + i, t.len - i, &c);
                if (!write_escape(j, c, size))
                        build_add(&j->b, t.p + i, size);
        }
        build_char(&j->b, '"');
}

static void new_line(struct json *j)
{
        if (!j->pretty)
                return;
        build_char(&j->b, '\n');
        build_repeat(&j->b, ' ', (size_t)j->depth * 2);
}

static void write_members(struct json *j, const struct value_entry *entries, const struct value *items, size_t len)
{
        build_char(&j->b, entries ? '{' : '[');
        if (++j->depth > RUN_NESTING_MAX)
                run_fail_bound(j->b.run, "the value is nested deeper than %d", RUN_NESTING_MAX);
        for (size_t i = 0; i < len; i++) {
                if (i > 0)
                        build_char(&j->b, ',');
                new_line(j);
                if (entries) {
                        write_string(j, entries[i].key);
                        build_str(&j->b, j->pretty ? ": " : ":");
                }
                write_value(j, entries ? entries[i].value : items[i]);
        }
        j->depth--;
        if (len)
                new_line(j);
        build_char(&j->b, entries ? '}' : ']');
}

static void write_float(struct json *j, double f)
{
        if (isnan(f) || isinf(f))
                run_fail(j->b.run, "JSON cannot represent NaN or infinity");
        number_write_json(&j->b, f);
}

static void write_time(struct json *j, const struct go_time *t)
{
        int year = go_time_fields(t).tm_year + 1900;

        if (year < 0 || year > 9999 || t->offset_sec / 86400 != 0)
                run_fail(j->b.run, "JSON cannot represent the year or the zone of this date");
        go_time_format(&j->b, t, TEXT("\"2006-01-02T15:04:05.999999999Z07:00\""));
}

static void write_value(struct json *j, struct value v)
{
        static const struct value_entry none[1];

        run_step(j->b.run, 1);
        if (value_is_nil(v)) {
                build_str(&j->b, "null");
                return;
        }
        switch (v.type) {
        case VALUE_BOOL: build_str(&j->b, v.flag ? "true" : "false"); break;
        case VALUE_INT:
        case VALUE_INT64: build_text(&j->b, run_printf(j->b.run, "%lld", (long long)v.i)); break;
        case VALUE_UINT8:
        case VALUE_UINT64: build_text(&j->b, run_printf(j->b.run, "%llu", (unsigned long long)v.u)); break;
        case VALUE_FLOAT: write_float(j, v.f); break;
        case VALUE_NUMBER: build_text(&j->b, v.text); break;
        case VALUE_STRING: write_string(j, v.text); break;
        case VALUE_LIST:
        case VALUE_STRINGS: write_members(j, NULL, v.list->items, v.list->len); break;
        case VALUE_MAP:
        case VALUE_STRING_MAP: write_members(j, v.map->len ? v.map->entries : none, NULL, v.map->len); break;
        case VALUE_TIME: write_time(j, v.time); break;
        case VALUE_RECORD: write_members(j, v.record->members, NULL, v.record->len); break;
        default: run_fail(j->b.run, "this value cannot be encoded as JSON");
        }
}

static struct value to_json(struct run *r, struct value v, bool pretty, bool for_html)
{
        struct json j = {.b = {.run = r}, .pretty = pretty, .for_html = for_html};

        write_value(&j, v);
        return value_text(build_done(&j.b));
}

struct value function_to_json(struct run *r, struct value *a, size_t len)
{
        (void)len;
        return to_json(r, a[0], false, true);
}

struct value function_to_json_pretty(struct run *r, struct value *a, size_t len)
{
        (void)len;
        return to_json(r, a[0], true, true);
}

struct value function_to_unescaped_json(struct run *r, struct value *a, size_t len)
{
        (void)len;
        return to_json(r, a[0], false, false);
}

struct value function_to_unescaped_json_pretty(struct run *r, struct value *a, size_t len)
{
        (void)len;
        return to_json(r, a[0], true, false);
}
