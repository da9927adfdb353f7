/* agent/template/regex_syntax.c: parses a regular expression into a tree. It accepts what Go's regexp/syntax accepts. */
#include "agent/template/regex_syntax.h"

#include <errno.h>
#include <setjmp.h>
#include <stdlib.h>
#include <string.h>

#include "agent/template/arena.h"
#include "common/mem.h"

#define PATTERN_MAX ((size_t)64 * 1024)
#define HEIGHT_MAX  256
#define PROGRAM_MAX 250000
#define COPIES_MAX  1000 /* Go's limit; the others are stricter than Go's */

enum flag {
        FOLD_CASE = 1 << 0,
        MULTI_LINE = 1 << 1,
        DOT_ALL = 1 << 2,
        LAZY = 1 << 3
}; /* in the order of FLAG_LETTERS */

#define FLAG_LETTERS "imsU"

struct parser {
        const struct regex_limits *limits;
        struct text pattern;
        size_t at;
        size_t start; /* of the current element, for errors */
        unsigned flags, depth;
        struct regex_tree *tree;
        struct regex_name **next_name;
        jmp_buf escape;
        int code;
        struct regex_error *error;
};

_Noreturn static void leave(struct parser *p, int code, const char *why)
{
        p->code = code;
        *p->error = (struct regex_error){why, p->start};
        longjmp(p->escape, 1);
}

_Noreturn static void refuse(struct parser *p, const char *why)
{
        leave(p, -EBADMSG, why);
}

static void *grow(struct parser *p, void *old, size_t old_size, size_t size)
{
        void *grown = arena_grow(p->limits->arena, old, old_size, size);

        if (!grown)
                leave(p, -ENOMEM, "it needs too much memory");
        if (p->limits->is_late && p->limits->is_late(p->limits->context))
                leave(p, -ETIME, "it takes too long to compile");
        return grown;
}

/* --- reading --- */

/* Return: the byte that is `ahead` bytes away, or -1 past the end. */
static int peek(const struct parser *p, size_t ahead)
{
        return p->at + ahead < p->pattern.len ? (unsigned char)p->pattern.p[p->at + ahead] : -1;
}

static bool accept(struct parser *p, const char *text)
{
        size_t len = strlen(text);

        if (len > p->pattern.len - p->at || memcmp(p->pattern.p + p->at, text, len) != 0)
                return false;
        p->at += len;
        return true;
}

/* Reads up to and including `end`. Return: false, and nothing is read, if `end` does not follow. */
static bool read_until(struct parser *p, struct text end, struct text *ret)
{
        struct text rest = {p->pattern.p + p->at, p->pattern.len - p->at};
        const char *found = text_find(rest, end);

        if (!found)
                return false;
        *ret = (struct text){rest.p, (size_t)(found - rest.p)};
        p->at += ret->len + end.len;
        return true;
}

static uint32_t read_character(struct parser *p)
{
        uint32_t c = 0;
        size_t size = unicode_next(p->pattern.p + p->at, p->pattern.len - p->at, &c);

        if (size == 0)
                refuse(p, "it is not complete");
        if (c == UNICODE_BAD && size == 1)
                refuse(p, "it is not valid UTF-8");
        p->at += size;
        return c;
}

/* Return: the position of c in `letters`, or -1. */
static int index_of(const char *letters, int c)
{
        const char *found = c > 0 && c < 128 ? strchr(letters, c) : NULL;

        return found ? (int)(found - letters) : -1;
}

bool regex_is_word_byte(unsigned char c)
{
        return (c >= '0' && c <= '9') || ((c | 32) >= 'a' && (c | 32) <= 'z') || c == '_';
}

