/*
 * agent/template/regex.c: compiles a regular expression to a program, and runs all paths through it in step (a Pike VM).
 *
 * Paths are kept in order of preference, and only the first to reach an instruction at a position continues. If a loop can
 * match the empty string, the result therefore depends on the shape of the program, so loops have the same shape as in Go.
 */
#include "agent/template/regex.h"

#include <errno.h>
#include <string.h>

#include "agent/template/arena.h"

#define UNSET          UINT32_MAX
#define WORK_PER_CHECK 16384 /* instructions and slots between two checks of the time limit */

enum op { OP_MATCH, OP_SET, OP_SPLIT, OP_SAVE, OP_ASSERT };

struct instruction {
        enum op op;
        uint32_t next;
        uint32_t argument;           /* SPLIT: the less preferred successor. SAVE: a slot. ASSERT: a condition */
        const struct regex_set *set; /* SET */
        uint64_t visit;              /* the last step in which a path reached it */
};

/* Paths that wait at OP_SET or OP_MATCH. Each is its instruction's index, followed by its slots. */
struct paths {
        uint32_t *words;
        size_t len;
};

/* An alternative that follow() has yet to try, or a slot that it must restore first. */
struct pending {
        uint32_t slot;  /* UNSET: an alternative */
        uint32_t value; /* the slot's value, or the alternative's instruction */
};

struct regex {
        struct regex_limits limits;
        const struct regex_name *names;
        struct instruction *program; /* Instruction 0 is the only OP_MATCH. */
        uint32_t len, sets, start;
        size_t slots;        /* two offsets for each recorded group */
        unsigned conditions; /* all that the program asserts */
        bool can_start[256]; /* Can a match that is not at the start of the string begin with this byte? */

        struct text subject;
        uint32_t *match; /* slots */
        uint32_t *fresh; /* slots of a path that begins */
        struct paths paths[2];
        struct pending *stack;
        uint64_t step;
        size_t work;
        uint64_t changed;   /* the last step that changed the paths */
        uint64_t idle[128]; /* for each ASCII character, the last step in which it left the paths unchanged */
};

/* --- compiling, from the end of the pattern to its start, so that each instruction's successor is known --- */

static uint32_t emit(struct regex *re, enum op op, uint32_t next, uint32_t argument)
{
        re->program[re->len] = (struct instruction){.op = op, .next = next, .argument = argument};
        return re->len++;
}

static uint32_t set_split(struct regex *re, uint32_t split, uint32_t body, uint32_t skip, bool is_lazy)
{
        re->program[split].next = is_lazy ? skip : body;
        re->program[split].argument = is_lazy ? body : skip;
        return split;
}

static uint32_t emit_optional(struct regex *re, uint32_t body, uint32_t skip, bool is_lazy)
{
        return set_split(re, emit(re, OP_SPLIT, 0, 0), body, skip, is_lazy);
}

static uint32_t compile(struct regex *re, const struct regex_node *n, uint32_t next);

/* x{2,} is xx+, and x{2,4} is xx(x(x)?)?. If x can be empty, x* is (x+)?. */
static uint32_t compile_repeat(struct regex *re, const struct regex_node *n, uint32_t next)
{
        uint32_t entry = next, copies = n->min;

        if (n->max == REGEX_UNBOUNDED) {
                uint32_t loop = emit(re, OP_SPLIT, 0, 0);

                entry = compile(re, n->last, loop);
                set_split(re, loop, entry, next, n->is_lazy);
                if (n->min == 0)
                        return n->last->is_nullable ? emit_optional(re, entry, next, n->is_lazy) : loop;
                copies--;
        } else {
                for (uint32_t i = n->min; i < n->max; i++)
                        entry = emit_optional(re, compile(re, n->last, entry), next, n->is_lazy);
        }
        for (uint32_t i = 0; i < copies; i++)
                entry = compile(re, n->last, entry);
        return entry;
}

/* Return: the first instruction of code that matches n and continues at `next`. */
static uint32_t compile(struct regex *re, const struct regex_node *n, uint32_t next)
{
        uint32_t entry = next;

        switch (n->kind) {
        case REGEX_SET:
                entry = emit(re, OP_SET, next, 0);
                re->program[entry].set = &n->set;
                re->sets++;
                break;
        case REGEX_ASSERT: re->conditions |= n->number; return emit(re, OP_ASSERT, next, n->number);
        case REGEX_GROUP:
                entry = compile(re, n->last, emit(re, OP_SAVE, next, 2 * n->number + 1));
                return emit(re, OP_SAVE, entry, 2 * n->number);
        case REGEX_REPEAT: return compile_repeat(re, n, next);
        case REGEX_SEQUENCE:
                for (const struct regex_node *child = n->last; child; child = child->previous)
                        entry = compile(re, child, entry);
                break;
        case REGEX_CHOICE:
                entry = compile(re, n->last, next);
                for (const struct regex_node *child = n->last->previous; child; child = child->previous)
                        entry = emit_optional(re, compile(re, child, next), entry, false);
                break;
        }
        return entry;
}

