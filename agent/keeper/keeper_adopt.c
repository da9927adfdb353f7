/* agent/keeper/keeper_adopt.c: a secret comes under care with what the state holds of it, and goes from it. */
#include "agent/keeper/keeper_adopt.h"

#include <string.h>

#include "agent/keeper/keeper_publish.h"
#include "agent/keeper/keeper_state.h"
#include "agent/keeper/keeper_step.h"

static void on_due(void *arg)
{
        struct keeper *k = arg;

        if (keeper_is_unused(k))
                keeper_leave(k);
        else
                keeper_step(k);
}

/* One that left under that name, and is there for its leases still. */
static void take_over(const struct keeper *heir)
{
        for (struct keeper *k = heir->all->first; k; k = k->next)
                if (k != heir && !k->finished && !k->has_heir && strcmp(k->name, heir->name) == 0)
                        keeper_hand_over(k);
}

/* What ended while nobody was there is not served; what was adopted for other parameters is replaced. */
struct keeper *keeper_adopt(struct keepers *all, const char *name, const struct config_secret *cfg)
{
        struct keeper *k = keeper_new(all, name, cfg, on_due);

        if (keeper_load(k) == 0 && all->begun)
                take_over(k);
        life_reconfigured(&k->life, keeper_now()); /* `verify` may have been changed while nobody was there */
        return k;
}

/* Gone from the config (rule 14): lost for its readers, its leases revoked after g. */
void keeper_leave(struct keeper *k)
{
        struct lease current = {0};

        keeper_publish_removal(k);
        keeper_free_wanted(k);
        keeper_drop_unpublished(k); /* its lease is the current one of its life */
        k->life.leaving = true;
        keeper_follow_outputs(k);
        if (k->life.has_current) {
                current = k->life.current;
                k->life.has_current = false;
                life_adopt_replaced(&k->life, keeper_now(), &current);
        }
        keeper_save(k);
        keeper_step(k);
}
