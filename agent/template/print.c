/* agent/template/print.c: values as Go's fmt prints them. */
#include "agent/template/print.h"

#include <math.h>
#include <stdio.h>
#include <string.h>

#include "agent/template/go_time.h"
#include "agent/template/number.h"
#include "agent/template/unicode.h"

static void print_value(struct build *b, struct print_options *f, struct value v, uint32_t verb, unsigned depth);

static size_t rune_count(struct text t, size_t enough)
{
        size_t n = 0;
        uint32_t c;

        for (size_t i = 0; i < t.len && n < enough; n++)
                i += unicode_next(t.p + i, t.len - i, &c);
        return n;
}

static void pad(struct build *b, const struct print_options *f, struct text t)
{
        size_t width = f->has_width ? (size_t)f->width : 0, len = rune_count(t, width),
               missing = width > len ? width - len : 0;

        if (!f->minus)
                build_repeat(b, f->zero ? '0' : ' ', missing);
        build_text(b, t);
        if (f->minus)
                build_repeat(b, ' ', missing);
}

static void pad_str(struct build *b, const struct print_options *f, const char *s)
{
        pad(b, f, (struct text){s, strlen(s)});
}

/* %!d(string=x): a verb that does not fit is shown, with what it was given. */
static void bad_verb(struct build *b, struct print_options *f, struct value v, uint32_t verb)
{
        build_str(b, "%!");
        build_rune(b, verb);
        build_char(b, '(');
        if (v.type == VALUE_NONE || v.type == VALUE_NIL)
                build_str(b, "<nil>");
        else {
                bool before = f->erroring;

                build_str(b, value_type_name(v));
                build_char(b, '=');
                f->erroring = true;
                print_value(b, f, v, 'v', 0);
                f->erroring = before;
        }
        build_char(b, ')');
}

/* Digits in a base, with zeros in front up to `least`. */
static struct text digits_of(struct run *r, uint64_t u, unsigned base, size_t least, bool upper)
{
        size_t room = least > 64 ? least : 64, at = room;
        char *p = run_take(r, room);

        do
                p[--at] = (upper ? "0123456789ABCDEF" : "0123456789abcdef")[u % base];
        while ((u /= base) != 0);
        while (room - at < least)
                p[--at] = '0';
        return (struct text){p + at, room - at};
}

static void print_integer(struct build *b, const struct print_options *f, uint64_t u, bool negative, unsigned base,
                          uint32_t verb)
{
        struct build number = {.run = b->run};
        struct print_options plain = *f;
        size_t least = 1;
        struct text digits;

        plain.zero = false;
        if (f->has_precision && f->precision == 0 && u == 0) {
                build_repeat(b, ' ', f->has_width ? (size_t)f->width : 0);
                return;
        }
        if (f->has_precision)
                least = (size_t)f->precision;
        else if (f->zero && !f->minus && f->has_width)
                least = (size_t)f->width - (f->width > 0 && (negative || f->plus || f->space));
        digits = digits_of(b->run, u, base, least, verb == 'X');
        if (negative || f->plus || f->space)
                build_char(&number, negative ? '-' : f->plus ? '+' : ' ');
        if (verb == 'O')
                build_str(&number, "0o");
        if (f->sharp && (base != 8 || digits.p[0] != '0'))
                build_str(&number, base == 2 ? "0b" : base == 16 ? (verb == 'X' ? "0X" : "0x") : base == 8 ? "0" : "");
        build_text(&number, digits);
        pad(b, &plain, build_done(&number));
}

static void print_character(struct build *b, const struct print_options *f, uint64_t u, uint32_t verb)
{
        struct build text = {.run = b->run}, quoted = {.run = b->run};
        struct print_options plain = *f;

        build_rune(&text, u > 0x10FFFF ? UNICODE_BAD : (uint32_t)u);
        if (verb == 'c') {
                pad(b, f, build_done(&text));
                return;
        }
        if (verb == 'q') {
                print_quoted(&quoted, build_done(&text), '\'', f->plus);
                pad(b, f, build_done(&quoted));
                return;
        }
        build_str(&quoted, "U+");
        build_text(&quoted,
                   digits_of(b->run, u, 16, f->has_precision && f->precision > 4 ? (size_t)f->precision : 4, true));
        if (f->sharp && u <= 0x10FFFF && unicode_is_print((uint32_t)u)) {
                build_str(&quoted, " '");
                build_text(&quoted, build_done(&text));
                build_char(&quoted, '\'');
        }
        plain.zero = false;
        pad(b, &plain, build_done(&quoted));
}

