/* agent/template/syntax.c: a template's text as a tree. The grammar is that of Go's text/template. */
#include "agent/template/syntax.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <string.h>

#include "agent/template/arena.h"
#include "agent/template/function.h"
#include "agent/template/lexer.h"
#include "agent/template/number.h"
#include "common/array.h"
#include "common/lookalike.h"
#include "common/mem.h"

#define BUCKETS      256 /* of the hash tables for variables and defined templates */
#define FINDINGS_MAX 100

struct declared {
        struct text name;
        uint32_t collision; /* 1 + the index of the previous name with the same hash; 0: none */
};

struct parser {
        struct template *t;
        struct template_findings *findings;
        struct lexer lexer;
        struct token now; /* the next one to be taken */
        struct declared *variables;
        uint32_t last_variable[BUCKETS], last_define[BUCKETS]; /* by hash: 1 + an index; 0: none */
        size_t variables_len, variables_room, variables_from;  /* from: the first that a definition sees */
        struct node **pile; /* the items of all lists that are still open, the innermost on top */
        size_t pile_len, pile_room;
        unsigned loops, nesting;
        const char *string_quote; /* the last curly quote seen inside a string; NULL: none */
        jmp_buf escape;
};

static struct node *list(struct parser *p, struct token *ret_end);
static struct node *pipeline(struct parser *p, const char *where, enum token_kind end);

/* A pasted character is the cause if parsing stopped at it, or if it is a curly quote in a string that is not closed. */
static const char *find_lookalike(const struct parser *p, size_t offset)
{
        const char *at = p->t->source.p + offset, *end = p->t->source.p + p->t->source.len;
        const char *line_end = memchr(at, '\n', (size_t)(end - at));

        if (p->lexer.error && at < end && *at == '"')
                return lookalike_find_quote(at, line_end ? line_end : end);
        return at;
}

/* A string that was meant to end at a curly quote ends at the next straight one, and the error shows after that. */
static void add_hint(const struct parser *p, char *text, size_t cap)
{
        char hint[LOOKALIKE_TEXT_LEN];
        size_t len = strlen(text);

        if (lookalike_describe(p->t->source.p, p->string_quote, p->t->source.p + p->t->source.len, hint))
                snprintf(text + len, cap - len, " (the line has %s)", hint);
}

/* The first error of syntax ends the reading: what follows could only be guessed. */
_Noreturn static void fail(struct parser *p, size_t at, const char *fmt, ...) __attribute__((format(printf, 3, 4)));
static void fail(struct parser *p, size_t at, const char *fmt, ...)
{
        struct text source = p->t->source;
        const char *pasted = find_lookalike(p, at);
        char text[400];
        va_list args;

        va_start(args, fmt);
        vsnprintf(text, sizeof(text), fmt, args);
        va_end(args);
        if (lookalike_describe(source.p, pasted, source.p + source.len, text))
                at = (size_t)(pasted - source.p);
        else if (p->string_quote && !memchr(p->string_quote, '\n', (size_t)(source.p + p->now.from - p->string_quote)))
                add_hint(p, text, sizeof(text));
        tree_fault(p->findings, p->t, at, "%s", text);
        longjmp(p->escape, 1);
}

static void *take(struct parser *p, size_t size)
{
        void *taken = arena_take(p->t->arena, size);

        if (!taken)
                fail(p, p->now.from, "the template is too large; split it");
        return taken;
}

static struct text shown(const struct parser *p, struct token t)
{
        size_t len = t.to - t.from;

        return (struct text){p->t->source.p + t.from, len < 40 ? len : 40};
}

static void advance(struct parser *p)
{
        if (p->now.kind == TOKEN_STRING) {
                const char *quote = lookalike_find_quote(p->t->source.p + p->now.from, p->t->source.p + p->now.to);

                p->string_quote = quote ? quote : p->string_quote;
        }
        p->now = lexer_next(&p->lexer);
        if (p->now.kind == TOKEN_ERROR)
                fail(p, p->now.from, "%s", p->lexer.error);
}

