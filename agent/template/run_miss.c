/*
 * agent/template/run_miss.c: names the missing keys that reach the output.
 *
 * A lookup that finds nothing marks its result, and text that is made from a marked value inherits the mark. Only a printed mark is
 * reported, so a test or a default needs no exception.
 *
 * Marks must never change what a template computes, so they count against none of its limits. A mark is the serial number of an
 * entry in a ring. If the ring has since overwritten that entry, the report quotes the expression that printed the value.
 *
 * A report quotes only the template's text and the secret's path, because a computed key, and the keys that a secret does have, can
 * be secret themselves.
 */
#include <string.h>

#include "agent/template/function.h"
#include "agent/template/tree.h"
#include "common/buf.h"
#include "common/mem.h"
#include "common/utf8.h"

#define RING_LEN   256
#define NAMED_MAX  8
#define SEARCH_MAX 2000 /* items in the arguments of one call; a map can contain itself */

struct miss {
        const struct node *at; /* The lookup, or NULL if this entry joins the two marks in `parts`. */
        const char *path;      /* Borrowed from the response, which lasts as long as the run. May be NULL. */
        uint32_t parts[2];
        bool is_envelope; /* The key was looked up in .Data of KV version 2. */
        bool is_reported;
};

struct run_misses {
        struct miss ring[RING_LEN];
        uint32_t last_mark;
        const struct node *named[NAMED_MAX + 1];
        size_t named_len;
        struct buf report;
};

static uint32_t add(struct run *r, struct miss miss)
{
        if (!r->misses)
                r->misses = mem_new(sizeof(*r->misses));
        r->misses->ring[++r->misses->last_mark % RING_LEN] = miss;
        return r->misses->last_mark;
}

static uint32_t join(struct run *r, uint32_t a, uint32_t b)
{
        if (a && b && a != b)
                return add(r, (struct miss){.parts = {a, b}});
        return a ? a : b;
}

struct value run_miss(struct run *r, struct value of)
{
        struct value made = {.type = of.type == VALUE_MAP ? VALUE_NIL : VALUE_NONE};
        struct miss miss = {.at = r->at, .path = of.type == VALUE_MAP ? of.map->origin : NULL};

        if (of.type == VALUE_STRING_MAP)
                made = value_text(TEXT(""));
        miss.is_envelope = miss.path && value_find(of.map, TEXT("metadata")) && value_find(of.map, TEXT("data"));
        made.miss = add(r, miss);
        return made;
}

static uint32_t mark_within(struct run *r, struct value v, unsigned *searched)
{
        size_t len = v.type == VALUE_MAP || value_is_list(v) ? value_len(v) : 0;
        uint32_t mark = v.miss;

        for (size_t i = 0; i < len && ++*searched <= SEARCH_MAX; i++) {
                struct value item = v.type == VALUE_MAP ? v.map->entries[i].value : v.list->items[i];

                mark = join(r, mark, mark_within(r, item, searched));
        }
        return mark;
}

/* The result of these functions already has the right mark, because they return one of their inputs, or print it themselves. */
static bool sets_own_mark(const struct function *f)
{
        static const char *const names[] = {"index",          "envOrDefault",  "executeTemplate", "sprig_default",
                                            "sprig_coalesce", "sprig_ternary", "sprig_get",       "sprig_dig",
                                            "sprig_first",    "sprig_last"};

        for (size_t i = 0; i < array_len(names); i++)
                if (f->name[0] == names[i][0] && strcmp(f->name, names[i]) == 0)
                        return true;
        return false;
}

/* A call such as replaceAll "<nil>" "" expects the key to be missing. */
static bool is_placeholder(struct value v)
{
        return v.type == VALUE_STRING && !v.miss &&
               (text_find(v.text, TEXT("<nil>")) || text_find(v.text, TEXT("<no value>")));
}

uint32_t run_miss_inherit(struct run *r, const struct function *f, const struct value *args, size_t len,
                          struct value made)
{
        unsigned searched = 0;
        uint32_t mark = 0;

        if (made.type != VALUE_STRING || sets_own_mark(f))
                return made.miss;
        for (size_t i = 0; i < len; i++)
                mark = join(r, mark, mark_within(r, args[i], &searched));
        return mark && !is_placeholder(args[0]) ? mark : 0;
}

static void describe(struct run *r, const struct miss *miss)
{
        struct run_misses *all = r->misses;
        char quoted[RUN_QUOTE_LEN];
        unsigned line, column;

        for (size_t i = 0; i < all->named_len; i++)
                if (all->named[i] == miss->at || i == NAMED_MAX)
                        return;
        all->named[all->named_len++] = miss->at;
        if (all->named_len > 1)
                buf_str(&all->report, "; ");
        if (all->named_len > NAMED_MAX) {
                buf_str(&all->report, "and more");
                return;
        }
        tree_place(r->t, miss->at, &line, &column);
        run_quote(r, miss->at, quoted);
        for (size_t len = strlen(quoted); len > 0 && quoted[len - 1] == ' ';
             len--) /* a pipeline ends at its delimiter */
                quoted[len - 1] = '\0';
        buf_printf(&all->report, "%s:%u:%u: %s is missing", tree_name(r->t), line, column, quoted);
        if (miss->path)
                buf_printf(&all->report, " in %.200s", miss->path);
        if (miss->is_envelope)
                buf_str(&all->report, " (on KV version 2, write .Data.data.KEY)");
}

static void report(struct run *r, uint32_t mark, const struct node *printed)
{
        struct miss *miss = &r->misses->ring[mark % RING_LEN];

        if (r->misses->last_mark - mark >= RING_LEN) {
                describe(r, &(struct miss){.at = printed});
        } else if (miss->at) {
                describe(r, miss);
        } else if (
                !miss->is_reported) { /* Joins can share their parts, so visiting them again could take exponential time. */
                miss->is_reported = true;
                report(r, miss->parts[0], printed);
                report(r, miss->parts[1], printed);
        }
}

void run_miss_print(struct run *r, struct build *out, const struct node *at, struct value v)
{
        unsigned searched = 0;
        uint32_t mark = mark_within(r, v, &searched);

        if (out && out->is_nested)
                out->miss = join(r, out->miss, mark);
        else if (mark)
                report(r, mark, at);
}

char *run_miss_finish(struct run *r)
{
        char *text = r->misses && r->misses->named_len > 0 ? buf_take(&r->misses->report) : NULL;

        r->misses = mem_free(r->misses);
        return text ? utf8_repair(text) : NULL; /* It becomes a JSON string in the status. */
}