static void print_int(struct build *b, struct print_options *f, struct value v, uint32_t verb)
{
        bool is_signed = v.type == VALUE_INT || v.type == VALUE_INT64, negative = is_signed && v.i < 0;
        uint64_t u = is_signed ? (uint64_t)v.i : v.u, size = negative ? 0 - u : u;

        switch (verb) {
        case 'v':
                if (f->go_syntax && !is_signed) {
                        struct print_options hex = *f;

                        hex.sharp = true;
                        print_integer(b, &hex, size, false, 16, 'x');
                        break;
                }
                print_integer(b, f, size, negative, 10, verb);
                break;
        case 'd': print_integer(b, f, size, negative, 10, verb); break;
        case 'b': print_integer(b, f, size, negative, 2, verb); break;
        case 'o':
        case 'O': print_integer(b, f, size, negative, 8, verb); break;
        case 'x':
        case 'X': print_integer(b, f, size, negative, 16, verb); break;
        case 'c':
        case 'q':
        case 'U': print_character(b, f, u, verb); break;
        default: bad_verb(b, f, v, verb);
        }
}

/* With "#" a point is always there, and %g keeps zeros up to six digits. */
static struct text with_point(struct run *r, struct text t, size_t digits)
{
        struct build b = {.run = r};
        size_t tail = 0, seen = 0;
        bool point = false;

        for (; tail < t.len && (t.p[tail] | 32) != 'e'; tail++) {
                point = point || t.p[tail] == '.';
                seen += t.p[tail] != '.' && (seen > 0 || t.p[tail] != '0');
        }
        build_add(&b, t.p, tail);
        if (!point)
                build_char(&b, '.');
        if (!point && tail == 1 && t.p[0] == '0')
                seen++;
        build_repeat(&b, '0', seen < digits ? digits - seen : 0);
        build_add(&b, t.p + tail, t.len - tail);
        return build_done(&b);
}

static void print_float(struct build *b, struct print_options *f, struct value v, uint32_t verb)
{
        bool fixed = verb == 'f' || verb == 'F' || verb == 'e' || verb == 'E';
        struct build number = {.run = b->run};
        struct print_options plain = *f;
        struct text t;
        char sign;

        if (verb == 0 || verb > 127 || !strchr("vbgGxXfFeE", (char)verb)) {
                bad_verb(b, f, v, verb);
                return;
        }
        number_write_float(&number, v.f,
                           verb == 'v'   ? 'g'
                           : verb == 'F' ? 'f'
                                         : (char)verb,
                           f->has_precision ? f->precision
                           : fixed          ? 6
                                            : -1);
        t = build_done(&number);
        sign = t.p[0] == '-' ? '-' : f->plus ? '+' : f->space ? ' ' : t.p[0] == '+' ? '+' : '\0';
        if (t.p[0] == '-' || t.p[0] == '+')
                t = (struct text){t.p + 1, t.len - 1};
        if (isnan(v.f) || isinf(v.f))
                plain.zero = false;
        else if (f->sharp && verb != 'x' && verb != 'X' && verb != 'b')
                t = with_point(b->run, t, fixed ? 0 : f->has_precision ? (size_t)f->precision : 6);
        if (sign && plain.zero && !f->minus && f->has_width && f->width > 0) {
                build_char(b, sign);
                plain.width--;
                pad(b, &plain, t);
                return;
        }
        number = (struct build){.run = b->run};
        if (sign)
                build_char(&number, sign);
        build_text(&number, t);
        pad(b, &plain, build_done(&number));
}

static void print_escape(struct build *b, uint32_t c, size_t size, unsigned char byte)
{
        static const char letters[] = "abtnvfr";
        char text[16];

        if (c >= 7 && c <= 13)
                snprintf(text, sizeof(text), "\\%c", letters[c - 7]);
        else if (c == UNICODE_BAD && size == 1)
                snprintf(text, sizeof(text), "\\x%02x", byte);
        else if (c < ' ' || c == 0x7f)
                snprintf(text, sizeof(text), "\\x%02x", c);
        else
                snprintf(text, sizeof(text), c < 0x10000 ? "\\u%04x" : "\\U%08x", c);
        build_str(b, text);
}