static struct token next(struct parser *p)
{
        struct token t = p->now;

        advance(p);
        return t;
}

static void skip_blanks(struct parser *p)
{
        while (p->now.kind == TOKEN_SPACE)
                advance(p);
}

_Noreturn static void unexpected(struct parser *p, struct token t, const char *where)
{
        struct text s = shown(p, t);

        if (t.kind == TOKEN_END)
                fail(p, t.from, "the template ends inside %s; an {{ end }} is missing", where);
        fail(p, t.from, "unexpected \"%.*s\" in %s", (int)s.len, s.p, where);
}

static struct token expect(struct parser *p, enum token_kind kind, const char *where)
{
        skip_blanks(p);
        if (p->now.kind != kind)
                unexpected(p, p->now, where);
        return next(p);
}

static struct node *node(struct parser *p, enum node_kind kind, size_t from, size_t to)
{
        struct node *n = take(p, sizeof(*n));

        n->kind = (uint8_t)kind;
        n->from = (uint32_t)from;
        n->to = (uint32_t)to;
        return n;
}

static void pile(struct parser *p, struct node *n)
{
        p->pile = array_grow(p->pile, p->pile_len, &p->pile_room, sizeof(*p->pile));
        p->pile[p->pile_len++] = n;
}

/* What was piled up since `from` belongs to n. */
static void close_list(struct parser *p, struct node *n, size_t from)
{
        n->len = (uint32_t)(p->pile_len - from);
        n->items = take(p, n->len * sizeof(*n->items));
        if (n->len)
                memcpy(n->items, p->pile + from, n->len * sizeof(*n->items));
        p->pile_len = from;
}

static size_t bucket(struct text name)
{
        uint32_t hash = 2166136261U; /* FNV-1a */

        for (size_t i = 0; i < name.len; i++)
                hash = (hash ^ (unsigned char)name.p[i]) * 16777619U;
        return (hash ^ hash >> 16) % BUCKETS;
}

/* End the scope of all variables but the first `len`. */
static void forget(struct parser *p, size_t len)
{
        while (p->variables_len > len) {
                const struct declared *last = &p->variables[--p->variables_len];

                p->last_variable[bucket(last->name)] = last->collision;
        }
}

static void declare(struct parser *p, struct text name)
{
        p->variables = array_grow(p->variables, p->variables_len, &p->variables_room, sizeof(*p->variables));
        p->variables[p->variables_len++] = (struct declared){name, p->last_variable[bucket(name)]};
        p->last_variable[bucket(name)] = (uint32_t)p->variables_len;
}

static struct text token_text(const struct parser *p, struct token t)
{
        return (struct text){p->t->source.p + t.from, t.to - t.from};
}

static struct text unquoted(struct parser *p, struct token t)
{
        char *out = take(p, t.to - t.from);
        size_t len;

        if (!lexer_unquote(token_text(p, t), out, &len))
                fail(p, t.from,
                     "unknown escape sequence in a string; write \\\\ for a backslash, or put the string between ` and "
                     "`");
        return (struct text){out, len};
}

static void check_variable(struct parser *p, struct token t, struct text name)
{
        if (text_is(name, "$"))
                return;
        for (size_t i = p->last_variable[bucket(name)]; i > p->variables_from; i = p->variables[i - 1].collision)
                if (text_compare(p->variables[i - 1].name, name) == 0)
                        return;
        fail(p, t.from,
             "the variable %.*s is not defined here; declare it with := earlier, in this block or an enclosing one",
             (int)name.len, name.p);
}