/* --- searching --- */

static uint32_t *path_at(const struct regex *re, const struct paths *paths, size_t i)
{
        return paths->words + i * (re->slots + 1);
}

/* Adds the paths that lead from instruction `at` to a character or to the end. `slots` is changed, and then restored. */
static void follow(struct regex *re, struct paths *to, uint32_t at, uint32_t *slots, size_t offset, unsigned conditions)
{
        size_t depth = 0;

        for (;;) {
                struct instruction *in = &re->program[at];
                bool continues = in->visit != re->step;

                in->visit = re->step;
                re->work++;
                if (continues && in->op == OP_SPLIT) {
                        re->stack[depth++] = (struct pending){UNSET, in->argument};
                } else if (continues && in->op == OP_ASSERT) {
                        continues = conditions & in->argument;
                } else if (continues && in->op == OP_SAVE && in->argument < re->slots) {
                        re->stack[depth++] = (struct pending){in->argument, slots[in->argument]};
                        slots[in->argument] = (uint32_t)offset;
                } else if (continues && in->op != OP_SAVE) {
                        uint32_t *path = path_at(re, to, to->len++);

                        path[0] = at;
                        for (size_t i = 0; i < re->slots; i++)
                                path[i + 1] = slots[i];
                        re->work += re->slots;
                        continues = false;
                }
                at = in->next;
                if (continues)
                        continue;
                for (; depth > 0 && re->stack[depth - 1].slot != UNSET; depth--)
                        slots[re->stack[depth - 1].slot] = re->stack[depth - 1].value;
                if (depth == 0)
                        return;
                at = re->stack[--depth].value;
        }
}

static unsigned conditions_at(const struct regex *re, size_t offset)
{
        unsigned char before = offset > 0 ? (unsigned char)re->subject.p[offset - 1] : '\n';
        unsigned char after = offset < re->subject.len ? (unsigned char)re->subject.p[offset] : '\n';

        if (re->conditions == 0)
                return 0;
        return (offset == 0 ? REGEX_TEXT_START : 0) | (offset == re->subject.len ? REGEX_TEXT_END : 0) |
               (before == '\n' ? REGEX_LINE_START : 0) | (after == '\n' ? REGEX_LINE_END : 0) |
               (regex_is_word_byte(before) != regex_is_word_byte(after) ? REGEX_BOUNDARY : REGEX_NO_BOUNDARY);
}

static bool contains(const struct regex_set *set, uint32_t c)
{
        size_t from = 0, to = set->len;

        while (from < to) {
                size_t middle = from + (to - from) / 2;

                if (c < set->ranges[middle].first)
                        to = middle;
                else if (c > set->ranges[middle].last)
                        from = middle + 1;
                else
                        return true;
        }
        return false;
}

/* Moves all paths over the character at *offset. Return: whether one has matched; it ends the less preferred ones. */
static bool advance(struct regex *re, const struct paths *from, struct paths *to, size_t *offset)
{
        size_t here = *offset;
        uint32_t c = here < re->subject.len ? (unsigned char)re->subject.p[here] : UNSET;
        unsigned conditions;

        *offset += c < 128 || c == UNSET ? 1 : unicode_next(re->subject.p + here, re->subject.len - here, &c);
        conditions = c == UNSET ? 0 : conditions_at(re, *offset);
        re->step++;
        to->len = 0;
        for (size_t i = 0; i < from->len; i++) {
                uint32_t *path = path_at(re, from, i);
                const struct instruction *in = &re->program[path[0]];

                if (in->op == OP_MATCH) {
                        memcpy(re->match, path + 1, re->slots * sizeof(*path));
                        re->match[1] = (uint32_t)here;
                        return true;
                }
                if (contains(in->set, c))
                        follow(re, to, in->next, path + 1, *offset, conditions);
        }
        return false;
}

/* All bytes above 127 have the same entry in can_start, so this never stops inside a character. */
static size_t skip_to_start(const struct regex *re, size_t offset)
{
        while (offset > 0 && offset < re->subject.len && !re->can_start[(unsigned char)re->subject.p[offset]])
                offset++;
        return offset;
}

/*
 * Skips characters that have left the current paths unchanged before, as most do inside [a-z]+ or .*. This is several times faster
 * on long strings. It is valid only where no assertion can hold, so not at the ends of the string, nor with \b or (?m).
 */
