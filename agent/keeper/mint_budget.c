/* agent/keeper/mint_budget.c: the mint budgets of the secrets, grouped by path (rule 5). */
#include <search.h>
#include <stdlib.h>
#include <string.h>

#include "agent/keeper/mint_budget.h"
#include "common/clock.h"
#include "common/mem.h"

static int compare_paths(const void *a, const void *b)
{
        const struct mint_path *x = a, *y = b;

        return strcmp(x->name, y->name);
}

static struct mint_path *get_path(struct mint_budgets *all, const char *name)
{
        struct mint_path *path = mem_new(sizeof(*path)), **found;

        path->name = mem_strdup(name);
        found = tsearch(path, &all->tree, compare_paths);
        if (!found)
                abort();
        if (*found != path) {
                mem_free(path->name);
                mem_free(path);
        }
        (*found)->refs++;
        return *found;
}

struct mint_budget *mint_budget_get(struct mint_budgets *all, const char *name, unsigned burst)
{
        struct mint_path *path = get_path(all, name);
        struct mint_budget *b = path->vacant;

        if (b) {
                path->vacant = b->next_vacant;
                b->bucket.burst = burst;
                return b;
        }
        b = mem_new(sizeof(*b));
        *b = (struct mint_budget){.path = path, .next = path->budgets};
        path->budgets = b;
        bucket_init(&b->bucket, burst, clock_boottime_usec());
        b->bucket.pause_usec = &path->pause_usec;
        return b;
}

void mint_budget_vacate(struct mint_budget *b)
{
        b->next_vacant = b->path->vacant;
        b->path->vacant = b;
}

void mint_budget_put(struct mint_budgets *all, struct mint_budget *b)
{
        struct mint_path *path = b->path;

        if (--path->refs > 0)
                return;
        tdelete(path, &all->tree, compare_paths);
        while ((b = path->budgets)) {
                path->budgets = b->next;
                mem_free(b);
        }
        mem_free(path->name);
        mem_free(path);
}

json_t *mint_budget_save(const struct mint_budget *budget)
{
        const struct bucket *b = &budget->bucket;

        return json_pack("{s:s, s:f, s:I, s:I, s:I}", "path", budget->path->name, "tokens", b->tokens, "interval_usec",
                         (json_int_t)b->interval_usec, "at_usec", (json_int_t)b->at_usec, "shut_usec",
                         (json_int_t)budget->path->pause_usec);
}

void mint_budget_load(struct mint_budget *budget, const json_t *j)
{
        const char *path = json_str(j, "path");
        struct bucket saved = {.tokens = json_number_value(json_object_get(j, "tokens"))};

        if (!path || strcmp(path, budget->path->name) != 0 || !json_u64(j, "interval_usec", &saved.interval_usec) ||
            !json_u64(j, "at_usec", &saved.at_usec) || saved.interval_usec == 0)
                return;
        json_u64(j, "shut_usec", &saved.shut_usec);
        bucket_adopt(&budget->bucket, clock_boottime_usec(), &saved, !budget->known);
        budget->known = true;
}
