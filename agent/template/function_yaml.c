/* agent/template/function_yaml.c: values as YAML, in blocks, as the reference's library writes them. */
#include <stdlib.h>
#include <string.h>

#include "agent/template/function.h"
#include "agent/template/number.h"
#include "agent/template/unicode.h"
#include "agent/template/yaml_word.h"
#include "common/utf8.h"

#define WIDTH       80 /* a longer line is broken at its next blank */
#define KEY_MAX     128
#define BASE64_LINE 70

enum style { STYLE_PLAIN, STYLE_SINGLE, STYLE_DOUBLE, STYLE_LITERAL };

struct yaml {
        struct build b;
        int indent;
        size_t column;
        bool blank;    /* a blank, or nothing, stands before */
        bool indented; /* so far there is nothing on this line but blanks and dashes */
};

struct looks { /* what a text forbids */
        bool plain, single, literal, many_lines;
};

static void write_value(struct yaml *y, struct value v, bool in_map);

static void put(struct yaml *y, const char *bytes, size_t len)
{
        build_add(&y->b, bytes, len);
        y->column++;
}

static void put_break(struct yaml *y)
{
        build_char(&y->b, '\n');
        y->column = 0;
}

static void new_line(struct yaml *y)
{
        size_t indent = y->indent < 0 ? 0 : (size_t)y->indent;

        if (!y->indented || y->column > indent || (y->column == indent && !y->blank))
                put_break(y);
        while (y->column < indent)
                put(y, " ", 1);
        y->blank = true;
        y->indented = true;
}

static void mark(struct yaml *y, const char *sign, bool needs_blank, bool is_dash)
{
        if (needs_blank && !y->blank)
                put(y, " ", 1);
        for (; *sign; sign++)
                put(y, sign, 1);
        y->blank = false;
        y->indented = y->indented && is_dash;
}

static bool is_break(uint32_t c)
{
        return c == '\n' || c == '\r' || c == 0x85 || c == 0x2028 || c == 0x2029;
}

/* What the reference takes for printable: a tab and what lies beyond 16 bits are not. */
static bool is_printable(uint32_t c)
{
        return c == '\n' || (c >= ' ' && c <= '~') || (c >= 0xA0 && c < 0xD800) ||
               (c >= 0xE000 && c <= 0xFFFD && c != 0xFEFF);
}

/* Signs that would mean something where they stand. */
static bool is_sign(uint32_t c, bool first, bool before_blank, bool behind_blank)
{
        if (first && c && c < 128 && strchr("#,[]{}&*!|>'\"%@`", (int)c))
                return true;
        if (c == ':' || (first && (c == '?' || c == '-')))
                return before_blank;
        return c == '#' && behind_blank;
}

static struct looks look(struct run *r, struct text t)
{
        struct looks l = {.plain = true, .single = true, .literal = t.len > 0};
        bool behind_blank = true, last_space = false, last_break = false;
        size_t size;
        uint32_t c;

        if (t.len >= 3 && (memcmp(t.p, "---", 3) == 0 || memcmp(t.p, "...", 3) == 0))
                l.plain = false;
        for (size_t i = 0; i < t.len; i += size) {
                bool before_blank, at_end;

                run_check_time_at(r, i);
                size = unicode_next(t.p + i, t.len - i, &c);
                at_end = i + size == t.len;
                before_blank = at_end || t.p[i + size] == ' ' || t.p[i + size] == '\t';
                if (is_sign(c, i == 0, before_blank, behind_blank))
                        l.plain = false;
                if ((c == ' ' || is_break(c)) && (i == 0 || at_end))
                        l.plain = false;
                if (c == ' ' && at_end)
                        l.literal = false;
                if (c == ' ' && last_break)
                        l.plain = l.single = false;
                if (!is_printable(c) || (is_break(c) && last_space))
                        l.plain = l.single = l.literal = false;
                if (is_break(c)) {
                        l.many_lines = true;
                        l.plain = false;
                }
                behind_blank = c == ' ' || c == '\t' || c == 0 || is_break(c);
                last_space = c == ' ';
                last_break = is_break(c);
        }
        return l;
}