/* Reads at most `most` digits. A value above UNICODE_MAX stops growing. Return: the number of digits. */
static size_t read_digits(struct parser *p, int base, size_t most, uint32_t *ret)
{
        size_t len = 0;

        for (*ret = 0; len < most; len++, p->at++) {
                int c = peek(p, 0), digit = index_of("0123456789abcdef", c >= 'A' && c <= 'F' ? c + 32 : c);

                if (digit < 0 || digit >= base)
                        break;
                if (*ret <= UNICODE_MAX)
                        *ret = *ret * (uint32_t)base + (uint32_t)digit;
        }
        return len;
}

/* Reads one character, which may be written as an escape sequence. */
static uint32_t read_literal(struct parser *p)
{
        static const unsigned char controls[] = "\a\f\n\r\t\v";
        uint32_t c;
        int control;

        if (!accept(p, "\\"))
                return read_character(p);
        if (accept(p, "x")) {
                if (accept(p, "{") ? read_digits(p, 16, SIZE_MAX, &c) == 0 || c > UNICODE_MAX || !accept(p, "}")
                                   : read_digits(p, 16, 2, &c) != 2)
                        refuse(p, "\\x needs two hexadecimal digits, or a code point in braces");
                return c;
        }
        if (peek(p, 0) >= '0' && peek(p, 0) <= '9') {
                bool is_zero = peek(p, 0) == '0';

                if (read_digits(p, 8, 3, &c) < 2 && !is_zero)
                        refuse(p, "backreferences are not supported");
                return c;
        }
        c = read_character(p);
        control = index_of("afnrtv", (int)c);
        if (control >= 0)
                return controls[control];
        if (c >= 128 || (c != '_' && regex_is_word_byte((unsigned char)c)))
                refuse(p, "unknown escape sequence");
        return c;
}

/* --- sets of characters --- */

static void set_add(struct parser *p, struct regex_set *s, uint32_t first, uint32_t last)
{
        if (s->len > 0 && first >= s->ranges[s->len - 1].first && first <= s->ranges[s->len - 1].last + 1) {
                if (last > s->ranges[s->len - 1].last)
                        s->ranges[s->len - 1].last = last;
                return;
        }
        if (s->len == s->room) {
                size_t room = s->room ? s->room * 2 : 2;

                s->ranges = grow(p, s->ranges, s->room * sizeof(*s->ranges), room * sizeof(*s->ranges));
                s->room = room;
        }
        s->ranges[s->len++] = (struct unicode_range){first, last};
}

/* Adds a range and, if `folds`, the other cases of its characters. */
static void set_add_cases(struct parser *p, struct regex_set *s, uint32_t first, uint32_t last, bool folds)
{
        set_add(p, s, first, last);
        if (!folds)
                return;
        for (uint32_t c = unicode_next_cased(first); c <= last; c = unicode_next_cased(c + 1))
                for (uint32_t other = unicode_fold(c); other != c; other = unicode_fold(other))
                        if (other < first || other > last)
                                set_add(p, s, other, other);
}

static int compare_ranges(const void *a, const void *b)
{
        const struct unicode_range *x = a, *y = b;

        return (x->first > y->first) - (x->first < y->first);
}

/* Sorts and merges the ranges. Both passes work in place, because neither writes past the range that it has just read. */
static void set_finish(struct parser *p, struct regex_set *s, bool is_negated)
{
        size_t len = s->len;
        uint32_t next = 0;

        if (len > 1)
                qsort(s->ranges, len, sizeof(*s->ranges), compare_ranges);
        s->len = 0;
        for (size_t i = 0; i < len; i++)
                set_add(p, s, s->ranges[i].first, s->ranges[i].last);
        if (!is_negated)
                return;
        len = s->len;
        s->len = 0;
        for (size_t i = 0; i < len; i++) {
                struct unicode_range range = s->ranges[i];

                if (range.first > next)
                        set_add(p, s, next, range.first - 1);
                next = range.last + 1;
        }
        if (next <= UNICODE_MAX)
                set_add(p, s, next, UNICODE_MAX);
}

