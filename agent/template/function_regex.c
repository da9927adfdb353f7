/*
 * agent/template/function_regex.c: regular expressions with the semantics of Go's regexp package, matched by PCRE2.
 *
 * PCRE2 allocates from the execution's arena. Its memory therefore counts against the limit and is wiped, and nothing has to
 * be freed when the execution fails.
 */
#define PCRE2_CODE_UNIT_WIDTH 8
#include <pcre2.h>
#include <string.h>

#include "agent/template/arena.h"
#include "agent/template/function.h"
#include "agent/template/number.h"
#include "agent/template/regex_syntax.h"
#include "agent/template/unicode.h"
#include "common/secret.h"
#include "common/utf8.h"

#define MATCH_LIMIT 10000000 /* backtracking points for one starting position */

/* The successive matches of one pattern in one string. */
struct search {
        struct run *run;
        pcre2_code *code;
        pcre2_match_context *context;
        pcre2_match_data *data;
        struct value names;
        struct text original;
        struct text subject; /* the original, with U+FFFD for each byte that is not UTF-8, which is how Go reads it */
        uint32_t *offsets;   /* for each offset in subject, that in original; NULL if they are the same */
        size_t next;         /* where to search in subject */
        size_t last_end;     /* of the previous match in subject; SIZE_MAX: none */
};

static void *allocate(size_t size, void *arena)
{
        return arena_take(arena, size);
}

static void release(void *memory, void *arena)
{
        (void)memory;
        (void)arena;
}

/* The match limit restarts at each position and does not count characters, so only the clock bounds a search. */
static int on_callout(pcre2_callout_block *block, void *run)
{
        (void)block;
        return run_is_late(run) ? PCRE2_ERROR_CALLOUT : 0;
}

/* PCRE2 leaves parts of the pattern on the stack, and before 10.41 also parts of the subject. */
__attribute__((noinline)) static void wipe_stack(void)
{
        char stack[48 * 1024];

        secret_wipe(stack, sizeof(stack));
}

static void *check_memory(struct run *r, void *allocated)
{
        if (!allocated)
                run_fail_bound(r, "the template needs more than %zu MiB of memory", RUN_MEMORY_MAX >> 20);
        return allocated;
}

static void compile(struct search *s, struct text pattern)
{
        struct run *r = s->run;
        struct text translated = regex_translate(r, pattern, &s->names);
        pcre2_general_context *memory = check_memory(r, pcre2_general_context_create(allocate, release, r->arena));
        pcre2_compile_context *context = check_memory(r, pcre2_compile_context_create(memory));
        PCRE2_UCHAR message[128];
        PCRE2_SIZE offset;
        int error;

        pcre2_set_newline(context, PCRE2_NEWLINE_LF);
        s->code = pcre2_compile((PCRE2_SPTR)translated.p, translated.len,
                                PCRE2_UTF | PCRE2_DOLLAR_ENDONLY | PCRE2_ALT_CIRCUMFLEX | PCRE2_AUTO_CALLOUT, &error,
                                &offset, context);
        wipe_stack();
        if (!s->code) {
                pcre2_get_error_message(error, message, sizeof(message));
                run_fail(r, "invalid regular expression: %s", (const char *)message);
        }
        s->data = check_memory(r, pcre2_match_data_create_from_pattern(s->code, memory));
        s->context = check_memory(r, pcre2_match_context_create(memory));
        pcre2_set_match_limit(s->context, MATCH_LIMIT);
        pcre2_set_callout(s->context, on_callout, r);
}

static void repair_subject(struct search *s)
{
        struct build b = {.run = s->run};
        struct text t = s->original;
        uint32_t c;

        for (size_t i = 0; i < t.len;) {
                i += unicode_next(t.p + i, t.len - i, &c);
                build_rune(&b, c);
        }
        s->subject = build_done(&b);
        s->offsets = run_take(s->run, (b.len + 1) * sizeof(*s->offsets));
        for (size_t i = 0, at = 0; i < t.len;) {
                run_check_time_at(s->run, i);
                i += unicode_next(t.p + i, t.len - i, &c);
                at += unicode_next(b.p + at, b.len - at, &c);
                s->offsets[at] = (uint32_t)i;
        }
}

static struct search search_begin(struct run *r, struct text pattern, struct text subject)
{
        struct search s = {.run = r, .original = subject.len ? subject : TEXT(""), .last_end = SIZE_MAX};

        compile(&s, pattern);
        s.subject = s.original;
        if (!utf8_is_valid(s.subject.p, s.subject.len))
                repair_subject(&s);
        return s;
}

static bool match(struct search *s)
{
        int found = pcre2_match(s->code, (PCRE2_SPTR)s->subject.p, s->subject.len, s->next, PCRE2_NO_UTF_CHECK, s->data,
                                s->context);

        if (PCRE2_MINOR < 41)
                wipe_stack();
        run_step(s->run, 1);
        if (found < 0 && found != PCRE2_ERROR_NOMATCH)
                run_fail_bound(s->run, "the regular expression needs too much %s for this string; simplify it",
                               found == PCRE2_ERROR_MATCHLIMIT ? "backtracking" : "memory");
        return found >= 0;
}

