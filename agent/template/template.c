/* agent/template/template.c: a parsed text, what it calls, and the places in it. */
#include "agent/template/template.h"

#include <stdarg.h>
#include <stdio.h>
#include <string.h>

#include "agent/template/arena.h"
#include "agent/template/function.h"
#include "agent/template/syntax.h"
#include "common/array.h"
#include "common/mem.h"

#define TREE_MAX ((size_t)256 * 1024 * 1024)

void template_findings_done(struct template_findings *f)
{
        for (size_t i = 0; i < f->len; i++)
                mem_free(f->items[i].text);
        mem_free(f->items);
        *f = (struct template_findings){NULL, 0};
}

#define FIRST_BLOCK ((size_t)2048) /* most templates are short */

static const char *const *expand_denylist(struct arena *a, const char *const *entries)
{
        const char **names;
        size_t len = 0;

        if (!entries)
                return NULL;
        names = arena_take(a, (function_count() + 1) * sizeof(*names));
        for (size_t i = 0; i < function_count(); i++) {
                const char *const *entry = entries;

                while (*entry && !function_is_denied_by(function_at(i), *entry))
                        entry++;
                if (*entry)
                        names[len++] = function_at(i)->name;
        }
        return names;
}

bool template_denylist_entry_matches(const char *entry)
{
        for (size_t i = 0; i < function_count(); i++)
                if (function_is_denied_by(function_at(i), entry))
                        return true;
        return function_matches_unsupported(entry);
}

static struct text copy_text(struct arena *a, const char *text, size_t len)
{
        char *p = arena_take(a, len + 1);

        if (len)
                memcpy(p, text, len);
        return (struct text){p, len};
}

/* The texts among the arguments that stand there as they are, up to the first that does not. piped: one more comes from before. */
static void note_call(struct template *t, const struct node *function, struct node *const *args, uint32_t args_len,
                      bool piped)
{
        const char **literals = arena_take(t->arena, (args_len + 1) * sizeof(*literals));
        struct template_call *c;
        uint32_t len = 0;

        for (; len < args_len && args[len]->kind == NODE_STRING; len++)
                literals[len] = copy_text(t->arena, args[len]->text.p, args[len]->text.len).p;
        t->calls = array_grow(t->calls, t->calls_len, &t->calls_room, sizeof(*t->calls));
        c = &t->calls[t->calls_len++];
        *c = (struct template_call){
                .function = function->function->name, .literals = literals, .all_literal = len == args_len && !piped};
        c->is_denied = tree_is_denied(t, c->function);
        if (strcmp(c->function, "writeToFile") == 0 && args_len + piped == 6 && args[4]->kind == NODE_STRING)
                c->flags = copy_text(t->arena, args[4]->text.p, args[4]->text.len).p;
        tree_seek(t, &t->calls_cursor, function->from, &c->line, &c->column);
}

static void note_calls(struct template *t, const struct node *n, bool piped)
{
        if (!n)
                return;
        switch (n->kind) {
        case NODE_ACTION:
        case NODE_IF:
        case NODE_WITH:
        case NODE_RANGE:
                for (;; n = tree_else_if(n)) {
                        note_calls(t, n->pipe, false);
                        note_calls(t, n->body, false);
                        if (!tree_else_if(n))
                                break;
                }
                note_calls(t, n->otherwise, false);
                break;
        case NODE_TEMPLATE: note_calls(t, n->called.pipe, false); break;
        case NODE_COMMAND:
                if (n->items[0]->kind == NODE_FUNCTION)
                        note_call(t, n->items[0], n->items + 1, n->len - 1, piped);
                for (uint32_t i = n->items[0]->kind == NODE_FUNCTION; i < n->len; i++)
                        note_calls(t, n->items[i], false);
                break;
        case NODE_FUNCTION: note_call(t, n, NULL, 0, false); break;
        case NODE_LIST:
        case NODE_PIPE:
        case NODE_CHAIN:
                for (uint32_t i = 0; i < n->len; i++)
                        note_calls(t, n->items[i], i > 0);
                break;
        default: break;
        }
}

struct template *template_parse(const struct template_source *src, struct template_findings *ret_findings)
{
        struct template *t = mem_new(sizeof(*t));
        const char *left = src->left && *src->left ? src->left : "{{",
                   *right = src->right && *src->right ? src->right : "}}";
        bool fits = src->len <= TEMPLATE_SOURCE_MAX;

        *ret_findings = (struct template_findings){NULL, 0};
        t->arena = arena_new(FIRST_BLOCK, TREE_MAX);
        t->name = copy_text(t->arena, src->name, strlen(src->name)).p;
        t->source = copy_text(t->arena, src->text, fits ? src->len : 0);
        t->left = copy_text(t->arena, left, strlen(left));
        t->right = copy_text(t->arena, right, strlen(right));
        t->denied = expand_denylist(t->arena, src->denied);
        if (!fits)
                tree_fault(ret_findings, t, 0, "the template is longer than %zu MiB; split it",
                           TEMPLATE_SOURCE_MAX >> 20);
        if (!fits || !syntax_parse(t, ret_findings))
                return template_free(t);
        return t;
}

struct template *template_free(struct template *t)
{
        if (!t)
                return NULL;
        arena_free(t->arena);
        mem_free(t->defines);
        mem_free(t->calls);
        return mem_free(t);
}

const struct template_call *template_calls(struct template *t, size_t *ret_len)
{
        if (!t->calls) {
                note_calls(t, t->root, false);
                for (size_t i = 0; i < t->defines_len; i++)
                        note_calls(t, t->defines[i].body, false);
        }
        *ret_len = t->calls_len;
        return t->calls;
}