void print_quoted(struct build *b, struct text t, char quote, bool ascii_only)
{
        size_t size;

        build_char(b, quote);
        for (size_t i = 0; i < t.len; i += size) {
                uint32_t c;

                size = unicode_next(t.p + i, t.len - i, &c);
                if (c == (unsigned char)quote || c == '\\') {
                        build_char(b, '\\');
                        build_char(b, (char)c);
                } else if (unicode_is_print(c) && (c < 128 || !ascii_only) && !(c == UNICODE_BAD && size == 1))
                        build_add(b, t.p + i, size);
                else
                        print_escape(b, c, size, (unsigned char)t.p[i]);
        }
        build_char(b, quote);
}

static void print_hex(struct build *b, const struct print_options *f, struct text t, bool upper)
{
        struct build hex = {.run = b->run};
        struct print_options plain = *f;
        size_t len = f->has_precision && (size_t)f->precision < t.len ? (size_t)f->precision : t.len;
        const char *prefix = f->sharp ? upper ? "0X" : "0x" : "";

        for (size_t i = 0; i < len; i++) {
                if (i > 0 && f->space)
                        build_char(&hex, ' ');
                if (i == 0 || f->space)
                        build_str(&hex, prefix);
                build_char(&hex, (upper ? "0123456789ABCDEF" : "0123456789abcdef")[(unsigned char)t.p[i] >> 4]);
                build_char(&hex, (upper ? "0123456789ABCDEF" : "0123456789abcdef")[t.p[i] & 15]);
        }
        pad(b, &plain, build_done(&hex));
}

static bool can_be_raw(struct text t)
{
        uint32_t c;

        for (size_t i = 0, n; i < t.len; i += n) {
                n = unicode_next(t.p + i, t.len - i, &c);
                if ((c < ' ' && c != '\t') || c == '`' || c == 0x7f || c == 0xFEFF || (c == UNICODE_BAD && n == 1))
                        return false;
        }
        return true;
}

static struct text truncated(const struct print_options *f, struct text t)
{
        size_t at = 0;
        uint32_t c;

        if (!f->has_precision)
                return t;
        for (int n = f->precision; n > 0 && at < t.len; n--)
                at += unicode_next(t.p + at, t.len - at, &c);
        return (struct text){t.p, at};
}

static void print_string(struct build *b, struct print_options *f, struct value v, uint32_t verb)
{
        struct build quoted = {.run = b->run};
        struct text t = v.text;

        if (verb == 'x' || verb == 'X') {
                print_hex(b, f, t, verb == 'X');
                return;
        }
        if (verb != 'v' && verb != 's' && verb != 'q') {
                bad_verb(b, f, v, verb);
                return;
        }
        t = truncated(f, t);
        if (verb == 's' || (verb == 'v' && !f->go_syntax)) {
                pad(b, f, t);
                return;
        }
        if (f->sharp && can_be_raw(t)) {
                build_char(&quoted, '`');
                build_text(&quoted, t);
                build_char(&quoted, '`');
        } else
                print_quoted(&quoted, t, '"', f->plus);
        pad(b, f, build_done(&quoted));
}

/* Items of lists, maps and records, with what stands around them. */
static void print_members(struct build *b, struct print_options *f, struct value v, uint32_t verb, unsigned depth)
{
        bool is_list = v.type == VALUE_LIST || v.type == VALUE_STRINGS, is_record = v.type == VALUE_RECORD;
        size_t len = is_record ? v.record->len : value_len(v);

        if (f->go_syntax)
                build_str(b, value_type_name(v));
        else if (!is_list && !is_record)
                build_str(b, "map");
        build_char(b, f->go_syntax || is_record ? '{' : '[');
        for (size_t i = 0; i < len; i++) {
                const struct value_entry *e = is_list ? NULL : is_record ? &v.record->members[i] : &v.map->entries[i];

                if (i > 0)
                        build_str(b, f->go_syntax ? ", " : " ");
                if (e && is_record && (f->with_names || f->go_syntax)) {
                        build_text(b, e->key);
                        build_char(b, ':');
                } else if (e && !is_record) {
                        print_value(b, f, value_text(e->key), verb, depth + 1);
                        build_char(b, ':');
                }
                print_value(b, f, e ? e->value : v.list->items[i], verb, depth + 1);
        }
        build_char(b, f->go_syntax || is_record ? '}' : ']');
}

