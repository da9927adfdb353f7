/*
 * agent/template/regex_syntax.c: translates a regular expression from Go's syntax (RE2) to PCRE2's.
 *
 * Every element is parsed and written anew, so none of PCRE2's extensions can get through. Errors give an offset and never
 * quote the pattern, which may have been built from a secret.
 */
#include "agent/template/regex_syntax.h"

#include <ctype.h>
#include <string.h>

#include "agent/template/unicode.h"
#include "common/utf8.h"

#define REPEAT_MAX        1000 /* as in Go */
#define REGEX_PATTERN_MAX ((size_t)64 * 1024)

struct translator {
        struct run *run;
        struct text pattern;
        size_t at, start; /* the next byte, and the first byte of the current element */
        struct build out;
        struct value names;
        unsigned depth;
        enum { AFTER_NOTHING, AFTER_OPERAND, AFTER_REPETITION } after;
};

_Noreturn static void refuse(const struct translator *t, const char *why)
{
        run_fail(t->run, "invalid regular expression at byte %zu: %s", t->start + 1, why);
}

/* Return: the byte so far ahead; 0 past the end. */
static unsigned char peek(const struct translator *t, size_t ahead)
{
        return t->at + ahead < t->pattern.len ? (unsigned char)t->pattern.p[t->at + ahead] : 0;
}

static bool next_is_one_of(const struct translator *t, const char *set)
{
        return peek(t, 0) != 0 && strchr(set, peek(t, 0));
}

static bool take(struct translator *t, const char *text)
{
        size_t len = strlen(text);

        if (len > t->pattern.len - t->at || memcmp(t->pattern.p + t->at, text, len) != 0)
                return false;
        t->at += len;
        return true;
}

static uint32_t take_character(struct translator *t)
{
        uint32_t c = 0;

        if (t->at == t->pattern.len)
                refuse(t, "it is not complete");
        t->at += unicode_next(t->pattern.p + t->at, t->pattern.len - t->at, &c);
        return c;
}

/* Letters, digits and underscores. */
static struct text take_word(struct translator *t)
{
        size_t from = t->at;

        while (isalnum(peek(t, 0)) || peek(t, 0) == '_')
                t->at++;
        return (struct text){t->pattern.p + from, t->at - from};
}

static void copy_from(struct translator *t, size_t from)
{
        build_add(&t->out, t->pattern.p + from, t->at - from);
}

static void write_literal(struct translator *t, uint32_t c)
{
        if (c < 128 && !isalnum((int)c))
                build_char(&t->out, '\\');
        build_rune(&t->out, c);
}

/* --- escapes --- */

static uint32_t take_hex(struct translator *t)
{
        bool has_braces = take(t, "{");
        unsigned digits = 0;
        uint32_t c = 0;

        for (; isxdigit(peek(t, 0)) && (has_braces || digits < 2) && c <= 0x10FFFF; digits++, t->at++)
                c = c * 16 + (uint32_t)(isdigit(peek(t, 0)) ? peek(t, 0) - '0' : tolower(peek(t, 0)) - 'a' + 10);
        if (c > 0x10FFFF || (has_braces ? digits == 0 || !take(t, "}") : digits != 2))
                refuse(t, "\\x needs two hexadecimal digits, or a code point in braces");
        return c;
}

static uint32_t take_octal(struct translator *t, uint32_t first)
{
        uint32_t c = first - '0';

        if (c > 7 || (c > 0 && !next_is_one_of(t, "01234567")))
                refuse(t, "backreferences are not supported");
        for (int i = 0; i < 2 && next_is_one_of(t, "01234567"); i++)
                c = c * 8 + take_character(t) - '0';
        return c;
}

/* One character, written as itself or as an escape. */
static uint32_t take_literal(struct translator *t)
{
        static const char letters[] = "afnrtv", controls[] = "\a\f\n\r\t\v";
        uint32_t c = take_character(t);

        if (c != '\\')
                return c;
        c = take_character(t);
        if (c < 128 && !isalnum((int)c))
                return c;
        if (c >= '0' && c <= '9')
                return take_octal(t, c);
        if (c == 'x')
                return take_hex(t);
        if (c >= 128 || !strchr(letters, (int)c))
                refuse(t, "unknown escape sequence");
        return (uint32_t)controls[strchr(letters, (int)c) - letters];
}

/* \d, \p{Greek} and the like, as members of a bracket expression. Go's \s lacks the vertical tab. Return: was there one? */
static bool translate_class_escape(struct translator *t, bool in_brackets)
{
        size_t from = t->at;

        if (take(t, "\\s")) {
                build_str(&t->out, in_brackets ? "\\t\\n\\f\\r\\ " : "[\\t\\n\\f\\r ]");
        } else if (take(t, "\\S")) {
                build_str(&t->out, in_brackets ? "\\S\\x0b" : "[^\\t\\n\\f\\r ]");
        } else if (take(t, "\\d") || take(t, "\\D") || take(t, "\\w") || take(t, "\\W")) {
                copy_from(t, from);
        } else if (take(t, "\\p") || take(t, "\\P")) {
                if (take(t, "{")) {
                        (void)take(t, "^");
                        if (take_word(t).len == 0 || !take(t, "}"))
                                refuse(t, "invalid Unicode class");
                } else {
                        (void)take_character(t);
                }
                copy_from(t, from);
        }
        return t->at > from;
}

/* --- bracket expressions --- */

static bool translate_posix_class(struct translator *t)
{
        size_t from = t->at;

        if (!take(t, "[:"))
                return false;
        (void)take(t, "^");
        if (take_word(t).len == 0 || !take(t, ":]")) {
                t->at = from;
                return false;
        }
        copy_from(t, from);
        return true;
}

