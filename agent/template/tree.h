/* agent/template/tree.h: a template's text as a tree. The tree borrows from the text, both belong to the template. */
#ifndef AGENT_TEMPLATE_TREE_H
#define AGENT_TEMPLATE_TREE_H

#include "agent/template/number.h"
#include "agent/template/template.h"
#include "agent/template/value.h"

struct arena;
struct function;

enum node_kind {
        NODE_LIST,   /* items: one after the other */
        NODE_TEXT,   /* text */
        NODE_ACTION, /* pipe: its value is printed, unless it declares */
        NODE_IF,
        NODE_WITH,
        NODE_RANGE,    /* pipe, body, otherwise: a list, or the next if or with of an `else if` chain */
        NODE_TEMPLATE, /* called.name with called.pipe, which may be NULL */
        NODE_BREAK,
        NODE_CONTINUE,
        NODE_END,
        NODE_ELSE, /* seen by the parser alone */

        NODE_PIPE,     /* items: commands; names: what is declared or, with `assigns`, set */
        NODE_COMMAND,  /* items: a function and its arguments, or one operand */
        NODE_FUNCTION, /* function */
        NODE_FIELD,    /* names: of the dot */
        NODE_CHAIN,    /* items[0] and names of its members */
        NODE_VARIABLE, /* names: the variable, then members */
        NODE_DOT,
        NODE_NIL,
        NODE_BOOL,   /* flag */
        NODE_NUMBER, /* number */
        NODE_STRING, /* text */
};

struct node {
        uint8_t kind;
        bool assigns, flag;
        uint16_t names_len;
        uint32_t from, to; /* where it stands in the text */
        uint32_t len;      /* of items */
        union {
                struct {
                        struct node **items;
                        struct text *names;
                };
                struct {
                        struct node *pipe, *body, *otherwise;
                };
                struct {
                        struct node *pipe;
                        struct text name;
                } called;
                struct text text;
                struct number *number;
                const struct function *function;
        };
};

struct tree_define {
        struct text name;
        struct node *body;
        uint32_t collision; /* for the parser: 1 + the index of the previous name with the same hash */
};

struct tree_cursor { /* finds the line and column of many nearby nodes without reading the text from its start; zero at first */
        size_t at, line_start;
        unsigned lines;
};

struct template
{
        struct arena *arena;
        const char *name;
        struct text source;
        struct text left, right;
        const char *const *denied; /* names of functions, with globs expanded; ends in NULL */
        struct node *root;
        struct tree_define *defines;
        size_t defines_len, defines_room;
        struct template_call *calls;
        size_t calls_len, calls_room;
        struct tree_cursor calls_cursor;
};

void tree_seek(const struct template *t, struct tree_cursor *c, size_t at, unsigned *ret_line, unsigned *ret_column);
const struct node *tree_else_if(const struct node *n); /* the next branch of an `else if` or `else with` chain; NULL: none */
void tree_fault(struct template_findings *f, const struct template *t, size_t at, const char *fmt, ...)
        __attribute__((format(printf, 4, 5)));
const struct node *tree_defined(const struct template *t, struct text name); /* NULL: not defined */
bool tree_is_denied(const struct template *t, const char *function);

const char *tree_name(const struct template *t);
struct text tree_source(const struct template *t, const struct node *n);
void tree_place(const struct template *t, const struct node *n, unsigned *ret_line, unsigned *ret_column);

#endif