static void print_value(struct build *b, struct print_options *f, struct value v, uint32_t verb, unsigned depth)
{
        if (depth > RUN_NESTING_MAX)
                run_fail_bound(b->run, "the value is nested deeper than %d", RUN_NESTING_MAX);
        run_step(b->run, 1);
        switch (v.type) {
        case VALUE_NONE:
        case VALUE_NIL:
                if (depth > 0)
                        build_str(b, f->go_syntax ? "interface {}(nil)" : "<nil>");
                else if (verb == 'v')
                        pad_str(b, f, "<nil>");
                else
                        bad_verb(b, f, v, verb);
                break;
        case VALUE_NIL_POINTER: pad_str(b, f, "<nil>"); break;
        case VALUE_BOOL:
                if (verb == 't' || verb == 'v')
                        pad_str(b, f, v.flag ? "true" : "false");
                else
                        bad_verb(b, f, v, verb);
                break;
        case VALUE_INT:
        case VALUE_INT64:
        case VALUE_UINT8:
        case VALUE_UINT64: print_int(b, f, v, verb); break;
        case VALUE_FLOAT: print_float(b, f, v, verb); break;
        case VALUE_STRING:
        case VALUE_NUMBER: print_string(b, f, v, verb); break;
        case VALUE_TIME:
                if (f->go_syntax || (verb != 'v' && verb != 's' && verb != 'q'))
                        run_fail(b->run, "a date can be printed only with %%v, %%s or %%q; use its Format method");
                print_string(b, f, value_text(go_time_string(b->run, v.time)), verb);
                break;
        case VALUE_COUNT:
        case VALUE_SCRATCH: bad_verb(b, f, (struct value){.type = VALUE_NIL}, verb); break; /* an address, to Go */
        default: print_members(b, f, v, verb, depth);
        }
}

void print_arg(struct build *b, struct print_options *f, struct value v, uint32_t verb)
{
        if (verb == 'T') {
                const char *name = value_type_name(v);

                pad(b, f,
                    v.type == VALUE_NONE || v.type == VALUE_NIL ? TEXT("<nil>")
                                                                : truncated(f, (struct text){name, strlen(name)}));
                return;
        }
        if (verb == 'v' || verb == 'w') {
                f->go_syntax = f->sharp;
                f->sharp = false;
                f->with_names = f->plus;
                f->plus = false;
        }
        if (verb == 'w') { /* is for errors, and there are none here */
                bad_verb(b, f, v, verb);
                return;
        }
        if (v.type == VALUE_RECORD && v.record->is_pointer)
                build_char(b, '&');
        print_value(b, f, v, verb, 0);
}

void print_result(struct build *b, struct value v)
{
        struct print_options f = {.width = 0};

        if (v.type == VALUE_STRING || v.type == VALUE_NUMBER)
                build_text(b, v.text);
        else if (v.type == VALUE_NONE)
                build_str(b, "<no value>");
        else if (v.type == VALUE_COUNT || v.type == VALUE_SCRATCH)
                run_fail(b->run, "this value cannot be printed; range over it, or select a field");
        else
                print_value(b, &f, v, 'v', 0);
}

/* Nothing is the text "<no value>" to html, js and urlquery. */
static bool is_nothing(struct value v)
{
        return v.type == VALUE_NONE || v.type == VALUE_NIL;
}

static bool is_text(struct value v)
{
        return v.type == VALUE_STRING || v.type == VALUE_NUMBER;
}

void print_all(struct build *b, const struct value *args, size_t len)
{
        for (size_t i = 0; i < len; i++) {
                struct print_options f = {.width = 0};

                if (i > 0 && !is_text(args[i]) && !is_text(args[i - 1]))
                        build_char(b, ' ');
                print_arg(b, &f, args[i], 'v');
        }
}

void print_each(struct build *b, const struct value *args, size_t len)
{
        for (size_t i = 0; i < len; i++) {
                struct print_options f = {.width = 0};

                if (i > 0)
                        build_char(b, ' ');
                print_arg(b, &f, args[i], 'v');
        }
        build_char(b, '\n');
}

struct text print_text(struct run *r, const struct value *args, size_t len)
{
        struct build b = {.run = r};

        if (len == 1 && args[0].type == VALUE_STRING)
                return args[0].text;
        for (size_t i = 0; i < len; i++) {
                struct print_options f = {.width = 0};

                if (i > 0 && !is_text(args[i]) && !is_text(args[i - 1]) && !is_nothing(args[i]) &&
                    !is_nothing(args[i - 1]))
                        build_char(&b, ' ');
                if (is_nothing(args[i]))
                        build_str(&b, "<no value>");
                else
                        print_value(&b, &f, args[i], 'v', 0);
        }
        return build_done(&b);
}
