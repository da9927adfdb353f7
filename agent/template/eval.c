/* agent/template/eval.c: walks the tree of a template. The rules are those of Go's text/template with missingkey=zero. */
#include "agent/template/eval.h"

#include <errno.h>
#include <string.h>

#include "agent/template/function.h"
#include "agent/template/print.h"
#include "agent/template/tree.h"
#include "common/mem.h"

enum flow { FLOW_ON, FLOW_BREAK, FLOW_CONTINUE };

struct call { /* what a function, a method or a member is given */
        struct node *const *args;
        uint32_t len;
        const struct value *piped; /* the last argument, from the command before; NULL: none */
        const struct value *self;  /* the value whose method is called; NULL: none */
};

static const struct call no_call = {NULL, 0, NULL, NULL};

static enum flow walk(struct run *r, struct value dot, const struct node *n);
static struct value eval_pipe(struct run *r, struct value dot, const struct node *pipe);
static struct value eval_call(struct run *r, struct value dot, const struct node *at, const struct function *f,
                              struct call c);

static void deeper(struct run *r)
{
        if (++r->nesting > RUN_DEPTH_MAX)
                run_fail_bound(r, "templates and blocks are nested deeper than %d; does a template call itself?",
                               RUN_DEPTH_MAX);
}

/* Protect values from run_collect() until release(). */
static void hold(struct run *r, struct run_hold *h, const struct value *values, size_t len)
{
        *h = (struct run_hold){r->holds, values, len};
        r->holds = h;
}

static void release(struct run *r, const struct run_hold *h)
{
        r->holds = h->outer;
}

static void push(struct run *r, struct text name, struct value v)
{
        if (r->variables_len == r->variables_room) {
                size_t room = r->variables_room ? r->variables_room * 2 : 16;
                struct variable *grown = run_take(r, room * sizeof(*grown));

                if (r->variables_len)
                        memcpy(grown, r->variables, r->variables_len * sizeof(*grown));
                r->variables = grown;
                r->variables_room = room;
        }
        r->variables[r->variables_len++] = (struct variable){name, v};
}

static struct variable *variable(struct run *r, struct text name)
{
        run_check_time(r);
        for (size_t i = r->variables_len; i > r->frame; i--)
                if (text_compare(r->variables[i - 1].name, name) == 0)
                        return &r->variables[i - 1];
        run_fail(r, "the variable %.*s is not declared here; declare it with := first", (int)name.len, name.p);
}

/* Nothing has members that are nothing; but nothing that stands in a map is an error, as it is to Go. */
static struct value member_of_map(struct run *r, struct value v, struct text name)
{
        const struct value *found = value_find(v.map, name);
        const char *origin = v.map->origin;

        if (found)
                return run_miss_null(r, v, *found);
        if (r->error_on_missing_key)
                run_fail(r, "there is no key \"%.*s\"%s%s", (int)name.len, name.p, origin ? " in " : "",
                         origin ? origin : "");
        return run_miss(r, v, name);
}

static struct value number_method(struct run *r, struct value v, struct text name, struct call c)
{
        struct value text = value_text(v.text), made;

        if (c.len || c.piped)
                run_fail(r, "%.*s takes no argument", (int)name.len, name.p);
        if (text_is(name, "String"))
                return text;
        if (text_is(name, "Int64"))
                return function_parse_int(r, &text, 1);
        made = function_parse_float(r, &text, 1);
        return made;
}

/* Outside `with`, the dot is empty, which is a mistake. The fields of an absent optionalSecret are empty on purpose. */
static bool begins_at_dot(const struct node *n)
{
        return n->kind == NODE_FIELD || (n->kind == NODE_VARIABLE && text_is(n->names[0], "$"));
}

static struct value member(struct run *r, struct value dot, const struct node *at, struct value of, struct text name,
                           struct call c)
{
        const struct function *method = of.type == VALUE_SCRATCH ? function_scratch_method(name)
                                        : of.type == VALUE_TIME  ? function_time_method(name)
                                                                 : NULL;
        const struct value *found;