static void write_double_escape(struct yaml *y, uint32_t c)
{
        static const struct {
                uint32_t c;
                char name;
        } named[] = {{0, '0'},     {7, 'a'},    {8, 'b'},    {9, 't'},      {10, 'n'},
                     {11, 'v'},    {12, 'f'},   {13, 'r'},   {27, 'e'},     {'"', '"'},
                     {'\\', '\\'}, {0x85, 'N'}, {0xA0, '_'}, {0x2028, 'L'}, {0x2029, 'P'}};
        unsigned digits = c <= 0xFF ? 2 : c <= 0xFFFF ? 4 : 8;

        put(y, "\\", 1);
        for (size_t i = 0; i < sizeof(named) / sizeof(*named); i++) {
                if (named[i].c == c) {
                        put(y, &named[i].name, 1);
                        return;
                }
        }
        put(y, digits == 2 ? "x" : digits == 4 ? "u" : "U", 1);
        for (unsigned i = digits; i > 0; i--)
                put(y, &"0123456789ABCDEF"[c >> (i - 1) * 4 & 15], 1);
}

/* A long line goes on in the next one, in place of a blank. */
static bool may_fold(const struct yaml *y, struct text t, size_t at, bool last_space, enum style style)
{
        bool next_space = at + 1 < t.len && t.p[at + 1] == ' ';

        if (t.p[at] != ' ' || last_space || y->column <= WIDTH)
                return false;
        return style == STYLE_DOUBLE ? at > 0 && at + 1 < t.len
                                     : !next_space && (style == STYLE_PLAIN || (at > 0 && at + 1 < t.len));
}

static void write_line_break(struct yaml *y, struct text t, size_t at, size_t size, bool last_break)
{
        if (t.p[at] == '\n') {
                if (!last_break)
                        put_break(y);
                put_break(y);
                return;
        }
        build_add(&y->b, t.p + at, size);
        y->column = 0;
}

/* Plain, or between ' and '. */
static void write_folded(struct yaml *y, struct text t, enum style style, bool is_key)
{
        bool last_space = false, last_break = false;
        size_t size;
        uint32_t c;

        mark(y, style == STYLE_SINGLE ? "'" : "", true, false);
        for (size_t i = 0; i < t.len; i += size) {
                size = unicode_next(t.p + i, t.len - i, &c);
                if (!is_key && may_fold(y, t, i, last_space, style))
                        new_line(y);
                else if (is_break(c)) {
                        write_line_break(y, t, i, size, last_break);
                        y->indented = true;
                } else {
                        if (last_break && c != ' ')
                                new_line(y);
                        if (c == '\'' && style == STYLE_SINGLE)
                                put(y, "'", 1);
                        put(y, t.p + i, size);
                        y->indented = y->indented && c == ' ';
                }
                last_space = c == ' ' || (last_space && is_break(c));
                last_break = is_break(c) || (last_break && c == ' ');
        }
        mark(y, style == STYLE_SINGLE ? "'" : "", false, false);
}

static void write_double(struct yaml *y, struct text t, bool is_key)
{
        bool all = t.len >= 3 &&
                   memcmp(t.p, "\xEF\xBB\xBF", 3) == 0; /* behind a byte order mark nothing stands as it is */
        bool last_space = false;
        size_t size;
        uint32_t c;

        mark(y, "\"", true, false);
        for (size_t i = 0; i < t.len; i += size) {
                size = unicode_next(t.p + i, t.len - i, &c);
                if (all || !is_printable(c) || is_break(c) || c == '"' || c == '\\')
                        write_double_escape(y, c);
                else if (!is_key && may_fold(y, t, i, last_space, STYLE_DOUBLE)) {
                        new_line(y);
                        if (t.p[i + 1] == ' ')
                                put(y, "\\", 1);
                } else
                        put(y, t.p + i, size);
                last_space = c == ' ';
        }
        mark(y, "\"", false, false);
}

/* "-": no line end at the end; "+": more than one. */
static const char *end_sign(struct text t)
{
        uint32_t last = 0, before = 0;

        for (size_t i = t.len > 8 ? t.len - 8 : 0; i < t.len;) { /* the last two characters have at most 8 bytes */
                before = last;
                i += unicode_next(t.p + i, t.len - i, &last);
        }
        if (!is_break(last))
                return "-";
        return before == 0 || is_break(before) ? "+" : "";
}

static void write_literal(struct yaml *y, struct text t)
{
        bool last_break = true;
        size_t size;
        uint32_t c;

        mark(y, "|", true, false);
        unicode_next(t.p, t.len, &c);
        if (c == ' ' || is_break(c))
                mark(y, "2", false, false);
        mark(y, end_sign(t), false, false);
        put_break(y);
        y->indented = true;
        y->blank = true;
        for (size_t i = 0; i < t.len; i += size) {
                size = unicode_next(t.p + i, t.len - i, &c);
                if (is_break(c)) {
                        if (c == '\n')
                                put_break(y);
                        else
                                write_line_break(y, t, i, size, true);
                        y->indented = true;
                } else {
                        if (last_break)
                                new_line(y);
                        put(y, t.p + i, size);
                        y->indented = false;
                }
                last_break = is_break(c);
        }
}

