/* agent/template/function_text.c: texts, taken apart and put together. */
#include <string.h>

#include "agent/template/function.h"
#include "agent/template/unicode.h"

static struct value each_rune(struct run *r, struct text t, uint32_t (*change)(uint32_t))
{
        struct build b = {.run = r};
        size_t size;
        uint32_t c;

        for (size_t i = 0; i < t.len; i += size) {
                size = unicode_next(t.p + i, t.len - i, &c);
                build_rune(&b, change(c));
        }
        return value_text(build_done(&b));
}

struct value function_to_lower(struct run *r, struct value *a, size_t len)
{
        (void)len;
        return each_rune(r, a[0].text, unicode_lower);
}

struct value function_to_upper(struct run *r, struct value *a, size_t len)
{
        (void)len;
        return each_rune(r, a[0].text, unicode_upper);
}

/* Changes only the first cased letter of each word, as cases.Title of golang.org/x/text does with NoLower. */
struct value function_to_title(struct run *r, struct value *a, size_t len)
{
        enum unicode_word previous = UNICODE_WORD_BREAK;
        struct text t = a[0].text;
        struct build b = {.run = r};
        bool inside = false;
        size_t size;
        uint32_t c;

        (void)len;
        for (size_t i = 0; i < t.len; i += size) {
                enum unicode_word role;

                size = unicode_next(t.p + i, t.len - i, &c);
                role = unicode_word_role(c);
                if (role != UNICODE_WORD_CASED || inside)
                        build_add(&b, t.p + i, size);
                else if (unicode_long_title(c))
                        build_str(&b, unicode_long_title(c));
                else
                        build_rune(&b, unicode_title(c));
                if (role == UNICODE_WORD_CASED)
                        inside = true;
                else if (role == UNICODE_WORD_BREAK || (role == UNICODE_WORD_MIDDLE && previous == role))
                        inside = false;
                previous = role;
        }
        return value_text(build_done(&b));
}

static bool in_set(struct run *r, struct text set, uint32_t c)
{
        size_t size;
        uint32_t one;

        for (size_t i = 0; i < set.len; i += size) {
                run_check_time_at(r, i + 4);
                size = unicode_next(set.p + i, set.len - i, &one);
                if (one == c)
                        return true;
        }
        return false;
}

/* set.p NULL: white space. */
static struct text trimmed(struct run *r, struct text t, struct text set)
{
        size_t size;
        uint32_t c;

        while (t.len) {
                run_check_time_at(r, t.len);
                size = unicode_next(t.p, t.len, &c);
                if (!(set.p ? in_set(r, set, c) : unicode_is_space(c)))
                        break;
                t = (struct text){t.p + size, t.len - size};
        }
        while (t.len) {
                run_check_time_at(r, t.len);
                size = 1;
                while (size < t.len && size < 4 && ((unsigned char)t.p[t.len - size] & 0xC0) == 0x80)
                        size++;
                if (unicode_next(t.p + t.len - size, size, &c) != size) {
                        size = 1;
                        c = UNICODE_BAD;
                }
                if (!(set.p ? in_set(r, set, c) : unicode_is_space(c)))
                        break;
                t.len -= size;
        }
        return t;
}

struct value function_trim(struct run *r, struct value *a, size_t len)
{
        (void)len;
        return value_text(trimmed(r, a[1].text, a[0].text));
}

struct value function_trim_space(struct run *r, struct value *a, size_t len)
{
        (void)len;
        return value_text(trimmed(r, a[0].text, (struct text){NULL, 0}));
}

struct value function_trim_prefix(struct run *r, struct value *a, size_t len)
{
        struct text prefix = a[0].text, t = a[1].text;

        (void)r;
        (void)len;
        if (t.len >= prefix.len && memcmp(t.p, prefix.p, prefix.len) == 0)
                t = (struct text){t.p + prefix.len, t.len - prefix.len};
        return value_text(t);
}

struct value function_trim_suffix(struct run *r, struct value *a, size_t len)
{
        struct text suffix = a[0].text, t = a[1].text;

