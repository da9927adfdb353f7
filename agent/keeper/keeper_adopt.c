/* agent/keeper/keeper_adopt.c: a secret comes under care with what the state holds of it, and goes from it. */
#include "agent/keeper/keeper_adopt.h"

#include <string.h>

#include "agent/keeper/keeper_publish.h"
#include "agent/keeper/keeper_state.h"
#include "agent/keeper/keeper_step.h"
#include "common/parse.h"

static void on_due(void *arg)
{
        keeper_step(arg);
}

/* One that left under that name, and is there for its leases still. */
static void take_over(const struct keeper *heir)
{
        for (struct keeper *k = heir->all->first; k; k = k->next)
                if (k != heir && !k->finished && !k->has_heir && strcmp(k->name, heir->name) == 0)
                        keeper_hand_over(k);
}

/* Rule 3. A block that is gone is revoked whoever has it (rule 14); what templates name has no name that a block could have. */
bool keeper_judge_saved(struct keeper *k)
{
        bool is_kept = !k->all->kept_saved || json_object_get(k->all->kept_saved, k->name);

        k->life.unclaimed = is_kept && k->life.leaving && !parse_is_name(k->name, strlen(k->name));
        return !is_kept && life_let_go(&k->life, keeper_now(), STORE_TEMPLATE_SAVED);
}

/* What ended while nobody was there is not served; what was adopted for other parameters is replaced. */
struct keeper *keeper_adopt(struct keepers *all, const char *name, const struct config_secret *cfg)
{
        struct keeper *k = keeper_new(all, name, cfg, on_due);

        if (keeper_load(k) == 0 && all->begun)
                take_over(k);
        (void)keeper_judge_saved(k);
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
        (void)keeper_judge_saved(k);
        for (size_t i = 0; i < k->life.replaced_len; i++) /* what was kept has not had its g yet */
                if (k->life.replaced[i].held && !k->life.replaced[i].revoke_refused)
                        lease_replaced(&k->life.replaced[i], keeper_now(), k->life.config.grace_usec);
        if (k->life.has_current) {
                current = k->life.current;
                k->life.has_current = false;
                life_adopt_replaced(&k->life, keeper_now(), &current);
        }
        keeper_save(k);
        keeper_step(k);
}