/* What follows an operand without a blank: .a.b */
static void members(struct parser *p, struct node *n, struct text first)
{
        struct text names[64];
        size_t len = 0;

        if (first.p)
                names[len++] = first;
        while (p->now.kind == TOKEN_FIELD) {
                struct text field = token_text(p, p->now);

                if (len == array_len(names))
                        fail(p, p->now.from, "more than %zu chained fields", array_len(names));
                names[len++] = (struct text){field.p + 1, field.len - 1};
                n->to = p->now.to;
                advance(p);
        }
        n->names = take(p, len * sizeof(*names));
        memcpy(n->names, names, len * sizeof(*names));
        n->names_len = (uint16_t)len;
}

static struct node *number(struct parser *p, struct token t)
{
        struct node *n = node(p, NODE_NUMBER, t.from, t.to);
        const char *error;

        n->number = take(p, sizeof(*n->number));
        error = number_constant(token_text(p, t), t.kind == TOKEN_CHARACTER, n->number);
        if (error)
                fail(p, t.from, "%s", error);
        return n;
}

/* All functions that there are not are found in one reading. */
static struct node *function(struct parser *p, struct token t)
{
        struct node *n = node(p, NODE_FUNCTION, t.from, t.to);
        struct text name = token_text(p, t);

        n->function = function_find(name);
        if (!n->function && p->findings->len == FINDINGS_MAX)
                fail(p, t.from, "too many unknown functions; correct the ones above first");
        if (!n->function)
                tree_fault(p->findings, p->t, t.from, "there is no function %.*s; %s",
                           (int)(name.len < 60 ? name.len : 60), name.p, function_advice(name));
        return n;
}

static struct node *literal(struct parser *p, struct token t)
{
        static const enum node_kind kinds[] = {
                [TOKEN_DOT] = NODE_DOT, [TOKEN_NIL] = NODE_NIL, [TOKEN_BOOL] = NODE_BOOL};
        struct node *n;

        if (t.kind == TOKEN_NUMBER || t.kind == TOKEN_CHARACTER)
                return number(p, t);
        if (t.kind == TOKEN_STRING || t.kind == TOKEN_RAW_STRING) {
                n = node(p, NODE_STRING, t.from, t.to);
                n->text = unquoted(p, t);
                return n;
        }
        n = node(p, kinds[t.kind], t.from, t.to);
        n->flag = t.kind == TOKEN_BOOL && p->t->source.p[t.from] == 't';
        return n;
}

/* A term and its members. */
static struct node *operand(struct parser *p)
{
        struct token t = next(p);
        struct node *n, *chain;

        switch (t.kind) {
        case TOKEN_FIELD:
                n = node(p, NODE_FIELD, t.from, t.to);
                members(p, n, (struct text){p->t->source.p + t.from + 1, t.to - t.from - 1});
                return n;
        case TOKEN_VARIABLE:
                check_variable(p, t, token_text(p, t));
                n = node(p, NODE_VARIABLE, t.from, t.to);
                members(p, n, token_text(p, t));
                return n;
        case TOKEN_WORD: n = function(p, t); break;
        case TOKEN_OPEN:
                if (++p->nesting > SYNTAX_NESTING_MAX)
                        fail(p, t.from, "expressions nest deeper than %d; use variables", SYNTAX_NESTING_MAX);
                n = pipeline(p, "parentheses", TOKEN_CLOSE);
                p->nesting--;
                n->from = t.from;
                break;
        default: n = literal(p, t);
        }
        if (p->now.kind != TOKEN_FIELD)
                return n;
        if (n->kind != NODE_FUNCTION && n->kind != NODE_PIPE)
                fail(p, p->now.from, "a literal has no fields; put a space before the \".\"");
        chain = node(p, NODE_CHAIN, n->from, n->to);
        chain->items = take(p, sizeof(struct node *));
        chain->items[0] = n;
        chain->len = 1;
        members(p, chain, (struct text){NULL, 0});
        return chain;
}

static struct node *command(struct parser *p, const char *where)
{
        struct node *n = node(p, NODE_COMMAND, p->now.from, p->now.to);
        size_t from = p->pile_len;