static void set_add_set(struct parser *p, struct regex_set *s, struct regex_set *other, bool is_negated)
{
        set_finish(p, other, is_negated);
        for (size_t i = 0; i < other->len; i++)
                set_add(p, s, other->ranges[i].first, other->ranges[i].last);
}

/* bounds: the first and the last character of each range. Cases are added before the class is negated. */
static void add_ascii_class(struct parser *p, struct regex_set *s, struct text bounds, bool is_negated)
{
        struct regex_set class = {.len = 0};

        for (size_t i = 0; i < bounds.len; i += 2)
                set_add_cases(p, &class, (uint32_t)bounds.p[i], (uint32_t)bounds.p[i + 1], p->flags & FOLD_CASE);
        set_add_set(p, s, &class, is_negated);
}

/* Reads a class such as [:alpha:], if one follows. */
static bool read_posix_class(struct parser *p, struct regex_set *s)
{
        static const struct {
                char name[7], bounds[9];
        } classes[] = {{"alnum", "09AZaz"}, {"alpha", "AZaz"},   {"ascii", "\0\177"},  {"blank", "\t\t  "},
                       {"digit", "09"},     {"graph", "!~"},     {"lower", "az"},      {"cntrl", "\0\037\177\177"},
                       {"print", " ~"},     {"space", "\t\r  "}, {"word", "09AZ__az"}, {"punct", "!/:@[`{~"},
                       {"upper", "AZ"},     {"xdigit", "09AFaf"}};
        size_t before = p->at;
        struct text name;
        bool is_negated;

        if (!accept(p, "[:"))
                return false;
        is_negated = accept(p, "^");
        if (!read_until(p, TEXT(":]"), &name)) {
                p->at = before;
                return false;
        }
        for (size_t i = 0; i < array_len(classes); i++) {
                if (text_is(name, classes[i].name)) {
                        add_ascii_class(p, s, (struct text){classes[i].bounds, 1 + strlen(classes[i].bounds + 1)},
                                        is_negated);
                        return true;
                }
        }
        refuse(p, "unknown character class");
}

/* Reads the name after \p, in which case, spaces, hyphens and underscores do not count. Return: whether it begins with "^". */
static bool read_class_name(struct parser *p, char *ret_name, size_t cap)
{
        struct text name = {p->pattern.p + p->at, 1};
        bool is_negated = accept(p, "{^");
        size_t len = 0;

        if (!is_negated && !accept(p, "{"))
                (void)read_character(p);
        else if (!read_until(p, TEXT("}"), &name))
                refuse(p, "a \"{\" is not closed");
        for (size_t i = 0; i < name.len; i++) {
                unsigned char c = (unsigned char)name.p[i];

                if (index_of(" -_", c) >= 0)
                        continue;
                if (!regex_is_word_byte(c) || len + 1 == cap)
                        refuse(p, "unknown Unicode class");
                ret_name[len++] = (char)unicode_lower(c);
        }
        ret_name[len] = '\0';
        return is_negated;
}

static void read_unicode_class(struct parser *p, struct regex_set *s, bool is_negated)
{
        char name[32];
        bool is_inverted = read_class_name(p, name, sizeof(name)), is_assigned = strcmp(name, "assigned") == 0;
        const struct unicode_class *class = unicode_class_find(is_assigned ? "cn" : name);
        struct regex_set members = {.len = 0};
        struct unicode_range range;

        if (strcmp(name, "any") == 0)
                set_add(p, &members, 0, UNICODE_MAX);
        else if (strcmp(name, "ascii") == 0)
                set_add_cases(p, &members, 0, 127, p->flags & FOLD_CASE);
        else if (!class)
                refuse(p, "unknown Unicode class");
        for (size_t cursor = 0; class && unicode_class_next(class, &cursor, &range);)
                set_add_cases(p, &members, range.first, range.last,
                              (p->flags & FOLD_CASE) && unicode_class_folds(class));
        set_add_set(p, s, &members, (is_negated != is_inverted) != is_assigned);
}

