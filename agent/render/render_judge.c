/* agent/render/render_judge.c: when a process that may give up does: -exit-after-auth, exit_on_retry_failure. */
#include "agent/config/config.h"
#include "agent/render/render.h"
#include "agent/store/store.h"
#include "common/clock.h"
#include "common/loop/loop.h"
#include "common/mem.h"
#include "common/parse.h"

#define JUDGE_USEC     USEC_PER_SEC
#define TRIES_USEC     (300 * USEC_PER_SEC) /* so long as Vault Agent takes for twelve */
#define LAST_WAIT_USEC (15 * USEC_PER_SEC)  /* for the others, once one has failed for good */

bool render_may_give_up(const struct renders *all)
{
        return all->ctx.ends_once_current || all->config->exit_on_failure;
}

enum outlook { GOOD, WAITING, HOPELESS };

/* A command that fails ends nobody who stays. */
static enum outlook outlook_of_command(const struct render *r, char **ret_why)
{
        const char *trouble = r->owes_command ? target_trouble(r->command) : NULL;

        if (!r->owes_command || !r->all->ctx.ends_once_current)
                return GOOD;
        if (!trouble) /* else another template has the same one, and tries it again for both */
                return r->command_due || r->in_run ? WAITING : GOOD;
        *ret_why = mem_strdup(trouble);
        return HOPELESS;
}

/* ret_why: new, with HOPELESS */
static enum outlook outlook_of(const struct render *r, char **ret_why)
{
        unsigned tries = 0, most = r->all->ctx.config->vault.tries;
        const char *trouble = target_trouble(r->target), *why = NULL, *missing;

        if (r->all->ctx.ends_once_current ? !r->required : !r->cfg->error_is_fatal)
                return GOOD;
        if (r->complete)
                return outlook_of_command(r, ret_why);
        if (trouble) {
                *ret_why = mem_strdup(trouble);
                return HOPELESS;
        }
        missing = render_wants_missing(r->all->wants, r->edges, &why, &tries);
        if (!missing || !why || (tries < most && clock_boottime_usec() < r->waits_usec + TRIES_USEC))
                return WAITING;
        *ret_why = mem_printf("template %s needs %s: %s", r->cfg->name, missing, why);
        return HOPELESS;
}

/* The others are written first, as far as they can be. */
void render_on_judge(void *renders)
{
        struct renders *all = renders;
        uint64_t now = clock_boottime_usec();
        cleanup_free char *reason = NULL;
        const struct store_control *control;
        bool waiting = all->due_len > 0;
        void *control_arg;

        for (size_t i = 0; i < all->len; i++) {
                char *why = NULL;

                waiting = outlook_of(all->items[i], &why) == WAITING || waiting;
                if (reason)
                        mem_free(why);
                else
                        reason = why;
        }
        if (!reason)
                all->failed_usec = 0;
        else if (all->failed_usec == 0)
                all->failed_usec = now;
        if (waiting && (!reason || now < all->failed_usec + LAST_WAIT_USEC)) {
                loop_timer_in(all->judge, JUDGE_USEC);
                return;
        }
        control = store_control(all->ctx.store, &control_arg);
        if (reason)
                control->give_up(reason, control_arg);
}