        while (lexer_begins_operand(p->now.kind)) {
                pile(p, operand(p));
                n->to = p->pile[p->pile_len - 1]->to;
                if (p->now.kind != TOKEN_SPACE)
                        break;
                skip_blanks(p);
        }
        if (p->now.kind != TOKEN_RIGHT && p->now.kind != TOKEN_CLOSE && p->now.kind != TOKEN_PIPE)
                unexpected(p, p->now, where);
        close_list(p, n, from);
        return n;
}

/* "$x :=", "$x =", and for range "$k, $v :=". Else all is left as it was. */
static void declarations(struct parser *p, struct node *pipe, bool is_range)
{
        struct lexer lexer = p->lexer;
        struct token first = p->now, names[2] = {first, first};
        size_t len = 1;

        if (first.kind != TOKEN_VARIABLE)
                return;
        advance(p);
        skip_blanks(p);
        if (p->now.kind == TOKEN_COMMA) {
                if (!is_range)
                        fail(p, p->now.from, "only range can declare two variables");
                advance(p);
                skip_blanks(p);
                if (p->now.kind != TOKEN_VARIABLE)
                        unexpected(p, p->now, "a range; write {{ range $key, $value := ... }}");
                names[len++] = next(p);
                skip_blanks(p);
        }
        if (p->now.kind != TOKEN_DECLARE && p->now.kind != TOKEN_ASSIGN) {
                if (len > 1)
                        unexpected(p, p->now, "a range; write {{ range $key, $value := ... }}");
                p->lexer = lexer;
                p->now = first;
                return;
        }
        pipe->assigns = p->now.kind == TOKEN_ASSIGN;
        pipe->names = take(p, len * sizeof(*pipe->names));
        pipe->names_len = (uint16_t)len;
        /* Go looks for what is set only when it comes to that: then it is an error. */
        for (size_t i = 0; i < len; i++) {
                pipe->names[i] = token_text(p, names[i]);
                declare(p, pipe->names[i]);
        }
        advance(p);
        skip_blanks(p);
}

static struct node *pipeline(struct parser *p, const char *where, enum token_kind end)
{
        size_t from = p->pile_len;
        struct node *pipe;

        skip_blanks(p);
        pipe = node(p, NODE_PIPE, p->now.from, p->now.to);
        declarations(p, pipe, strcmp(where, "range") == 0);
        do {
                struct node *c;

                if (p->pile_len > from)
                        advance(p);
                skip_blanks(p);
                if (p->pile_len > from && p->now.kind == end) /* Go lets a last "|" lead nowhere */
                        break;
                c = command(p, where);
                if (c->len == 0)
                        fail(p, p->now.from, "a value is missing in %s", where);
                if (p->pile_len > from && (c->items[0]->kind >= NODE_DOT && c->items[0]->kind <= NODE_STRING))
                        fail(p, c->from, "a function must follow \"|\"");
                pile(p, c);
        } while (p->now.kind == TOKEN_PIPE);
        if (p->now.kind != end)
                unexpected(p, p->now, where);
        pipe->to = p->now.from;
        close_list(p, pipe, from);
        if (end == TOKEN_CLOSE)
                pipe->to = p->now.to;
        advance(p);
        return pipe;
}

/* An if, with or range, after its keyword. The branches of an `else if` or `else with` chain do not count as nesting. */
static struct node *control(struct parser *p, enum node_kind kind, struct token word)
{
        static const char *const names[] = {[NODE_IF] = "if", [NODE_WITH] = "with", [NODE_RANGE] = "range"};
        struct node *first = node(p, kind, word.from, word.to), *n = first;
        size_t variables = p->variables_len;
        enum token_kind again = kind == NODE_IF ? TOKEN_IF : TOKEN_WITH;
        struct token end;

