/*
 * agent/keeper/mint_budget.h: the mint budgets (rule 5). Each secret has its own, and those of one path share the pause after a 429.
 *
 * A template that computes its parameters can replace one secret by another without end. A new secret therefore takes over the
 * budget that was last vacated on its path, so a path has only as many budgets as it has had secrets at the same time.
 */
#ifndef AGENT_MINT_BUDGET_H
#define AGENT_MINT_BUDGET_H

#include "agent/rules/bucket.h"
#include "common/json/json.h"

struct mint_path {
        char *name;
        struct mint_budget *budgets, *vacant; /* It owns all of them until the last reference is put. */
        uint64_t pause_usec;
        unsigned refs;
};

struct mint_budget {
        struct mint_path *path;
        struct mint_budget *next, *next_vacant;
        struct bucket bucket;
        bool known; /* taken from the state, or drawn on: no older state counts */
};

struct mint_budgets {
        void *tree; /* tsearch(3) of struct mint_path */
};

struct mint_budget *mint_budget_get(struct mint_budgets *all, const char *name, unsigned burst); /* name: the path; burst: at least 1 */
void mint_budget_vacate(struct mint_budget *b); /* Its secret begins no more mints. Call it at most once for each get. */
void mint_budget_put(struct mint_budgets *all, struct mint_budget *b);

json_t *mint_budget_save(const struct mint_budget *b); /* new */
void mint_budget_load(struct mint_budget *b, const json_t *saved);

#endif
