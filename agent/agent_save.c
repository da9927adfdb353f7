/* agent/agent_save.c: brings the state directory up to date after it was full, unwritable or deleted (LEASES.md, rule 10). */
#include <errno.h>
#include <string.h>

#include "agent/agent_parts.h"
#include "agent/config/config.h"
#include "agent/keeper/keepers.h"
#include "agent/login/auth.h"
#include "agent/output/output.h"
#include "agent/proxy/proxy.h"
#include "agent/state/state.h"
#include "common/log.h"
#include "common/loop/loop.h"

#define RETRY_USEC (5 * USEC_PER_SEC)

void agent_on_unsaved(int trouble, void *agent)
{
        struct agent *a = agent;

        if (trouble == STATE_LOST) {
                log_warn("%s had disappeared; saving the state there again", a->config->state_dir);
                a->saving.is_lost = true;
                loop_timer_in(a->saving.timer, 0);
                return;
        }
        if (!a->saving.error)
                log_error("the state cannot be written to %s: %s; the agent continues from memory, but a restart may "
                          "need a new login and new leases",
                          a->config->state_dir,
                          trouble == -EMEDIUMTYPE ? "it is no longer on a tmpfs" : strerror(-trouble));
        a->saving.error = trouble;
        if (loop_timer_due(a->saving.timer) == USEC_NEVER)
                loop_timer_in(a->saving.timer, RETRY_USEC);
}

void agent_save(void *agent)
{
        struct agent *a = agent;
        int r = state_flush(a->state);

        if (r == 0 && a->saving.is_lost) {
                a->saving.is_lost = false;
                (void)auth_save(a->auth);
                keepers_save(a->keepers);
                proxy_save(a->proxy);
                outputs_forget_saved(a->outputs);
                r = state_flush(a->state);
        }
        if (r == 0)
                r = outputs_save(a->outputs);
        if (r < 0) {
                agent_on_unsaved(r, a);
        } else if (a->saving.error) {
                log_info("the state can be written again");
                a->saving.error = 0;
        }
}