static void write_scalar(struct yaml *y, struct text t, enum style style, bool is_key)
{
        struct looks l = look(y->b.run, t);
        int indent = y->indent;

        if (is_key && l.many_lines)
                style = STYLE_DOUBLE;
        if (style == STYLE_PLAIN && (!l.plain || (t.len == 0 && is_key)))
                style = STYLE_SINGLE;
        if ((style == STYLE_SINGLE && !l.single) || (style == STYLE_LITERAL && (!l.literal || is_key)))
                style = STYLE_DOUBLE;
        y->indent = indent < 0 ? 2 : indent + 2;
        if (style == STYLE_DOUBLE)
                write_double(y, t, is_key);
        else if (style == STYLE_LITERAL)
                write_literal(y, t);
        else
                write_folded(y, t, style, is_key);
        y->indent = indent;
}

/* Bytes that are no UTF-8 are written as base64, in lines. */
static void write_binary(struct yaml *y, struct text t, bool is_key)
{
        struct value bytes = value_text(t);
        struct text all = function_base64_encode(y->b.run, &bytes, 1).text;
        struct build lines = {.run = y->b.run};

        for (size_t i = 0; i < all.len; i += BASE64_LINE) {
                build_add(&lines, all.p + i, all.len - i < BASE64_LINE ? all.len - i : BASE64_LINE);
                if (all.len >= BASE64_LINE)
                        build_char(&lines, '\n');
        }
        mark(y, "!!binary", true, false);
        write_scalar(y, build_done(&lines), all.len >= BASE64_LINE ? STYLE_LITERAL : STYLE_PLAIN, is_key);
}

static void write_text(struct yaml *y, struct text t, bool is_key)
{
        if (!utf8_is_valid(t.p, t.len))
                write_binary(y, t, is_key);
        else if (t.len && memchr(t.p, '\n', t.len))
                write_scalar(y, t, STYLE_LITERAL, is_key);
        else
                write_scalar(y, t, yaml_word_is_text(t) ? STYLE_PLAIN : STYLE_DOUBLE, is_key);
}

static void write_word(struct yaml *y, struct text word)
{
        write_scalar(y, word, STYLE_PLAIN, false);
}

static void write_float(struct yaml *y, double f)
{
        struct text t = number_float_text(y->b.run, f);

        write_word(y, text_is(t, "+Inf")   ? TEXT(".inf")
                      : text_is(t, "-Inf") ? TEXT("-.inf")
                      : text_is(t, "NaN")  ? TEXT(".nan")
                                           : t);
}

static void write_number(struct yaml *y, struct text number)
{
        int64_t i;
        double f;

        if (number_read_int(number, 10, &i) == 0)
                write_word(y, run_printf(y->b.run, "%lld", (long long)i));
        else if (number_read_float(number, &f))
                write_float(y, f);
        else
                write_text(y, number, false);
}

/* Digits count as the number that they are: a2 stands before a10. */
static int compare_runes(const uint32_t *a, size_t a_len, const uint32_t *b, size_t b_len)
{
        for (size_t i = 0; i < a_len && i < b_len; i++) {
                bool al, bl;
                uint64_t an = 0, bn = 0;
                size_t ai = i, bi = i;

                if (a[i] == b[i])
                        continue;
                al = unicode_is_letter(a[i]);
                bl = unicode_is_letter(b[i]);
                if (al && bl)
                        return a[i] < b[i] ? -1 : 1;
                if (al || bl)
                        return bl ? -1 : 1;
                if (a[i] == '0' || b[i] == '0')
                        for (size_t j = i; j > 0 && unicode_is_digit(a[j - 1]) && an == 0; j--)
                                an = bn = a[j - 1] != '0';
                for (; ai < a_len && unicode_is_digit(a[ai]); ai++)
                        an = an * 10 + a[ai] - '0';
                for (; bi < b_len && unicode_is_digit(b[bi]); bi++)
                        bn = bn * 10 + b[bi] - '0';
                if (an != bn)
                        return (int64_t)an < (int64_t)bn ? -1 : 1;
                if (ai != bi)
                        return ai < bi ? -1 : 1;
                return a[i] < b[i] ? -1 : 1;
        }
        return (a_len > b_len) - (a_len < b_len);
}