/* Reads a class such as \d or \pL, if one follows. */
static bool read_escaped_class(struct parser *p, struct regex_set *s)
{
        static const char *const bounds[] = {"09", "\t\n\f\r  ", "09AZ__az"};
        int i = peek(p, 0) == '\\' ? index_of("dDsSwWpP", peek(p, 1)) : -1;

        if (i < 0)
                return false;
        p->at += 2;
        if (i / 2 < (int)array_len(bounds))
                add_ascii_class(p, s, (struct text){bounds[i / 2], strlen(bounds[i / 2])}, i % 2);
        else
                read_unicode_class(p, s, i % 2);
        return true;
}

/* Reads what follows "[". Return: whether the set is negated. */
static bool read_brackets(struct parser *p, struct regex_set *s)
{
        bool is_negated = accept(p, "^");

        do {
                uint32_t first, last;

                if (peek(p, 0) < 0)
                        refuse(p, "a \"[\" is not closed");
                if (read_posix_class(p, s) || read_escaped_class(p, s))
                        continue;
                first = last = read_literal(p);
                if (peek(p, 1) >= 0 && peek(p, 1) != ']' && accept(p, "-"))
                        last = read_literal(p);
                if (last < first)
                        refuse(p, "a range of characters must ascend");
                set_add_cases(p, s, first, last, p->flags & FOLD_CASE);
        } while (!accept(p, "]"));
        return is_negated;
}

/* --- the tree --- */

static struct regex_node *node_new(struct parser *p, enum regex_kind kind)
{
        struct regex_node *n = grow(p, NULL, 0, sizeof(*n));

        n->kind = kind;
        n->is_nullable = kind != REGEX_SET && kind != REGEX_CHOICE;
        n->size = kind == REGEX_GROUP ? 2 : 1;
        n->height = n->copies = 1;
        return n;
}

static void append(struct regex_node *parent, struct regex_node *child)
{
        child->previous = parent->last;
        parent->last = child;
}

/* Computes a node's properties from those of its children. Return: the node, or its only child if the node adds nothing. */
static struct regex_node *node_finish(struct parser *p, struct regex_node *n)
{
        uint32_t count = n->max == REGEX_UNBOUNDED ? n->min : n->max;
        uint64_t size = n->size;

        if ((n->kind == REGEX_SEQUENCE || n->kind == REGEX_CHOICE) && n->last && !n->last->previous)
                return n->last;
        for (const struct regex_node *child = n->last; child; child = child->previous) {
                size += child->size + (n->kind == REGEX_CHOICE);
                n->height = child->height >= n->height ? child->height + 1 : n->height;
                n->copies = child->copies > n->copies ? child->copies : n->copies;
                if (child->is_nullable == (n->kind == REGEX_CHOICE))
                        n->is_nullable = child->is_nullable;
        }
        if (n->kind == REGEX_REPEAT) {
                size = size * (count > 0 ? count : 1) + 1;
                n->copies = n->max == 0 ? 1 : n->copies * (count > 0 ? count : 1);
                n->is_nullable = n->is_nullable || n->min == 0;
        }
        if (n->copies > COPIES_MAX)
                refuse(p, "nested repeat counts multiply to more than 1000");
        if (n->height > HEIGHT_MAX)
                leave(p, -E2BIG, "it is nested deeper than 256 levels");
        if (size > PROGRAM_MAX)
                leave(p, -E2BIG, "its repetitions expand to more than 250000 elements");
        n->size = (uint32_t)size;
        return n;
}

static struct regex_node *literal(struct parser *p, uint32_t c)
{
        struct regex_node *n = node_new(p, REGEX_SET);

        set_add_cases(p, &n->set, c, c, p->flags & FOLD_CASE);
        set_finish(p, &n->set, false);
        return n;
}