        r->at = at;
        c.self = &of;
        if (method)
                return eval_call(r, dot, at, method, c);
        if (of.type == VALUE_NUMBER && (text_is(name, "String") || text_is(name, "Int64") || text_is(name, "Float64")))
                return number_method(r, of, name, c);
        if (of.type == VALUE_NONE && !r->error_on_missing_key) {
                if (!of.miss && begins_at_dot(at))
                        return run_miss(r, of, at->names[at->names_len - 1]);
                return run_miss_null(r, of, of);
        }
        if (of.type == VALUE_NONE || of.type == VALUE_NIL || of.type == VALUE_NIL_POINTER)
                run_fail(r, "cannot read field \"%.*s\": the value before it is nil or missing", (int)name.len, name.p);
        if (c.len || c.piped)
                run_fail(r, "\"%.*s\" is not a function and takes no argument", (int)name.len, name.p);
        if (of.type == VALUE_MAP || of.type == VALUE_STRING_MAP)
                return member_of_map(r, of, name);
        found = of.type == VALUE_RECORD ? value_member(of.record, name) : NULL;
        if (found)
                return *found;
        if (of.type == VALUE_RECORD && of.record->has_itself && text_is(name, "Data"))
                return of;
        run_fail(r, "there is no field \"%.*s\" in a value of type %s", (int)name.len, name.p, value_type_name(of));
}

/* .a.b.c: the last one gets the arguments. */
static struct value members(struct run *r, struct value dot, const struct node *n, struct value of, size_t from,
                            struct call c)
{
        for (size_t i = from; i < n->names_len; i++)
                of = member(r, dot, n, of, n->names[i], i + 1 == n->names_len ? c : no_call);
        return of;
}

static void no_function(struct run *r, const struct node *n, struct call c)
{
        r->at = n;
        if (c.len || c.piped)
                run_fail(r, "this is not a function and takes no argument");
}

static struct value constant(struct run *r, const struct node *n)
{
        const struct number *c = n->number;

        r->at = n;
        if (c->looks_float)
                return value_float(c->f);
        if (!c->is_int)
                run_fail(r, "the number is too large for an int");
        return value_int(c->i);
}

/* One operand, with what it is given: the first word of a command, or an argument, which is given nothing. */
static struct value eval_operand(struct run *r, struct value dot, const struct node *n, struct call c)
{
        struct value of;

        switch (n->kind) {
        case NODE_FUNCTION: return eval_call(r, dot, n, n->function, c);
        case NODE_FIELD: return members(r, dot, n, dot, 0, c);
        case NODE_CHAIN: of = eval_operand(r, dot, n->items[0], no_call); return members(r, dot, n, of, 0, c);
        case NODE_VARIABLE:
                if (n->names_len == 1)
                        no_function(r, n, c);
                r->at = n;
                return members(r, dot, n, variable(r, n->names[0])->value, 1, c);
        default: break;
        }
        no_function(r, n, c);
        switch (n->kind) {
        case NODE_PIPE: return eval_pipe(r, dot, n);
        case NODE_DOT: return dot;
        case NODE_BOOL: return value_bool(n->flag);
        case NODE_NUMBER: return constant(r, n);
        case NODE_STRING: return value_text(n->text);
        default: return (struct value){.type = VALUE_NONE};
        }
}

static struct value nothing_as(struct run *r, char type)
{
        struct value v = {.type = VALUE_NONE};

        if (type == 'm' || type == 'l' || type == 'L') {
                v = type == 'm' ? value_map(r, VALUE_MAP) : value_list(r, type == 'l' ? VALUE_STRINGS : VALUE_LIST, 0);
                *(type == 'm' ? &v.map->is_nil : &v.list->is_nil) = true;
        }
        return v;
}