/* As in Go, an empty match directly after another match does not count. */
static bool search_next(struct search *s)
{
        while (s->next <= s->subject.len && match(s)) {
                const PCRE2_SIZE *found = pcre2_get_ovector_pointer(s->data);
                bool counts = found[1] != s->last_end;
                uint32_t c;

                s->next = s->last_end = found[1];
                if (found[0] == found[1] && s->next == s->subject.len)
                        s->next++;
                else if (found[0] == found[1])
                        s->next += unicode_next(s->subject.p + s->next, s->subject.len - s->next, &c);
                if (counts)
                        return true;
        }
        return false;
}

/* Return: a part of the original string; its p is NULL if there is no such group, or if the group took no part in the match. */
static struct text group(const struct search *s, uint64_t number)
{
        const PCRE2_SIZE *found = pcre2_get_ovector_pointer(s->data);
        size_t from, to;

        if (number > s->names.list->len || found[2 * number] == PCRE2_UNSET)
                return (struct text){NULL, 0};
        from = s->offsets ? s->offsets[found[2 * number]] : found[2 * number];
        to = s->offsets ? s->offsets[found[2 * number + 1]] : found[2 * number + 1];
        return (struct text){s->original.p + from, to - from};
}

static struct text named_group(const struct search *s, struct text name)
{
        uint64_t number;

        if ((name.p[0] != '0' || name.len == 1) && name.len < 10 && number_read_uint(name, 10, &number) == 0)
                return group(s, number);
        run_step(s->run, s->names.list->len / 4 + 1);
        for (size_t i = 0; i < s->names.list->len; i++)
                if (text_compare(s->names.list->items[i].text, name) == 0 && group(s, i + 1).p)
                        return group(s, i + 1);
        return (struct text){NULL, 0};
}

/* Parses "$name" or "${name}". The name is as long as possible, so $1x is ${1x}. Return: the bytes used; 0 if it is neither. */
static size_t parse_reference(struct run *r, struct text t, struct text *ret_name)
{
        bool has_braces = t.len > 1 && t.p[1] == '{';
        size_t from = has_braces ? 2 : 1, end = from, size;
        uint32_t c;

        while ((size = unicode_next(t.p + end, t.len - end, &c)) > 0 &&
               (unicode_is_letter(c) || unicode_is_digit(c) || c == '_')) {
                run_check_time_at(r, end);
                end += size;
        }
        *ret_name = (struct text){t.p + from, end - from};
        if (end == from || (has_braces && (end == t.len || t.p[end] != '}')))
                return 0;
        return end + has_braces;
}

static void expand(const struct search *s, struct build *b, struct text t)
{
        const char *dollar;

        while ((dollar = text_find(t, TEXT("$"))) != NULL) {
                struct text name;
                size_t used;

                run_step(s->run, 1);
                build_add(b, t.p, (size_t)(dollar - t.p));
                t = (struct text){dollar, t.len - (size_t)(dollar - t.p)};
                used = parse_reference(s->run, t, &name);
                build_text(b, used > 0 ? named_group(s, name) : TEXT("$"));
                if (used == 0)
                        used = t.len > 1 && t.p[1] == '$' ? 2 : 1;
                t = (struct text){t.p + used, t.len - used};
        }
        build_text(b, t);
}

static struct value replace_all(struct run *r, struct text pattern, struct text subject, struct text by, bool expands)
{
        struct search s = search_begin(r, pattern, subject);
        const char *rest = s.original.p;
        struct build b = {.run = r};

        while (search_next(&s)) {
                struct text whole = group(&s, 0);

                build_add(&b, rest, (size_t)(whole.p - rest));
                if (expands)
                        expand(&s, &b, by);
                else
                        build_text(&b, by);
                rest = whole.p + whole.len;
        }
        build_add(&b, rest, (size_t)(s.original.p + s.original.len - rest));
        return value_text(build_done(&b));
}

struct value function_regex_match(struct run *r, struct value *a, size_t len)
{
        struct search s = search_begin(r, a[0].text, a[1].text);

        (void)len;
        return value_bool(search_next(&s));
}

struct value function_regex_replace_all(struct run *r, struct value *a, size_t len)
{
        (void)len;
        return replace_all(r, a[0].text, a[2].text, a[1].text, true);
}

/* Sprig's functions take the string before the replacement. */
struct value function_sprig_regex_replace_all(struct run *r, struct value *a, size_t len)
{
        (void)len;
        return replace_all(r, a[0].text, a[1].text, a[2].text, true);
}

struct value function_sprig_regex_replace_all_literal(struct run *r, struct value *a, size_t len)
{
        (void)len;
        return replace_all(r, a[0].text, a[1].text, a[2].text, false);
}

struct value function_sprig_regex_find(struct run *r, struct value *a, size_t len)
{
        struct search s = search_begin(r, a[0].text, a[1].text);

        (void)len;
        return value_text(search_next(&s) ? group(&s, 0) : TEXT(""));
}

/* pattern string count; a negative count means all */
struct value function_sprig_regex_find_all(struct run *r, struct value *a, size_t len)
{
        struct search s = search_begin(r, a[0].text, a[1].text);
        struct value found = value_list(r, VALUE_STRINGS, 0);

        (void)len;
        while ((int64_t)found.list->len != a[2].i && search_next(&s))
                value_append(r, found, value_text(group(&s, 0)));
        found.list->is_nil = found.list->len == 0;
        return found;
}