static bool read_count(struct parser *p, uint32_t *ret)
{
        bool is_zero = peek(p, 0) == '0';
        size_t len = read_digits(p, 10, SIZE_MAX, ret);

        return is_zero ? len == 1 : len > 0;
}

/* Reads a repetition operator, if one follows. A "{" that does not begin one is an ordinary character. */
static bool read_operator(struct parser *p, uint32_t *ret_min, uint32_t *ret_max)
{
        int c = peek(p, 0);
        size_t before = p->at;

        if (index_of("*+?", c) >= 0) {
                p->at++;
                *ret_min = c == '+';
                *ret_max = c == '?' ? 1 : REGEX_UNBOUNDED;
                return true;
        }
        if (accept(p, "{") && read_count(p, ret_min)) {
                *ret_max = peek(p, 0) == ',' ? REGEX_UNBOUNDED : *ret_min;
                if (accept(p, ",}") || ((!accept(p, ",") || read_count(p, ret_max)) && accept(p, "}")))
                        return true;
        }
        p->at = before;
        return false;
}

/* Applies a repetition to the last element of a sequence. */
static void repeat_last(struct parser *p, struct regex_node *sequence, uint32_t min, uint32_t max)
{
        struct regex_node *n = node_new(p, REGEX_REPEAT), *child = sequence->last;

        if (min > COPIES_MAX || min > max || (max > COPIES_MAX && max != REGEX_UNBOUNDED))
                refuse(p, "repeat counts must ascend and be at most 1000");
        if (!child)
                refuse(p, "there is nothing to repeat");
        n->min = min;
        n->max = max;
        n->is_lazy = accept(p, "?") != ((p->flags & LAZY) != 0);
        sequence->last = child->previous;
        append(n, child);
        append(sequence, node_finish(p, n));
}

/* Reads the flags after "(?". Return: true if they begin a group, false if they apply to the rest of the enclosing group. */
static bool read_flags(struct parser *p)
{
        bool clears = false;

        for (;;) {
                int c = (int)read_character(p), flag = index_of(FLAG_LETTERS, c);

                if (c == ':' || c == ')')
                        return c == ':';
                if (flag >= 0)
                        p->flags = clears ? p->flags & ~(1U << flag) : p->flags | 1U << flag;
                else if (c != '-' || clears)
                        refuse(p, "unsupported group or flag; the flags are i, m, s and U");
                else if (index_of(FLAG_LETTERS, peek(p, 0)) < 0)
                        refuse(p, "a flag must follow \"-\"");
                else
                        clears = true;
        }
}

static void read_group_name(struct parser *p)
{
        struct regex_name *entry = grow(p, NULL, 0, sizeof(*entry));

        entry->name.p = p->pattern.p + p->at;
        for (; peek(p, 0) >= 0 && regex_is_word_byte((unsigned char)peek(p, 0)); p->at++)
                entry->name.len++;
        if (entry->name.len == 0 || !accept(p, ">"))
                refuse(p, "invalid group name");
        entry->number = p->tree->groups + 1;
        *p->next_name = entry;
        p->next_name = &entry->next;
}

static struct regex_node *read_choice(struct parser *p);

/* Reads what follows "(". Return: NULL if it only sets flags. */
static struct regex_node *read_group(struct parser *p)
{
        struct regex_node *group = node_new(p, REGEX_GROUP);
        unsigned outer_flags = p->flags;
        size_t start = p->start;

        if (accept(p, "?=") || accept(p, "?!") || accept(p, "?<=") || accept(p, "?<!"))
                refuse(p, "lookahead and lookbehind are not supported");
        if (accept(p, "?P<") || accept(p, "?<"))
                read_group_name(p);
        else if (accept(p, "?"))
                group->kind = REGEX_SEQUENCE;
        if (group->kind == REGEX_GROUP)
                group->number = ++p->tree->groups;
        else if (!read_flags(p))
                return NULL;
        if (++p->depth > HEIGHT_MAX)
                leave(p, -E2BIG, "it is nested deeper than 256 levels");
        append(group, read_choice(p));
        p->start = start;
        if (!accept(p, ")"))
                refuse(p, "a \"(\" is not closed");
        p->depth--;
        p->flags = outer_flags;
        return node_finish(p, group);
}