        if (++p->nesting > SYNTAX_NESTING_MAX)
                fail(p, word.from, "blocks nest deeper than %d", SYNTAX_NESTING_MAX);
        for (;; n = n->otherwise) {
                n->pipe = pipeline(p, names[kind], TOKEN_RIGHT);
                n->to = n->pipe->to;
                p->loops += kind == NODE_RANGE;
                n->body = list(p, &end);
                p->loops -= kind == NODE_RANGE;
                if (end.kind != TOKEN_ELSE || kind == NODE_RANGE || p->now.kind != again)
                        break;
                word = next(p);
                n->otherwise = node(p, kind, word.from, word.to);
        }
        if (end.kind == TOKEN_ELSE) {
                expect(p, TOKEN_RIGHT, "else");
                n->otherwise = list(p, &end);
                if (end.kind != TOKEN_END_WORD)
                        fail(p, end.from, "more than one else; remove one");
        }
        forget(p, variables);
        p->nesting--;
        return first;
}

static bool is_empty(const struct node *body)
{
        for (uint32_t i = 0; i < body->len; i++)
                if (body->items[i]->kind != NODE_TEXT ||
                    strspn(body->items[i]->text.p, " \t\r\n") < body->items[i]->text.len)
                        return false;
        return true;
}

/* Twice is once too often, unless one of them holds nothing but blanks. */
static void define(struct parser *p, struct text name, struct node *body, size_t at)
{
        struct template *t = p->t;

        for (size_t i = p->last_define[bucket(name)]; i > 0; i = t->defines[i - 1].collision) {
                if (text_compare(t->defines[i - 1].name, name) != 0)
                        continue;
                if (is_empty(t->defines[i - 1].body))
                        t->defines[i - 1].body = body;
                else if (!is_empty(body))
                        fail(p, at, "the template \"%.*s\" is defined twice", (int)(name.len < 60 ? name.len : 60),
                             name.p);
                return;
        }
        t->defines = array_grow(t->defines, t->defines_len, &t->defines_room, sizeof(*t->defines));
        t->defines[t->defines_len++] = (struct tree_define){name, body, p->last_define[bucket(name)]};
        p->last_define[bucket(name)] = (uint32_t)t->defines_len;
}

/* The body of a define or a block: it sees no variable but $, and is in no loop. */
static void definition(struct parser *p, struct text name, struct token word)
{
        size_t floor = p->variables_from;
        unsigned loops = p->loops;
        struct token end;
        struct node *body;

        if (++p->nesting > SYNTAX_NESTING_MAX)
                fail(p, word.from, "blocks nest deeper than %d", SYNTAX_NESTING_MAX);
        p->variables_from = p->variables_len;
        p->loops = 0;
        body = list(p, &end);
        if (end.kind != TOKEN_END_WORD)
                fail(p, end.from, "an else without its if");
        forget(p, p->variables_from);
        p->nesting--;
        p->variables_from = floor;
        p->loops = loops;
        define(p, name, body, word.from);
}

static struct text template_name(struct parser *p, const char *where)
{
        skip_blanks(p);
        if (p->now.kind != TOKEN_STRING && p->now.kind != TOKEN_RAW_STRING)
                unexpected(p, p->now, where);
        return unquoted(p, next(p));
}

static struct node *call_template(struct parser *p, struct token word)
{
        bool is_block = word.kind == TOKEN_BLOCK;
        const char *where = is_block ? "block" : "template";
        struct node *n = node(p, NODE_TEMPLATE, word.from, word.to);

        n->called.name = template_name(p, where);
        skip_blanks(p);
        n->to = p->now.from;
        if (is_block || p->now.kind != TOKEN_RIGHT)
                n->called.pipe = pipeline(p, where, TOKEN_RIGHT);
        else
                advance(p);
        if (is_block)
                definition(p, n->called.name, word);
        return n;
}

