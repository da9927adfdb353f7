/*
 * agent/agent_stop.c: shutdown. A signal, the exit of the exec program and giving up all take the same steps: stop that
 * program, save the leases that are being issued, wait for the consumers, and revoke if on_stop says so (LEASES.md, rule 16).
 */
#include "agent/agent_parts.h"
#include "agent/config/config.h"
#include "agent/keeper/keepers.h"
#include "agent/login/auth.h"
#include "agent/output/output.h"
#include "agent/proxy/proxy.h"
#include "agent/state/state.h"
#include "agent/store/store.h"
#include "common/clock.h"
#include "common/log.h"
#include "common/loop/loop.h"
#include "common/sys/sdnotify.h"

#define MINT_WAIT_USEC      (3 * USEC_PER_SEC)
#define CONSUMERS_WAIT_USEC (5 * USEC_PER_SEC)
#define AUTO_WAIT_USEC      (3 * USEC_PER_SEC) /* Nomad kills a task after 5 s by default */
#define AUTO_IDLE_USEC      USEC_PER_SEC
#define CHECK_USEC          (50 * USEC_PER_MSEC)
#define REVOKE_WAIT_USEC    (3 * USEC_PER_SEC)

static void next_step_in(struct agent *a, loop_fn step, uint64_t usec)
{
        loop_timer_free(a->end_timer);
        a->end_timer = loop_timer_new(a->loop, step, a);
        loop_timer_in(a->end_timer, usec);
}

static void end(void *arg)
{
        struct agent *a = arg;

        a->end_timer = loop_timer_free(a->end_timer);
        a->exit_code = a->options.exit_after_auth && !a->ready; /* the caller must not go on without its secrets */
        if (a->program_code)
                a->exit_code = a->program_code;
        loop_stop(a->loop);
}

/* Called when Vault has answered every revocation, or when the time is up. */
static void on_revoked(void *arg)
{
        struct agent *a = arg;
        unsigned leases, tokens;

        if (!a->end_timer)
                return;
        leases = keepers_forget_revoked(a->keepers);
        tokens = auth_unrevoked(a->auth);
        a->has_revoked_all = leases == 0 && tokens == 0;
        if (!a->has_revoked_all)
                log_warn("shutdown: %u lease(s) and %u token(s) were not revoked; %s", leases, tokens,
                         a->config->state_dir ? "the state is kept, so the next start adopts them"
                                              : "they remain valid until they expire");
        else if (state_remove_all(a->state) < 0)
                log_warn("shutdown: all leases are revoked, but %s could not be emptied", a->config->state_dir);
        else
                log_info("shutdown: all leases are revoked, and the state is removed");
        end(a);
}

static void check_tokens(void *arg)
{
        struct agent *a = arg;

        if (!auth_is_busy(a->auth))
                on_revoked(a);
}

static void on_leases_revoked(void *arg)
{
        struct agent *a = arg;

        auth_on_progress(a->auth, check_tokens, a);
        auth_revoke_all(a->auth);
        check_tokens(a);
}

static void revoke_all(struct agent *a)
{
        if (a->config->keep_if_connected || a->revoke_requested)
                keepers_stop(a->keepers);
        state_on_trouble(a->state, NULL, NULL); /* What is being revoked must not be saved again. */
        loop_timer_cancel(a->saving.timer);
        proxy_hand_over(a->proxy);
        keepers_leave(a->keepers);
        next_step_in(a, on_revoked, REVOKE_WAIT_USEC);
        keepers_revoke_rest(a->keepers, on_leases_revoked, a);
}

/* With "auto", one empty check is not enough: a consumer may be reconnecting, or between two long polls. */
static void check_consumers(void *arg)
{
        struct agent *a = arg;
        bool is_auto = a->config->keep_if_connected, is_late = clock_boottime_usec() >= a->consumers_until_usec;
        /* A client of the proxy keeps no connection open, so its lease is the only sign that it runs. */
        size_t connected = store_watchers(a->store) + (is_auto ? proxy_handed_out(a->proxy) : 0);

        a->idle_checks = connected > 0 ? 0 : a->idle_checks + 1;
        if (a->idle_checks > (is_auto ? AUTO_IDLE_USEC / CHECK_USEC : 0) || (is_late && !is_auto)) {
                if (connected > 0)
                        log_warn("shutdown: %zu consumer(s) still connected; revoking the leases anyway", connected);
                revoke_all(a);
        } else if (is_late && connected > 0) {
                log_info("shutdown: %zu consumer(s) still connected; keeping the token and leases for the next start",
                         connected);
                end(a);
        } else {
                next_step_in(a, check_consumers, CHECK_USEC);
        }
}

static void on_mints_saved(void *arg)
{
        struct agent *a = arg;
        bool is_auto = a->config->keep_if_connected;

        if (a->consumers_until_usec) /* a response came after the wait for it had timed out */
                return;
        if (a->revoke_requested) {
                a->consumers_until_usec = clock_boottime_usec();
                revoke_all(a);
                return;
        }
        if (!a->config->revoke_on_stop) {
                end(a);
                return;
        }
        if (!is_auto)
                keepers_stop(a->keepers);
        a->consumers_until_usec = clock_boottime_usec() + (is_auto ? AUTO_WAIT_USEC : CONSUMERS_WAIT_USEC);
        next_step_in(a, check_consumers, 0);
}

static void on_part_finished(void *arg)
{
        struct agent *a = arg;

        if (--a->unfinished == 0)
                a->on_finished(a);
}

/* Nothing new is requested; done(a) is called when the leases that are being issued are saved. */
static void finish_mints(struct agent *a, loop_fn done)
{
        agent_save(a);
        a->on_finished = done;
        a->unfinished = (unsigned)(keepers_finish(a->keepers, on_part_finished, a) +
                                   proxy_finish(a->proxy, on_part_finished, a));
        if (a->unfinished == 0)
                done(a);
        else
                next_step_in(a, done, MINT_WAIT_USEC);
}

void agent_stop(struct agent *a)
{
        if (a->ending)
                return;
        a->ending = true;
        sdnotify_stopping();
        if (!outputs_leave(a->outputs))
                finish_mints(a, on_mints_saved);
}

void agent_give_up(struct agent *a)
{
        if (a->ending)
                return;
        a->program_code = 1;
        agent_stop(a);
}

void agent_on_program_end(int code, void *agent)
{
        struct agent *a = agent;

        if (!a->ending)
                sdnotify_stopping();
        a->ending = true;
        if (code)
                a->program_code = code;
        finish_mints(a, on_mints_saved);
}

void agent_finish_one_shot(struct agent *a)
{
        a->ending = true;
        finish_mints(a, end);
}
