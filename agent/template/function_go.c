/* agent/template/function_go.c: Go's own functions. */
#include <string.h>

#include "agent/template/function.h"
#include "agent/template/print.h"
#include "agent/template/unicode.h"

enum basic { BASIC_OTHER, BASIC_BOOL, BASIC_INT, BASIC_UINT, BASIC_FLOAT, BASIC_TEXT };

static enum basic basic_of(struct value v)
{
        switch (v.type) {
        case VALUE_BOOL: return BASIC_BOOL;
        case VALUE_INT:
        case VALUE_INT64: return BASIC_INT;
        case VALUE_UINT8:
        case VALUE_UINT64: return BASIC_UINT;
        case VALUE_FLOAT: return BASIC_FLOAT;
        case VALUE_STRING:
        case VALUE_NUMBER: return BASIC_TEXT;
        default: return BASIC_OTHER;
        }
}

static bool is_nothing(struct value v)
{
        return v.type == VALUE_NONE || v.type == VALUE_NIL;
}

_Noreturn static void different_types(struct run *r, struct value a, struct value b)
{
        run_fail(r, "%s and %s cannot be compared%s", value_type_name(a), value_type_name(b),
                 a.type == VALUE_NUMBER || b.type == VALUE_NUMBER
                         ? "; a number in a secret compares as a string: write it as \"8080\""
                         : "");
}

struct value function_not(struct run *r, struct value *a, size_t len)
{
        (void)r;
        (void)len;
        return value_bool(!value_truth(a[0]));
}

static int compare_mixed(struct value a, struct value b) /* an int and an unsigned one */
{
        if (basic_of(a) == BASIC_UINT)
                return -compare_mixed(b, a);
        return a.i < 0 || (uint64_t)a.i < b.u ? -1 : (uint64_t)a.i > b.u;
}

static bool are_mixed(enum basic a, enum basic b)
{
        return (a == BASIC_INT && b == BASIC_UINT) || (a == BASIC_UINT && b == BASIC_INT);
}

static bool equal(struct run *r, struct value a, struct value b)
{
        enum basic ka = basic_of(a), kb = basic_of(b);

        run_check_time(r);
        if (are_mixed(ka, kb))
                return compare_mixed(a, b) == 0;
        if (ka != kb && (is_nothing(a) || is_nothing(b)))
                return false;
        if (ka != kb)
                different_types(r, a, b);
        switch (ka) {
        case BASIC_BOOL: return a.flag == b.flag;
        case BASIC_INT:
        case BASIC_UINT: return a.u == b.u;
        case BASIC_FLOAT: return a.f == b.f;
        case BASIC_TEXT: return text_compare(a.text, b.text) == 0;
        default: break;
        }
        if (value_is_nil(a) || value_is_nil(b))
                return value_is_nil(a) == value_is_nil(b);
        if (a.type == VALUE_TIME || b.type == VALUE_TIME)
                run_fail(r, "dates cannot be compared this way; use their methods Equal, Before and After");
        run_fail(r, "lists and maps cannot be compared; compare their len or their toJSON output");
}

static bool less(struct run *r, struct value a, struct value b)
{
        enum basic ka = basic_of(a), kb = basic_of(b);

        if (are_mixed(ka, kb))
                return compare_mixed(a, b) < 0;
        if (ka == BASIC_OTHER || kb == BASIC_OTHER || ka == BASIC_BOOL)
                run_fail(r, "missing values, booleans, lists and maps cannot be ordered");
        if (ka != kb)
                different_types(r, a, b);
        switch (ka) {
        case BASIC_INT: return a.i < b.i;
        case BASIC_UINT: return a.u < b.u;
        case BASIC_FLOAT: return a.f < b.f;
        default: return text_compare(a.text, b.text) < 0;
        }
}

struct value function_eq(struct run *r, struct value *a, size_t len)
{
        if (len < 2)
                run_fail(r, "missing argument for comparison");
        for (size_t i = 1; i < len; i++)
                if (equal(r, a[0], a[i]))
                        return value_bool(true);
        return value_bool(false);
}

struct value function_ne(struct run *r, struct value *a, size_t len)
{
        (void)len;
        return value_bool(!equal(r, a[0], a[1]));
}

struct value function_lt(struct run *r, struct value *a, size_t len)
{
        (void)len;
        return value_bool(less(r, a[0], a[1]));
}

struct value function_le(struct run *r, struct value *a, size_t len)
{
        (void)len;
        return value_bool(less(r, a[0], a[1]) || equal(r, a[0], a[1]));
}

struct value function_gt(struct run *r, struct value *a, size_t len)
{
        (void)len;
        return value_bool(!less(r, a[0], a[1]) && !equal(r, a[0], a[1]));
}

struct value function_ge(struct run *r, struct value *a, size_t len)
{
        (void)len;
        return value_bool(!less(r, a[0], a[1]));
}

static bool is_list(struct value v)
{
        return v.type == VALUE_LIST || v.type == VALUE_STRINGS;
}

static bool is_map(struct value v)
{
        return v.type == VALUE_MAP || v.type == VALUE_STRING_MAP;
}

struct value function_len(struct run *r, struct value *a, size_t len)
{
        (void)len;
        if (basic_of(a[0]) != BASIC_TEXT && !is_list(a[0]) && !is_map(a[0]) && a[0].type != VALUE_COUNT)
                run_fail(r, "%s has no length", is_nothing(a[0]) ? "a missing value" : value_type_name(a[0]));
        return value_int((int64_t)value_len(a[0]));
}