/* Is the value of the type that a function wants? Nothing is converted, as in Go. */
static struct value fit(struct run *r, const struct function *f, char type, struct value v)
{
        static const struct {
                char letter;
                enum value_type type;
                const char *text;
        } wanted[] = {{'s', VALUE_STRING, "a string"},
                      {'i', VALUE_INT, "an integer (int)"},
                      {'b', VALUE_BOOL, "true or false"},
                      {'f', VALUE_FLOAT, "a floating-point number"},
                      {'t', VALUE_TIME, "a date, as from sprig_toDate"},
                      {'m', VALUE_MAP, "a map"},
                      {'l', VALUE_STRINGS, "a list of strings ([]string)"},
                      {'L', VALUE_LIST, "a list ([]interface {})"}};
        const char *advice = v.type == VALUE_NUMBER ? "; convert it to a string with `print`" : "";

        if (type == 'a' || type == 'v')
                return v;
        if (v.type == VALUE_NONE && (type == 'm' || type == 'l' || type == 'L'))
                return nothing_as(r, type);
        for (size_t i = 0; i < array_len(wanted); i++) {
                if (wanted[i].letter != type || wanted[i].type == v.type)
                        continue;
                r->function = f->name;
                run_fail(r, "wrong type: expected %s, got %s%s", wanted[i].text,
                         v.type == VALUE_NONE || v.type == VALUE_NIL ? "no value (a key is missing or null)"
                                                                     : value_type_name(v),
                         advice);
        }
        return v;
}

static struct value eval_arg(struct run *r, struct value dot, const struct function *f, char type, const struct node *n)
{
        struct value v;

        if (n->kind == NODE_NUMBER && type == 'i' && n->number->is_int)
                return value_int(n->number->i);
        if (n->kind == NODE_NUMBER && type == 'f' && n->number->is_float)
                return value_float(n->number->f);
        v = eval_operand(r, dot, n, no_call);
        r->at = n;
        return fit(r, f, type, v);
}

/* and, or: the first value that decides, the later ones are not evaluated. */
static struct value eval_logic(struct run *r, struct value dot, const struct function *f, struct call c)
{
        struct value v = {.type = VALUE_NONE};

        for (uint32_t i = 0; i < c.len; i++) {
                v = eval_operand(r, dot, c.args[i], no_call);
                if (value_truth(v) == function_is_or(f) || r->undecided)
                        return v;
        }
        return c.piped ? *c.piped : v;
}

/* The type of argument number i; '\0': there is none. */
static char parameter(const struct function *f, size_t i)
{
        size_t len = strlen(f->parameters);
        bool any = len && f->parameters[len - 1] == '*';

        if (any && i >= len - 1)
                return f->parameters[len - 2];
        return i < len ? f->parameters[i] : '\0';
}

static void check_count(struct run *r, const struct function *f, size_t len)
{
        size_t fixed = strcspn(f->parameters, "*");
        bool any = f->parameters[fixed] == '*';

        if (any)
                fixed--;
        if (len < fixed || (len > fixed && !any))
                run_fail(r, "expected %s%zu argument%s, got %zu", any ? "at least " : "", fixed, fixed == 1 ? "" : "s",
                         len);
}

static struct value eval_call(struct run *r, struct value dot, const struct node *at, const struct function *f,
                              struct call c)
{
        size_t len = c.len + (c.piped != NULL);
        struct value *args, made;
        struct run_hold held;

        r->at = at;
        r->function = f->name;
        if (tree_is_denied(r->t, f->name))
                run_fail(r, "the function is disabled by function_denylist");
        check_count(r, f, len);
        run_step(r, 1);
        r->function = NULL;
        deeper(r);
        if (function_is_and(f) || function_is_or(f)) {
                made = eval_logic(r, dot, f, c);
        } else {
                args = run_take(r, (len + 1) * sizeof(*args));
                if (c.self)
                        args[len] = *c.self;
                hold(r, &held, args, len + 1);
                for (uint32_t i = 0; i < c.len; i++)
                        args[i] = eval_arg(r, dot, f, parameter(f, i), c.args[i]);
                r->at = at;
                if (c.piped)
                        args[c.len] = fit(r, f, parameter(f, c.len), *c.piped);
                r->function = f->name;
                run_check_time(r);
                made = f->call(r, args, len);
                if (r->misses && !c.self)
                        made.miss = run_miss_inherit(r, f, args, len, made);
                release(r, &held);
                r->function = NULL;
        }
        r->nesting--;
        return made;
}

