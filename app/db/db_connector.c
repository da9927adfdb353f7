/* app/db/db_connector.c: the thread that dials: has offers probed, and supplies the workers with sessions. */
#include "app/db/db_connector.h"

#include <stdio.h>

#include "app/db/db_checkout.h"
#include "app/db/db_login.h"
#include "app/db/db_probe.h"
#include "app/db/db_shared.h"
#include "app/db/db_switch.h"
#include "common/clock.h"
#include "common/log.h"

#define SEARCH_INTERVAL_USEC USEC_PER_SEC /* between searches for a writable host */

/* The worker that is to have the next session: of those that want one, the one that may have it first. NULL: none wants one. */
static struct db_checkout *next_checkout(const struct db_shared *s)
{
        struct db_checkout *next = NULL;

        for (struct db_checkout *c = s->checkouts; c; c = c->next)
                if (db_checkout_wants(c) && (!next || c->ready_usec < next->ready_usec))
                        next = c;
        return next;
}

/* When the next session of the generation in use is due; USEC_NEVER: none is wanted. */
static uint64_t supply_usec(const struct db_shared *s)
{
        const struct db_checkout *next = next_checkout(s);
        bool wants_other_host = s->generation && s->generation->is_left;
        uint64_t ready_usec = wants_other_host ? 0 : next ? next->ready_usec : USEC_NEVER;

        if (s->generation && s->generation->is_fallback && s->search_usec < ready_usec)
                ready_usec = s->search_usec;
        if (ready_usec == USEC_NEVER || ready_usec > s->generation->retry_usec)
                return ready_usec;
        return s->generation->retry_usec;
}

static void supply_failed(struct db_shared *s, struct db_generation *g, int fault, const char *error)
{
        uint64_t wait_usec = fault == DB_DENIED ? DB_DENIED_RETRY_USEC : backoff_next(&g->backoff, backoff_random());
        bool is_news = g->fault != fault || !g->is_told;

        g->fault = fault;
        snprintf(g->error, sizeof(g->error), "%s", error);
        g->retry_usec = clock_monotonic_usec() + wait_usec;
        if (fault == DB_DENIED && g->login == s->login)
                s->login_denied = true;
        else if (is_news && db_shared_wants_probe(s))
                s->probe_usec = 0; /* what is in use has failed: now is the time to probe what was offered */
        if (is_news)
                log_warn("db: cannot connect with credentials version %llu: %s (%s); next try in %llu ms",
                         (unsigned long long)g->login->version, db_fault_text((enum db_fault)fault), error,
                         (unsigned long long)(wait_usec / USEC_PER_MSEC));
        g->is_told = true;
}

static void supply_worked(struct db_shared *s, struct db_generation *g)
{
        if (g->fault && g->is_told)
                log_info("db: credentials version %llu works again", (unsigned long long)g->login->version);
        g->fault = 0;
        g->is_told = false;
        g->retry_usec = 0;
        backoff_reset(&g->backoff);
        if (g->login == s->login)
                s->login_denied = g->is_denied;
}

/* Gives the session to the worker that it is due for; what that one had waiting takes its place. */
static void hand_over(struct db_shared *s, struct db_session *session)
{
        struct db_checkout *c = next_checkout(s);

        if (!c || c->ready_usec > clock_monotonic_usec())
                return;
        db_session_move(s, session, s->generation);
        db_checkout_give(c, session);
}

/* The periodic search for a writable host. It may wait for hosts that hang, so workers without a session come first. */
static bool is_search_due(const struct db_shared *s)
{
        const struct db_checkout *next = next_checkout(s);
        uint64_t now = clock_monotonic_usec();

        return s->generation->is_fallback && s->search_usec <= now && (!next || next->ready_usec > now);
}

/*
 * supply() - one session of the generation in use for a worker that has none; or, from another host, one for each
 *
 * Under the lock, which it lets go while it dials. Nothing else changes the generation in use meanwhile.
 */
static void supply(struct db_shared *s)
{
        struct db_generation *in_use = s->generation, *tried = db_generation_new(in_use->login, in_use->place);
        struct db_spares spares = {0};
        uint64_t offers = s->offers;
        bool is_search = is_search_due(s);
        char error[DB_ERROR_LEN];
        int fault;

        tried->host = in_use->host;
        pthread_mutex_unlock(&s->lock);
        fault = db_session_open_any(s, offers, is_search, tried, error, &spares.sessions[0]);
        spares.len = fault == 0;
        if (fault == 0 && tried->host != in_use->host)
                db_switch_prepare(s, tried, &spares);
        pthread_mutex_lock(&s->lock);
        if (is_search)
                s->search_usec = clock_monotonic_usec() + SEARCH_INTERVAL_USEC;
        if (fault) {
                supply_failed(s, in_use, fault, error);
        } else {
                if (tried->host != in_use->host) {
                        db_switch_to(s, tried, &spares);
                } else {
                        db_switch_report_fallback(s, in_use, tried);
                        in_use->is_fallback = tried->is_fallback;
                        in_use->is_denied = tried->is_denied;
                        hand_over(s, &spares.sessions[0]);
                }
                s->generation->is_left = false; /* the same host again: no other one is there */
                supply_worked(s, s->generation);
        }
        pthread_mutex_unlock(&s->lock);
        db_switch_clear(s, &spares);
        pthread_mutex_lock(&s->lock);
        db_generation_unref(tried);
        db_shared_changed(s);
}

static void wait_until(struct db_shared *s, uint64_t usec)
{
        struct timespec until = {.tv_sec = (time_t)(usec / USEC_PER_SEC),
                                 .tv_nsec = (long)(usec % USEC_PER_SEC) * 1000};

        if (usec == USEC_NEVER)
                pthread_cond_wait(&s->cond, &s->lock);
        else
                pthread_cond_timedwait(&s->cond, &s->lock, &until);
}

void *db_connector_run(void *shared)
{
        struct db_shared *s = shared;

        db_conn_thread_begin();
        pthread_mutex_lock(&s->lock);
        while (!s->stop) {
                uint64_t now = clock_monotonic_usec(), supply_due = supply_usec(s);
                uint64_t probe_due = db_shared_wants_probe(s) ? s->probe_usec : USEC_NEVER;

                if (probe_due <= now)
                        db_probe_run(s);
                else if (supply_due <= now)
                        supply(s);
                else
                        wait_until(s, probe_due < supply_due ? probe_due : supply_due);
        }
        pthread_mutex_unlock(&s->lock);
        db_conn_thread_end();
        db_shared_unref(s);
        return NULL;
}