static size_t position(struct run *r, struct value v, size_t most)
{
        enum basic kind = basic_of(v);

        if (kind != BASIC_INT && kind != BASIC_UINT)
                run_fail(r, "an index must be an integer, got %s", value_type_name(v));
        if ((kind == BASIC_INT && v.i < 0) || v.u > most)
                run_fail(r, "index out of range: the length is %zu", most);
        return (size_t)v.u;
}

static struct value item_of(struct run *r, struct value of, struct value key)
{
        const struct value *found;
        size_t at;

        run_check_time(r);
        if (is_map(of)) {
                if (key.type != VALUE_STRING)
                        run_fail(r, "a map key must be a string, got %s", value_type_name(key));
                found = value_find(of.map, key.text);
                return found ? run_miss_null(r, of, *found) : run_miss(r, of, key.text);
        }
        if (!is_list(of) && basic_of(of) != BASIC_TEXT)
                run_fail(r, "%s cannot be indexed", is_nothing(of) ? "a missing value" : value_type_name(of));
        at = position(r, key, value_len(of));
        if (at == value_len(of))
                run_fail(r, "index out of range: the length is %zu", at);
        return is_list(of) ? of.list->items[at]
                           : (struct value){.type = VALUE_UINT8, .u = (unsigned char)of.text.p[at]};
}

struct value function_index(struct run *r, struct value *a, size_t len)
{
        struct value v = a[0];

        if (is_nothing(v))
                run_fail(r, "a missing value cannot be indexed");
        for (size_t i = 1; i < len; i++)
                v = item_of(r, v, a[i]);
        return v;
}

struct value function_slice(struct run *r, struct value *a, size_t len)
{
        size_t most = value_len(a[0]), from = len > 1 ? position(r, a[1], most) : 0,
               to = len > 2 ? position(r, a[2], most) : most;
        struct value part = a[0];

        if (!is_list(part) && basic_of(part) != BASIC_TEXT)
                run_fail(r, "%s cannot be sliced", is_nothing(part) ? "a missing value" : value_type_name(part));
        if (len > 4 || (len == 4 && !is_list(part)))
                run_fail(r, "too many slice indexes");
        if (from > to || (len == 4 && position(r, a[3], most) < to))
                run_fail(r, "the slice ends before it begins");
        if (is_list(part)) {
                part = value_list(r, a[0].type, 0);
                part.list->items = a[0].list->items + from;
                part.list->len = part.list->room = to - from;
                return part;
        }
        part.text = (struct text){part.text.p + from, to - from};
        return part;
}

struct value function_print(struct run *r, struct value *a, size_t len)
{
        struct build b = {.run = r};

        print_all(&b, a, len);
        return value_text(build_done(&b));
}

struct value function_println(struct run *r, struct value *a, size_t len)
{
        struct build b = {.run = r};

        print_each(&b, a, len);
        return value_text(build_done(&b));
}

struct value function_printf(struct run *r, struct value *a, size_t len)
{
        struct build b = {.run = r};

        print_format(&b, a[0].text, a + 1, len - 1);
        return value_text(build_done(&b));
}

struct value function_html(struct run *r, struct value *a, size_t len)
{
        struct text t = print_text(r, a, len);
        struct build b = {.run = r};

        for (size_t i = 0; i < t.len; i++) {
                switch (t.p[i]) {
                case '\0': build_str(&b, "\xEF\xBF\xBD"); break;
                case '"': build_str(&b, "&#34;"); break;
                case '\'': build_str(&b, "&#39;"); break;
                case '&': build_str(&b, "&amp;"); break;
                case '<': build_str(&b, "&lt;"); break;
                case '>': build_str(&b, "&gt;"); break;
                default: build_char(&b, t.p[i]);
                }
        }
        return value_text(build_done(&b));
}

static void hex_escape(struct build *b, const char *prefix, uint32_t c, unsigned digits)
{
        build_str(b, prefix);
        for (unsigned i = digits; i > 0; i--)
                build_char(b, "0123456789ABCDEF"[c >> (i - 1) * 4 & 15]);
}

struct value function_js(struct run *r, struct value *a, size_t len)
{
        struct text t = print_text(r, a, len);
        struct build b = {.run = r};
        size_t size;
        uint32_t c;

        for (size_t i = 0; i < t.len; i += size) {
                size = unicode_next(t.p + i, t.len - i, &c);
                if (c == '\\' || c == '\'' || c == '"') {
                        build_char(&b, '\\');
                        build_char(&b, (char)c);
                } else if (c < ' ' || c == '<' || c == '>' || c == '&' || c == '=')
                        hex_escape(&b, "\\u", c, 4);
                else if (c < 128 || unicode_is_print(c))
                        build_add(&b, t.p + i, size);
                else
                        hex_escape(&b, "\\u", c, c > 0xFFFFF ? 6 : c > 0xFFFF ? 5 : 4);
        }
        return value_text(build_done(&b));
}

struct value function_urlquery(struct run *r, struct value *a, size_t len)
{
        struct text t = print_text(r, a, len);
        struct build b = {.run = r};

        for (size_t i = 0; i < t.len; i++) {
                char c = t.p[i];

                if ((c >= '0' && c <= '9') || ((c | 32) >= 'a' && (c | 32) <= 'z') || (c && strchr("-_.~", c)))
                        build_char(&b, c);
                else if (c == ' ')
                        build_char(&b, '+');
                else
                        hex_escape(&b, "%", (unsigned char)c, 2);
        }
        return value_text(build_done(&b));
}