static size_t skip_idle(struct regex *re, size_t here, size_t offset, bool is_unchanged)
{
        const unsigned char *bytes = (const unsigned char *)re->subject.p;

        if (!is_unchanged || here == 0 || offset >= re->subject.len) {
                re->changed = re->step;
                return offset;
        }
        if (bytes[here] < 128)
                re->idle[bytes[here]] = re->step;
        while (offset + 1 < re->subject.len && bytes[offset] < 128 && re->idle[bytes[offset]] > re->changed)
                offset++;
        return offset;
}

int regex_search(struct regex *re, struct text subject, size_t from)
{
        struct paths *now = &re->paths[0], *next = &re->paths[1], *old;
        bool is_found = false, may_skip = (re->conditions & ~(unsigned)(REGEX_TEXT_START | REGEX_TEXT_END)) == 0;

        re->subject = subject;
        now->len = 0;
        for (size_t offset = from; offset <= subject.len && (now->len > 0 || !is_found);) {
                size_t len = now->len, here;
                bool was_found = is_found;

                if (len == 0) {
                        offset = skip_to_start(re, offset);
                        re->step++;
                }
                if (!is_found) {
                        re->fresh[0] = (uint32_t)offset;
                        follow(re, now, re->start, re->fresh, offset, conditions_at(re, offset));
                }
                here = offset;
                is_found = advance(re, now, next, &offset) || is_found;
                offset = skip_idle(
                        re, here, offset,
                        may_skip && len > 0 && next->len == len && is_found == was_found &&
                                memcmp(now->words, next->words, len * (re->slots + 1) * sizeof(*now->words)) == 0);
                old = now;
                now = next;
                next = old;
                if (re->work < WORK_PER_CHECK)
                        continue;
                re->work = 0;
                if (re->limits.is_late && re->limits.is_late(re->limits.context))
                        return -ETIME;
        }
        return is_found;
}

struct text regex_group(const struct regex *re, size_t number)
{
        if (number >= re->slots / 2 || re->match[2 * number] == UNSET)
                return (struct text){NULL, 0};
        return (struct text){re->subject.p + re->match[2 * number], re->match[2 * number + 1] - re->match[2 * number]};
}

struct text regex_named_group(const struct regex *re, struct text name)
{
        for (const struct regex_name *n = re->names; n; n = n->next)
                if (text_compare(n->name, name) == 0 && regex_group(re, n->number).p)
                        return regex_group(re, n->number);
        return (struct text){NULL, 0};
}

/* --- setting up --- */

static void find_first_bytes(struct regex *re)
{
        struct paths *first = &re->paths[0];

        re->step++;
        follow(re, first, re->start, re->fresh, 0, ~(unsigned)REGEX_TEXT_START);
        for (size_t i = 0; i < first->len; i++) {
                const struct regex_set *set = re->program[path_at(re, first, i)[0]].set;

                if (!set) { /* The pattern can match the empty string. */
                        memset(re->can_start, true, sizeof(re->can_start));
                        return;
                }
                for (size_t k = 0; k < set->len && set->ranges[k].first < 128; k++)
                        for (uint32_t c = set->ranges[k].first; c <= set->ranges[k].last && c < 128; c++)
                                re->can_start[c] = true;
                if (set->len > 0 && set->ranges[set->len - 1].last >= 128)
                        memset(re->can_start + 128, true, 128);
        }
}

static void *take_array(struct arena *a, size_t len, size_t size)
{
        return len > SIZE_MAX / size ? NULL : arena_take(a, len * size);
}

int regex_compile(const struct regex_limits *limits, struct text pattern, bool with_groups, struct regex **ret,
                  struct regex_error *ret_error)
{
        struct arena *a = limits->arena;
        struct regex_tree tree;
        struct regex *re;
        int r = regex_parse(limits, pattern, &tree, ret_error);

        if (r < 0)
                return r;
        re = arena_take(a, sizeof(*re));
        if (!re)
                return -ENOMEM;
        re->limits = *limits;
        re->names = tree.names;
        re->slots = 2 * (size_t)(with_groups ? tree.groups + 1 : 1);
        re->program = take_array(a, tree.root->size + 1, sizeof(*re->program));
        if (!re->program)
                return -ENOMEM;
        re->start = compile(re, tree.root, emit(re, OP_MATCH, 0, 0));
        re->stack = take_array(a, re->len, sizeof(*re->stack));
        re->match = take_array(a, re->slots, sizeof(uint32_t));
        re->fresh = take_array(a, re->slots, sizeof(uint32_t));
        for (size_t i = 0; i < 2; i++)
                re->paths[i].words = take_array(a, re->sets + 1, (re->slots + 1) * sizeof(uint32_t));
        if (!re->stack || !re->match || !re->fresh || !re->paths[0].words || !re->paths[1].words)
                return -ENOMEM;
        memset(re->fresh, 0xFF, re->slots * sizeof(uint32_t));
        find_first_bytes(re);
        *ret = re;
        return 0;
}
