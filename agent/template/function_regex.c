/* agent/template/function_regex.c: the template functions that search for regular expressions and replace their matches. */
#include <string.h>

#include "agent/template/function.h"
#include "agent/template/number.h"
#include "agent/template/regex.h"
#include "agent/template/unicode.h"

/* The successive matches of one pattern in one string. */
struct search {
        struct run *run;
        struct regex *regex;
        struct text subject;
        size_t next;     /* where to search */
        size_t last_end; /* of the previous match; SIZE_MAX: none */
};

static bool is_late(void *run)
{
        return run_is_late(run);
}

/* Return: 0, or -EBADMSG if Go refuses the pattern too. Fails the run if a limit is reached. */
static int try_search(struct run *r, struct text pattern, struct text subject, bool with_groups, struct search *ret,
                      struct regex_error *ret_error)
{
        const struct regex_limits limits = {.arena = r->arena, .is_late = is_late, .context = r};
        int got;

        *ret = (struct search){.run = r, .subject = subject.len ? subject : TEXT(""), .last_end = SIZE_MAX};
        got = regex_compile(&limits, pattern, with_groups, &ret->regex, ret_error);
        run_check_time(r);
        if (got == -ENOMEM)
                run_fail_bound(r, "the template needs more than %zu MiB of memory", RUN_MEMORY_MAX >> 20);
        if (got < 0 && got != -EBADMSG)
                run_fail_bound(r, "the regular expression is too large: %s", ret_error->why);
        return got;
}

static struct search search_begin(struct run *r, struct text pattern, struct text subject, bool with_groups)
{
        struct regex_error error;
        struct search s;

        if (try_search(r, pattern, subject, with_groups, &s, &error) < 0)
                run_fail(r, "invalid regular expression at byte %zu: %s", error.offset + 1, error.why);
        return s;
}

/* As in Go, an empty match directly after another match does not count. */
static bool search_next(struct search *s)
{
        while (s->next <= s->subject.len) {
                bool is_found = regex_search(s->regex, s->subject, s->next) > 0, counts;
                struct text whole;
                uint32_t c;

                run_step(s->run, 1); /* This also fails the run if the search was cut short. */
                if (!is_found)
                        return false;
                whole = regex_group(s->regex, 0);
                s->next = (size_t)(whole.p - s->subject.p) + whole.len;
                counts = s->next != s->last_end;
                s->last_end = s->next;
                if (whole.len == 0 && s->next == s->subject.len)
                        s->next++;
                else if (whole.len == 0)
                        s->next += unicode_next(s->subject.p + s->next, s->subject.len - s->next, &c);
                if (counts)
                        return true;
        }
        return false;
}

static struct text named_group(const struct search *s, struct text name)
{
        uint64_t number;

        if ((name.p[0] != '0' || name.len == 1) && name.len < 10 && number_read_uint(name, 10, &number) == 0)
                return regex_group(s->regex, number);
        run_step(s->run, 1);
        return regex_named_group(s->regex, name);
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
        struct search s = search_begin(r, pattern, subject, expands && text_find(by, TEXT("$")));
        const char *rest = s.subject.p;
        struct build b = {.run = r};

        while (search_next(&s)) {
                struct text whole = regex_group(s.regex, 0);

                build_add(&b, rest, (size_t)(whole.p - rest));
                if (expands)
                        expand(&s, &b, by);
                else
                        build_text(&b, by);
                rest = whole.p + whole.len;
        }
        build_add(&b, rest, (size_t)(s.subject.p + s.subject.len - rest));
        return value_text(build_done(&b));
}

struct value function_regex_match(struct run *r, struct value *a, size_t len)
{
        struct search s = search_begin(r, a[0].text, a[1].text, false);

        (void)len;
        return value_bool(search_next(&s));
}

/* Sprig's regexMatch ignores the error of an invalid pattern. */
struct value function_sprig_regex_match(struct run *r, struct value *a, size_t len)
{
        struct regex_error unused;
        struct search s;

        (void)len;
        return value_bool(try_search(r, a[0].text, a[1].text, false, &s, &unused) == 0 && search_next(&s));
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
        struct search s = search_begin(r, a[0].text, a[1].text, false);

        (void)len;
        return value_text(search_next(&s) ? regex_group(s.regex, 0) : TEXT(""));
}

/* pattern string count; a negative count means all */
struct value function_sprig_regex_find_all(struct run *r, struct value *a, size_t len)
{
        struct search s = search_begin(r, a[0].text, a[1].text, false);
        struct value found = value_list(r, VALUE_STRINGS, 0);

        (void)len;
        while ((int64_t)found.list->len != a[2].i && search_next(&s))
                value_append(r, found, value_text(regex_group(s.regex, 0)));
        found.list->is_nil = found.list->len == 0;
        return found;
}