static struct value eval_command(struct run *r, struct value dot, const struct node *n, const struct value *piped)
{
        struct call c = {n->items + 1, n->len - 1, piped, NULL};

        if (n->items[0]->kind == NODE_FUNCTION)
                return eval_call(r, dot, n, n->items[0]->function, c);
        r->at = n;
        if (n->items[0]->kind == NODE_NIL)
                run_fail(r, "nil cannot be used as a command");
        return eval_operand(r, dot, n->items[0], c);
}

static struct value eval_pipe(struct run *r, struct value dot, const struct node *pipe)
{
        struct value v = {.type = VALUE_NONE};

        deeper(r);
        for (uint32_t i = 0; i < pipe->len; i++) {
                struct value before = v;
                struct run_hold held;

                hold(r, &held, &before, 1);
                v = value_plain(eval_command(r, dot, pipe->items[i], i > 0 ? &before : NULL));
                release(r, &held);
        }
        for (size_t i = 0; i < pipe->names_len; i++) {
                if (pipe->assigns)
                        variable(r, pipe->names[i])->value = v;
                else
                        push(r, pipe->names[i], v);
        }
        r->nesting--;
        return v;
}

static enum flow walk_if(struct run *r, struct value dot, const struct node *n)
{
        size_t variables = r->variables_len;
        struct value v = eval_pipe(r, dot, n->pipe);
        enum flow flow = FLOW_ON;

        while (!value_truth(v) && !r->undecided && tree_else_if(n)) {
                n = tree_else_if(n);
                run_step(r, 1);
                v = eval_pipe(r, dot, n->pipe);
        }
        if (value_truth(v) && !(r->undecided && n->kind == NODE_IF))
                flow = walk(r, n->kind == NODE_WITH ? v : dot, n->body);
        else if (n->otherwise && !r->undecided)
                flow = walk(r, dot, n->otherwise);
        r->variables_len = variables;
        return flow;
}

/* One turn. The variables of the range stand on top of the stack. Return: false after a break. */
static bool turn(struct run *r, const struct node *n, struct value key, struct value item)
{
        const struct node *pipe = n->pipe;
        size_t variables = r->variables_len;
        enum flow flow;

        run_step(r, 1);
        for (size_t i = 0; i < pipe->names_len; i++) {
                struct value v = i + 1 == pipe->names_len ? item : key;

                if (pipe->assigns)
                        variable(r, pipe->names[i])->value = v;
                else
                        r->variables[variables - pipe->names_len + i].value = v;
        }
        flow = walk(r, item, n->body);
        r->variables_len = variables;
        return flow != FLOW_BREAK;
}

static void walk_numbers(struct run *r, const struct node *n, int64_t from, int64_t to, struct value like,
                         bool count_keys)
{
        for (int64_t i = from; i < to; i++) {
                like.i = i;
                if (!turn(r, n, count_keys ? value_int(i - from) : (struct value){.type = VALUE_NONE}, like))
                        break;
        }
}

static void walk_items(struct run *r, const struct node *n, struct value v)
{
        bool is_map = v.type == VALUE_MAP || v.type == VALUE_STRING_MAP;

        for (size_t i = 0; i < value_len(v); i++)
                if (!turn(r, n, is_map ? value_text(v.map->entries[i].key) : value_int((int64_t)i),
                          is_map ? v.map->entries[i].value : v.list->items[i]))
                        break;
}

/* Return: false where there was nothing to go through. */
static bool walk_all(struct run *r, const struct node *n, struct value v)
{
        switch (v.type) {
        case VALUE_NONE:
        case VALUE_NIL: return false;
        case VALUE_LIST:
        case VALUE_STRINGS:
        case VALUE_MAP:
        case VALUE_STRING_MAP: walk_items(r, n, v); return value_len(v) > 0;
        case VALUE_COUNT:
                walk_numbers(r, n, v.count.from, v.count.to, value_int64(0), true);
                return v.count.from < v.count.to;
        case VALUE_INT:
        case VALUE_INT64:
        case VALUE_UINT8:
        case VALUE_UINT64:
                if (n->pipe->names_len > 1)
                        run_fail(r, "a range over a number takes only one variable");
                walk_numbers(r, n, 0, v.i, v, false);
                return v.i > 0;
        default: run_fail(r, "range requires a list, a map or an integer, got %s", value_type_name(v));
        }
}