struct sorted {
        const struct value_entry *entry;
        uint32_t *runes;
        size_t len;
};

static int compare(const void *a, const void *b, void *run)
{
        const struct sorted *x = a, *y = b;

        return run_is_late(run) ? 0 : compare_runes(x->runes, x->len, y->runes, y->len);
}

static struct sorted *sort(struct run *r, const struct value_map *m)
{
        struct sorted *all = run_take(r, (m->len + 1) * sizeof(*all));

        for (size_t i = 0; i < m->len; i++) {
                struct text key = m->entries[i].key;

                all[i] = (struct sorted){&m->entries[i], run_take(r, (key.len + 1) * sizeof(uint32_t)), 0};
                for (size_t at = 0; at < key.len;)
                        at += unicode_next(key.p + at, key.len - at, &all[i].runes[all[i].len++]);
        }
        qsort_r(all, m->len, sizeof(*all), compare, r);
        run_check_time(r);
        return all;
}

/* A key that is too long, or has line ends, is written behind a question mark. */
static void write_member(struct yaml *y, struct text key, struct value v)
{
        bool simple = key.len <= KEY_MAX && !look(y->b.run, key).many_lines;

        new_line(y);
        if (!simple)
                mark(y, "?", true, true);
        write_text(y, key, simple);
        if (!simple)
                new_line(y);
        mark(y, ":", !simple, !simple);
        write_value(y, v, true);
}

static void write_map(struct yaml *y, struct value v)
{
        struct sorted *all = v.type == VALUE_RECORD ? NULL : sort(y->b.run, v.map);
        size_t len = all ? v.map->len : v.record->len;
        int indent = y->indent;

        if (len == 0) {
                mark(y, "{}", true, false);
                return;
        }
        y->indent = indent < 0 ? 0 : indent + 2;
        for (size_t i = 0; i < len; i++) {
                const struct value_entry *e = all ? all[i].entry : &v.record->members[i];
                struct value name = value_text(e->key);

                write_member(y, all ? e->key : function_to_lower(y->b.run, &name, 1).text, e->value);
        }
        y->indent = indent;
}

/* The dashes of a list in a map stand below its key, not further in. */
static void write_list(struct yaml *y, const struct value_list *l, bool in_map)
{
        int indent = y->indent;

        if (l->len == 0) {
                mark(y, "[]", true, false);
                return;
        }
        if (indent < 0)
                y->indent = 0;
        else if (!in_map || y->indented)
                y->indent += 2;
        for (size_t i = 0; i < l->len; i++) {
                new_line(y);
                mark(y, "-", true, true);
                write_value(y, l->items[i], false);
        }
        y->indent = indent;
}

static void write_value(struct yaml *y, struct value v, bool in_map)
{
        struct run *r = y->b.run;

        if (y->indent > RUN_NESTING_MAX * 2)
                run_fail_bound(r, "the value is nested deeper than %d", RUN_NESTING_MAX);
        run_step(r, 8);
        switch (v.type) {
        case VALUE_NONE:
        case VALUE_NIL:
        case VALUE_NIL_POINTER: write_word(y, TEXT("null")); break;
        case VALUE_BOOL: write_word(y, v.flag ? TEXT("true") : TEXT("false")); break;
        case VALUE_INT:
        case VALUE_INT64: write_word(y, run_printf(r, "%lld", (long long)v.i)); break;
        case VALUE_UINT8:
        case VALUE_UINT64: write_word(y, run_printf(r, "%llu", (unsigned long long)v.u)); break;
        case VALUE_FLOAT: write_float(y, v.f); break;
        case VALUE_NUMBER: write_number(y, v.text); break;
        case VALUE_STRING: write_text(y, v.text, false); break;
        case VALUE_LIST:
        case VALUE_STRINGS: write_list(y, v.list, in_map); break;
        case VALUE_MAP:
        case VALUE_STRING_MAP:
        case VALUE_RECORD: write_map(y, v); break;
        default: run_fail(r, "this value cannot be encoded as YAML");
        }
}

struct value function_to_yaml(struct run *r, struct value *a, size_t len)
{
        struct yaml y = {.b = {.run = r}, .indent = -1, .blank = true, .indented = true};
        struct value made;

        (void)len;
        write_value(&y, a[0], false);
        made = value_text(build_done(&y.b));
        return function_trim_space(r, &made, 1);
}