static struct node *jump(struct parser *p, struct token word)
{
        if (p->loops == 0)
                fail(p, word.from, "break and continue are allowed only inside range");
        expect(p, TOKEN_RIGHT, "break or continue");
        return node(p, word.kind == TOKEN_BREAK ? NODE_BREAK : NODE_CONTINUE, word.from, word.to);
}

/* The delimiter was taken. Return: NULL at an end or an else, which is then in *ret_end. */
static struct node *action(struct parser *p, struct token *ret_end)
{
        struct token word;
        struct node *n;

        skip_blanks(p);
        word = p->now;
        switch (word.kind) {
        case TOKEN_IF: advance(p); return control(p, NODE_IF, word);
        case TOKEN_WITH: advance(p); return control(p, NODE_WITH, word);
        case TOKEN_RANGE: advance(p); return control(p, NODE_RANGE, word);
        case TOKEN_BLOCK:
        case TOKEN_TEMPLATE: advance(p); return call_template(p, word);
        case TOKEN_BREAK:
        case TOKEN_CONTINUE: advance(p); return jump(p, word);
        case TOKEN_END_WORD:
        case TOKEN_ELSE:
                advance(p);
                *ret_end = word;
                if (word.kind == TOKEN_END_WORD)
                        expect(p, TOKEN_RIGHT, "end");
                skip_blanks(p);
                return NULL;
        default: break;
        }
        n = node(p, NODE_ACTION, word.from, word.to);
        n->pipe = pipeline(p, "an action", TOKEN_RIGHT);
        n->to = n->pipe->to;
        return n;
}

static struct node *text_node(struct parser *p, struct token t)
{
        struct node *n = node(p, NODE_TEXT, t.from, t.to);

        n->text = token_text(p, t);
        return n;
}

/* Up to the end or the else that closes it; at the top up to the end of the text. */
static struct node *list(struct parser *p, struct token *ret_end)
{
        struct node *made = node(p, NODE_LIST, p->now.from, p->now.from), *n;
        size_t from = p->pile_len;

        ret_end->kind = TOKEN_END;
        while (p->now.kind != TOKEN_END) {
                struct token t = next(p);

                n = t.kind == TOKEN_TEXT ? text_node(p, t) : action(p, ret_end);
                if (!n)
                        break;
                pile(p, n);
        }
        if (ret_end->kind == TOKEN_END)
                unexpected(p, p->now, "a block");
        close_list(p, made, from);
        return made;
}

static void top(struct parser *p)
{
        struct node *made = node(p, NODE_LIST, 0, 0), *n;
        size_t from = p->pile_len;
        struct token end;

        while (p->now.kind != TOKEN_END) {
                struct token t = next(p), word;

                if (t.kind == TOKEN_LEFT)
                        skip_blanks(p);
                word = p->now;
                if (t.kind == TOKEN_LEFT && word.kind == TOKEN_DEFINE) {
                        struct text name;

                        advance(p);
                        name = template_name(p, "define");
                        expect(p, TOKEN_RIGHT, "define");
                        definition(p, name, word);
                        continue;
                }
                n = t.kind == TOKEN_TEXT ? text_node(p, t) : action(p, &end);
                if (!n)
                        fail(p, end.from,
                             end.kind == TOKEN_ELSE ? "an else without its if"
                                                    : "an end without an open block; remove it");
                pile(p, n);
        }
        close_list(p, made, from);
        p->t->root = made;
}

bool syntax_parse(struct template *t, struct template_findings *findings)
{
        size_t before = findings->len;
        struct parser *p = mem_new(sizeof(*p));

        p->t = t;
        p->findings = findings;
        p->lexer = (struct lexer){.source = t->source, .left = t->left, .right = t->right};
        if (setjmp(p->escape) == 0) {
                advance(p);
                top(p);
        }
        mem_free(p->variables);
        mem_free(p->pile);
        mem_free(p);
        return findings->len == before;
}