static enum flow walk_range(struct run *r, struct value dot, const struct node *n)
{
        size_t variables = r->variables_len;
        struct value v = eval_pipe(r, dot, n->pipe);
        enum flow flow = FLOW_ON;
        struct run_hold held;

        r->at = n->pipe;
        if (v.type ==
            VALUE_MAP) /* The body may add or remove keys, and Go visits those that were there at the start. */
                v = value_copy_map(r, v);
        if (v.miss && !n->otherwise)
                (void)run_miss_use(r, USE_LOOP, n->pipe, v);
        hold(r, &held, &v, 1);
        if (!walk_all(r, n, v) && n->otherwise)
                flow = walk(r, dot, n->otherwise);
        release(r, &held);
        r->variables_len = variables;
        return flow;
}

static void walk_body(struct run *r, struct text name, struct value dot)
{
        const struct node *body = tree_defined(r->t, name);
        size_t frame = r->frame, variables = r->variables_len;

        if (!body)
                run_fail(r, "no template of this name is defined");
        r->frame = r->variables_len;
        push(r, TEXT("$"), dot);
        walk(r, dot, body);
        r->variables_len = variables;
        r->frame = frame;
}

static void walk_template(struct run *r, struct value dot, const struct node *n)
{
        struct value given = {.type = VALUE_NONE};

        if (n->called.pipe)
                given = eval_pipe(r, dot, n->called.pipe);
        r->at = n;
        walk_body(r, n->called.name, given);
}

struct value eval_template(struct run *r, struct text name, struct value dot)
{
        struct build b = {.run = r, .is_nested = true}, *out = r->out;
        const char *function = r->function;
        const struct node *at = r->at;
        const struct value written = value_text((struct text){out->p, out->len});
        struct run_hold held;

        hold(r, &held, &written, 1);
        r->out = &b;
        walk_body(r, name, dot);
        release(r, &held);
        r->out = out;
        r->function = function;
        r->at = at;
        return (struct value){.type = VALUE_STRING, .miss = b.miss, .text = build_done(&b)};
}

static enum flow walk(struct run *r, struct value dot, const struct node *n)
{
        enum flow flow = FLOW_ON;
        struct run_hold held;
        struct value v;

        run_step(r, 1);
        hold(r, &held, &dot, 1);
        run_collect(r);
        if (n->kind != NODE_LIST)
                r->at = n;
        deeper(r);
        switch (n->kind) {
        case NODE_LIST:
                for (uint32_t i = 0; i < n->len && flow == FLOW_ON; i++)
                        flow = walk(r, dot, n->items[i]);
                break;
        case NODE_TEXT: build_text(r->out, n->text); break;
        case NODE_ACTION:
                v = eval_pipe(r, dot, n->pipe);
                r->at = n;
                if (n->pipe->names_len > 0)
                        break;
                print_result(r->out, v);
                if (r->misses)
                        run_miss_print(r, r->out, n->pipe, v);
                break;
        case NODE_IF:
        case NODE_WITH: flow = walk_if(r, dot, n); break;
        case NODE_RANGE: flow = walk_range(r, dot, n); break;
        case NODE_TEMPLATE: walk_template(r, dot, n); break;
        case NODE_BREAK: flow = FLOW_BREAK; break;
        default: flow = FLOW_CONTINUE; break;
        }
        release(r, &held);
        r->nesting--;
        return flow;
}

void eval_run(struct run *r)
{
        const struct value nothing = {.type = VALUE_NONE};

        if (r->variables_len == 0)
                push(r, TEXT("$"), nothing);
        for (; r->next_item < r->t->root->len;)
                walk(r, nothing, r->t->root->items[r->next_item++]);
}