        (void)r;
        (void)len;
        if (t.len >= suffix.len && memcmp(t.p + t.len - suffix.len, suffix.p, suffix.len) == 0)
                t.len -= suffix.len;
        return value_text(t);
}

/* Return: the piece up to `separator`, or, for an empty one, up to the next character; *t is what is left, its p NULL at the end. */
static struct text next_piece(struct text *t, struct text separator)
{
        const char *found = separator.len ? text_find(*t, separator) : NULL;
        struct text piece = *t;
        uint32_t c;

        if (separator.len == 0) {
                piece.len = unicode_next(t->p, t->len, &c);
                found = piece.len < t->len ? t->p + piece.len : NULL;
        } else if (found)
                piece.len = (size_t)(found - t->p);
        if (found)
                *t = (struct text){found + separator.len, t->len - piece.len - separator.len};
        else
                *t = (struct text){NULL, 0};
        return piece;
}

struct value function_replace_all(struct run *r, struct value *a, size_t len)
{
        struct text from = a[0].text, to = a[1].text, t = a[2].text;
        struct build b = {.run = r};

        (void)len;
        if (from.len == 0)
                build_text(&b, to);
        while (t.p && (t.len || from.len)) {
                build_text(&b, next_piece(&t, from));
                run_step(r, 1);
                if (t.p || from.len == 0)
                        build_text(&b, to);
        }
        return value_text(build_done(&b));
}

struct value function_indent(struct run *r, struct value *a, size_t len)
{
        struct text t = a[1].text;
        struct build b = {.run = r};

        (void)len;
        if (a[0].i < 0)
                run_fail(r, "the number of spaces is negative");
        for (size_t i = 0; i < t.len; i++) {
                if (t.p[i] != '\n' && (i == 0 || t.p[i - 1] == '\n'))
                        build_repeat(&b, ' ', (size_t)a[0].i);
                build_char(&b, t.p[i]);
        }
        return value_text(build_done(&b));
}

struct value function_split_exactly(struct run *r, struct text t, struct text separator)
{
        struct value made = value_list(r, VALUE_STRINGS, 0);

        if (t.len == 0 && separator.len > 0)
                value_append(r, made, value_text(TEXT("")));
        for (bool more = t.len > 0; more; more = t.p != NULL) {
                value_append(r, made, value_text(next_piece(&t, separator)));
                run_step(r, 1);
        }
        return made;
}

struct value function_split(struct run *r, struct value *a, size_t len)
{
        struct text t = trimmed(r, a[1].text, (struct text){NULL, 0});

        (void)len;
        return t.len > 0 ? function_split_exactly(r, t, a[0].text) : value_list(r, VALUE_STRINGS, 0);
}

struct value function_split_to_map(struct run *r, struct value *a, size_t len)
{
        struct text t = trimmed(r, a[2].text, (struct text){NULL, 0});
        struct value made = value_map(r, VALUE_STRING_MAP);
        bool any = t.len > 0;

        (void)len;
        while (any && t.p) {
                struct text pair = next_piece(&t, a[0].text);
                const char *middle = text_find(pair, a[1].text);
                size_t key_len = middle ? (size_t)(middle - pair.p) : 0;

                run_step(r, 1);
                if (middle)
                        value_set(
                                r, made.map, (struct text){pair.p, key_len},
                                value_text((struct text){middle + a[1].text.len, pair.len - key_len - a[1].text.len}));
        }
        return made;
}

struct value function_join(struct run *r, struct value *a, size_t len)
{
        struct build b = {.run = r};

        (void)len;
        for (size_t i = 0; i < a[1].list->len; i++) {
                run_step(r, 1);
                if (i > 0)
                        build_text(&b, a[0].text);
                build_text(&b, a[1].list->items[i].text);
        }
        return value_text(build_done(&b));
}

struct value function_execute_template(struct run *r, struct value *a, size_t len)
{
        if (len > 2)
                run_fail(r, "expected a name and one value");
        return r->execute(r, a[0].text, len > 1 ? value_plain(a[1]) : (struct value){.type = VALUE_NONE});
}