/* Return: the enum regex_condition of an assertion that follows, or 0. */
static uint32_t read_assertion(struct parser *p)
{
        if (accept(p, "^"))
                return p->flags & MULTI_LINE ? REGEX_LINE_START : REGEX_TEXT_START;
        if (accept(p, "$"))
                return p->flags & MULTI_LINE ? REGEX_LINE_END : REGEX_TEXT_END;
        if (accept(p, "\\A"))
                return REGEX_TEXT_START;
        if (accept(p, "\\z"))
                return REGEX_TEXT_END;
        if (accept(p, "\\b"))
                return REGEX_BOUNDARY;
        return accept(p, "\\B") ? REGEX_NO_BOUNDARY : 0;
}

/* Return: NULL if the element only sets flags. */
static struct regex_node *read_element(struct parser *p)
{
        uint32_t condition = read_assertion(p);
        struct regex_set set = {.len = 0};
        bool is_negated = false;
        struct regex_node *n;

        if (condition) {
                n = node_new(p, REGEX_ASSERT);
                n->number = condition;
                return n;
        }
        if (accept(p, "("))
                return read_group(p);
        if (accept(p, "[")) {
                is_negated = read_brackets(p, &set);
        } else if (accept(p, ".")) {
                is_negated = true;
                if (!(p->flags & DOT_ALL))
                        set_add(p, &set, '\n', '\n');
        } else if (!read_escaped_class(p, &set)) {
                return literal(p, read_literal(p));
        }
        set_finish(p, &set, is_negated);
        n = node_new(p, REGEX_SET);
        n->set = set;
        return n;
}

static struct regex_node *read_sequence(struct parser *p)
{
        struct regex_node *sequence = node_new(p, REGEX_SEQUENCE), *element;
        bool follows_operator = false;

        while (peek(p, 0) >= 0 && peek(p, 0) != '|' && peek(p, 0) != ')') {
                uint32_t min, max;
                bool is_operator;

                p->start = p->at;
                is_operator = read_operator(p, &min, &max);
                if (is_operator && follows_operator)
                        refuse(p, "a repetition cannot be repeated without parentheses");
                follows_operator = is_operator;
                if (is_operator) {
                        repeat_last(p, sequence, min, max);
                } else if (accept(p, "\\Q")) {
                        while (peek(p, 0) >= 0 && !accept(p, "\\E"))
                                append(sequence, literal(p, read_character(p)));
                } else {
                        element = read_element(p);
                        if (element)
                                append(sequence, element);
                }
        }
        return node_finish(p, sequence);
}

static struct regex_node *read_choice(struct parser *p)
{
        struct regex_node *choice = node_new(p, REGEX_CHOICE);

        do
                append(choice, read_sequence(p));
        while (accept(p, "|"));
        return node_finish(p, choice);
}

static int parse(struct parser *p)
{
        if (setjmp(p->escape) != 0)
                return p->code;
        if (p->pattern.len > PATTERN_MAX)
                leave(p, -E2BIG, "it is longer than 64 KiB");
        p->tree->root = read_choice(p);
        p->start = p->at;
        if (peek(p, 0) >= 0)
                refuse(p, "a \")\" has no \"(\"");
        return 0;
}

int regex_parse(const struct regex_limits *limits, struct text pattern, struct regex_tree *ret,
                struct regex_error *ret_error)
{
        struct parser p = {
                .limits = limits, .pattern = pattern, .tree = ret, .next_name = &ret->names, .error = ret_error};

        *ret = (struct regex_tree){.root = NULL};
        return parse(&p);
}
