/*
 * tests/verify/fuzz/fuzz_regex.c: regular expressions in templates, from parsing to the matches.
 * The input is a pattern, a line break, and the string to search. `make compat` compares results with Go's.
 */
#include <errno.h>
#include <string.h>

#include "agent/template/arena.h"
#include "agent/template/function.h"
#include "common/mem.h"
#include "common/utf8.h"
#include "tests/verify/fuzz/fuzz.h"

#define VALUE    "tHeVaLuE" /* Patterns in the corpus contain this, and no error may quote it. */
#define CPU_MSEC 50         /* A check that reaches a limit is abandoned, so a slow machine cannot fail it. */

typedef void (*check_fn)(struct run *r, struct text pattern, struct text subject);

static struct template *template; /* Errors take their name from it. */

static bool is_same(struct text a, struct text b)
{
        return text_compare(a, b) == 0;
}

static struct text enclose(struct run *r, const char *before, struct text t, const char *after)
{
        struct build b = {.run = r};

        build_str(&b, before);
        build_text(&b, t);
        build_str(&b, after);
        return build_done(&b);
}

static bool matches(struct run *r, struct text pattern, struct text subject)
{
        return function_regex_match(r, (struct value[]){value_text(pattern), value_text(subject)}, 2).flag;
}

static struct text replace(struct run *r, struct text pattern, struct text by, struct text subject)
{
        struct value arguments[] = {value_text(pattern), value_text(by), value_text(subject)};

        return function_regex_replace_all(r, arguments, 3).text;
}

/* The functions agree with each other, and their matches are parts of the string, in order and without overlap. */
static void check_matches(struct run *r, struct text pattern, struct text subject)
{
        struct value arguments[] = {value_text(pattern), value_text(subject), value_int(-1)};
        const struct value_list *all = function_sprig_regex_find_all(r, arguments, 3).list;
        const char *rest = subject.p;
        size_t matched_len = 0;

        for (size_t i = 0; i < all->len && subject.len > 0; i++) {
                struct text found = all->items[i].text;

                must(found.p >= rest && found.p + found.len <= subject.p + subject.len);
                must(!utf8_is_valid(subject.p, subject.len) || utf8_is_valid(found.p, found.len));
                rest = found.p + found.len;
                matched_len += found.len;
        }
        must(matches(r, pattern, subject) == (all->len > 0));
        must(is_same(function_sprig_regex_find(r, arguments, 2).text, all->len > 0 ? all->items[0].text : TEXT("")));
        must(is_same(replace(r, pattern, TEXT("${0}"), subject), subject));
        must(replace(r, pattern, TEXT("$$"), subject).len == subject.len - matched_len + all->len);
        (void)replace(r, pattern, subject, subject); /* This reaches the parser of "$name". */
}

/* Parentheses around a pattern change no match. */
static void check_enclosing_group(struct run *r, struct text pattern, struct text subject)
{
        struct text expected = replace(r, pattern, TEXT("<${0}|${1}>"), subject);

        if (!text_find(pattern, TEXT("\\Q"))) /* Without \E, the closing parenthesis would be quoted too. */
                must(is_same(replace(r, enclose(r, "(", pattern, ")"), TEXT("<${1}|${2}>"), subject), expected));
}

/* Any text, quoted as by Go's regexp.QuoteMeta or with \Q, is a valid pattern that matches all of that text. */
static void check_quoting(struct run *r, struct text text, struct text subject)
{
        struct build quoted = {.run = r};

        (void)subject;
        for (size_t i = 0; i < text.len; i++) {
                if (text.p[i] && strchr("\\.+*?()|[]{}^$", text.p[i]))
                        build_char(&quoted, '\\');
                build_char(&quoted, text.p[i]);
        }
        must(matches(r, enclose(r, "^", build_done(&quoted), "$"), text));
        if (!text_find(text, TEXT("\\E")))
                must(matches(r, enclose(r, "^\\Q", text, "\\E$"), text));
}

static void call(struct run *r, check_fn check, struct text pattern, struct text subject)
{
        if (setjmp(r->escape) == 0)
                check(r, pattern, subject);
}

/* Returns 0, -EINVAL if a pattern was refused, or -EMSGSIZE if a limit was reached. */
static int run_check(check_fn check, struct text pattern, struct text subject)
{
        struct run r = {.t = template, .arena = arena_new(8192, RUN_MEMORY_MAX), .cpu_limit_msec = CPU_MSEC};

        run_start_clock(&r);
        call(&r, check, pattern, subject);
        must(r.code == 0 || r.code == -EINVAL || r.code == -EMSGSIZE);
        must(r.code == 0 || (r.error && !strstr(r.error, VALUE)));
        must(r.code != -EINVAL || strstr(r.error, "regular expression"));
        arena_free(r.arena);
        mem_free(r.error);
        return r.code;
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
        const char *text = size > 0 ? (const char *)data : "", *end = memchr(text, '\n', size);
        struct text pattern = {text, end ? (size_t)(end - text) : size};
        struct text subject = end ? (struct text){end + 1, size - pattern.len - 1} : pattern;

        if (!template) {
                struct template_findings findings;

                template = template_parse(&(struct template_source){.name = "fuzz", .text = ""}, &findings);
                must(template != NULL);
                template_findings_done(&findings);
        }
        if (run_check(check_matches, pattern, subject) == 0)
                (void)run_check(check_enclosing_group, pattern, subject);
        if (utf8_is_valid(pattern.p, pattern.len))
                must(run_check(check_quoting, pattern, subject) != -EINVAL);
        return 0;
}