static void translate_brackets(struct translator *t)
{
        build_str(&t->out, take(t, "^") ? "[^" : "[");
        do {
                if (t->at == t->pattern.len)
                        refuse(t, "a \"[\" is not closed");
                if (translate_posix_class(t) || translate_class_escape(t, true))
                        continue;
                write_literal(t, take_literal(t));
                if (peek(t, 1) != ']' && take(t, "-")) {
                        build_char(&t->out, '-');
                        write_literal(t, take_literal(t));
                }
        } while (!take(t, "]"));
        build_char(&t->out, ']');
}

/* --- groups --- */

/* (?flags) or (?flags: after the question mark. */
static void translate_flags(struct translator *t)
{
        while (next_is_one_of(t, "imsU"))
                t->at++;
        if (take(t, "-") && !next_is_one_of(t, "imsU"))
                refuse(t, "a flag must follow \"-\"");
        while (next_is_one_of(t, "imsU"))
                t->at++;
        if (take(t, ":"))
                t->depth++;
        else if (!take(t, ")"))
                refuse(t, "unsupported group or flag; the flags are i, m, s and U");
        copy_from(t, t->start);
}

static void translate_group(struct translator *t)
{
        struct text name = TEXT("");

        if (take(t, "?=") || take(t, "?!") || take(t, "?<=") || take(t, "?<!"))
                refuse(t, "lookahead and lookbehind are not supported");
        if (take(t, "?P<") || take(t, "?<")) {
                name = take_word(t);
                if (name.len == 0 || !take(t, ">"))
                        refuse(t, "invalid group name");
        } else if (take(t, "?")) {
                translate_flags(t);
                return;
        }
        value_append(t->run, t->names, value_text(name));
        t->depth++;
        build_char(&t->out, '(');
}

/* --- repetitions --- */

/* Return: the number, capped above REPEAT_MAX; -1 if there is none. */
static int take_count(struct translator *t)
{
        int count = 0;

        if (!isdigit(peek(t, 0)) || (peek(t, 0) == '0' && isdigit(peek(t, 1))))
                return -1;
        for (; isdigit(peek(t, 0)); t->at++)
                count = count > REPEAT_MAX ? count : count * 10 + peek(t, 0) - '0';
        return count;
}

/* A brace that does not begin {n}, {n,} or {n,m} is an ordinary character. */
static bool take_repetition(struct translator *t)
{
        int least, most;

        if (take(t, "*") || take(t, "+") || take(t, "?"))
                return true;
        if (!take(t, "{"))
                return false;
        most = least = take_count(t);
        if (take(t, ",") && peek(t, 0) != '}')
                most = take_count(t);
        if (least < 0 || most < 0 || !take(t, "}")) {
                t->at = t->start;
                return false;
        }
        if (most > REPEAT_MAX || least > most)
                refuse(t, "repeat counts must ascend and be at most 1000");
        return true;
}

static void translate_repetition(struct translator *t)
{
        if (t->after != AFTER_OPERAND)
                refuse(t, t->after == AFTER_NOTHING ? "there is nothing to repeat"
                                                    : "a repetition cannot be repeated without parentheses");
        (void)take(t, "?");
        copy_from(t, t->start);
        t->after = AFTER_REPETITION;
}

/* --- the pattern --- */

static void translate_quoted(struct translator *t)
{
        while (t->at < t->pattern.len && !take(t, "\\E")) {
                write_literal(t, take_character(t));
                t->after = AFTER_OPERAND;
        }
}

/* Go can repeat an assertion, and PCRE2 only a group that holds one. */
static void translate_assertion(struct translator *t)
{
        bool is_repeated = next_is_one_of(t, "*+?{");

        build_str(&t->out, is_repeated ? "(?:" : "");
        copy_from(t, t->start);
        build_str(&t->out, is_repeated ? ")" : "");
}

static void translate_operand(struct translator *t)
{
        if (take(t, ")")) {
                if (t->depth-- == 0)
                        refuse(t, "a \")\" has no \"(\"");
                copy_from(t, t->start);
        } else if (take(t, ".")) {
                copy_from(t, t->start);
        } else if (take(t, "[")) {
                translate_brackets(t);
        } else if (take(t, "^") || take(t, "$") || take(t, "\\A") || take(t, "\\z") || take(t, "\\b") ||
                   take(t, "\\B")) {
                translate_assertion(t);
        } else if (!translate_class_escape(t, false)) {
                write_literal(t, take_literal(t));
        }
        t->after = AFTER_OPERAND;
}

struct text regex_translate(struct run *r, struct text pattern, struct value *ret_names)
{
        struct translator t = {.run = r, .pattern = pattern, .out = {.run = r}};

        if (pattern.len > REGEX_PATTERN_MAX)
                run_fail_bound(r, "the regular expression is longer than %zu KiB", REGEX_PATTERN_MAX >> 10);
        if (!utf8_is_valid(pattern.p, pattern.len))
                run_fail(r, "the regular expression is not valid UTF-8");
        *ret_names = t.names = value_list(r, VALUE_STRINGS, 0);
        for (; t.at < pattern.len; t.start = t.at) {
                if (take_repetition(&t)) {
                        translate_repetition(&t);
                } else if (take(&t, "\\Q")) {
                        translate_quoted(&t);
                } else if (take(&t, "|")) {
                        copy_from(&t, t.start);
                        t.after = AFTER_NOTHING;
                } else if (take(&t, "(")) {
                        translate_group(&t);
                        t.after = AFTER_NOTHING;
                } else {
                        translate_operand(&t);
                }
        }
        if (t.depth > 0)
                run_fail(r, "invalid regular expression: a \"(\" is not closed");
        return build_done(&t.out);
}
