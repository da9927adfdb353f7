/* agent/template/tree.c: what a parsed text knows of itself: names, places, what it defines. */
#include "agent/template/tree.h"

#include <stdarg.h>
#include <stdio.h>
#include <string.h>

#include "common/mem.h"

const char *tree_name(const struct template *t)
{
        return t->name;
}

struct text tree_source(const struct template *t, const struct node *n)
{
        return (struct text){t->source.p + n->from, n->to - n->from};
}

void tree_seek(const struct template *t, struct tree_cursor *c, size_t at, unsigned *ret_line, unsigned *ret_column)
{
        const char *text = t->source.p, *next;

        for (; at < c->line_start; c->lines--) {
                next = memrchr(text, '\n', c->line_start - 1);
                c->at = c->line_start = next ? (size_t)(next - text) + 1 : 0;
        }
        for (; c->at < at && (next = memchr(text + c->at, '\n', at - c->at)) != NULL; c->lines++)
                c->at = c->line_start = (size_t)(next - text) + 1;
        c->at = at;
        *ret_line = c->lines + 1;
        *ret_column = (unsigned)(at - c->line_start) + 1;
}

static void place_of(const struct template *t, size_t at, unsigned *ret_line, unsigned *ret_column)
{
        tree_seek(t, &(struct tree_cursor){0}, at, ret_line, ret_column);
}

const struct node *tree_else_if(const struct node *n)
{
        return n->otherwise && n->otherwise->kind != NODE_LIST ? n->otherwise : NULL;
}

void tree_place(const struct template *t, const struct node *n, unsigned *ret_line, unsigned *ret_column)
{
        place_of(t, n->from, ret_line, ret_column);
}

void tree_fault(struct template_findings *f, const struct template *t, size_t at, const char *fmt, ...)
{
        struct template_finding *item;
        char text[500];
        va_list args;

        va_start(args, fmt);
        vsnprintf(text, sizeof(text), fmt, args);
        va_end(args);
        f->items = mem_resize(f->items, f->len + 1, sizeof(*f->items));
        item = &f->items[f->len++];
        place_of(t, at, &item->line, &item->column);
        item->text = mem_strdup(text);
}

const struct node *tree_defined(const struct template *t, struct text name)
{
        for (size_t i = 0; i < t->defines_len; i++)
                if (text_compare(t->defines[i].name, name) == 0)
                        return t->defines[i].body;
        return NULL;
}

bool tree_is_denied(const struct template *t, const char *function)
{
        for (const char *const *d = t->denied; d && *d; d++)
                if (strcmp(*d, function) == 0)
                        return true;
        return false;
}
