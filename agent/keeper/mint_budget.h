/* agent/keeper/mint_budget.h: the mint budgets, one a path, shared by the secrets that read it (rule 5). */
#ifndef AGENT_MINT_BUDGET_H
#define AGENT_MINT_BUDGET_H

#include "agent/rules/bucket.h"
#include "common/json/json.h"

struct mint_budget {
        char *path;
        unsigned refs;
        struct bucket bucket;
        bool known; /* taken from the state, or drawn on: no older state counts */
};

struct mint_budgets {
        void *tree; /* tsearch(3), by path */
};

/* One more reference: mint_budget_put() it. burst: the secret's mint_burst; of several the largest counts. */
struct mint_budget *mint_budget_get(struct mint_budgets *all, const char *path, unsigned burst);
void mint_budget_put(struct mint_budgets *all, struct mint_budget *b);

/* It is saved beside each secret of its path, at another time beside each. A state that does not name the path is one of before. */
json_t *mint_budget_save(const struct mint_budget *b); /* new */
void mint_budget_load(struct mint_budget *b, const json_t *saved);

#endif
