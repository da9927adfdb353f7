/* app/db/db_probe.c: tries what is offered with one session before it is used. */
#include "app/db/db_probe.h"

#include <string.h>

#include "app/db/db_login.h"
#include "app/db/db_place.h"
#include "app/db/db_shared.h"
#include "app/db/db_switch.h"
#include "common/clock.h"
#include "common/log.h"

#define CANDIDATES_MAX 3

struct round {
        uint64_t offers; /* as they were when it began */
        struct db_generation *candidates[CANDIDATES_MAX];
        int faults[CANDIDATES_MAX]; /* -1: not tried */
        size_t len, won;            /* won == len: none */
        char error[DB_ERROR_LEN];   /* why the first candidate, the newest of both, does not work */
        struct db_spares spares;
};

/* (new, new) first; where both changed, each of the two beside the half that is known to work. */
static void begin(struct db_shared *s, struct round *r)
{
        const struct db_generation *in_use = s->generation;

        *r = (struct round){.offers = s->offers, .faults = {-1, -1, -1}};
        r->candidates[r->len++] = db_generation_new(s->login, s->place);
        if (in_use && in_use->login != s->login && in_use->place != s->place) {
                r->candidates[r->len++] = db_generation_new(s->login, in_use->place);
                r->candidates[r->len++] = db_generation_new(in_use->login, s->place);
        }
        for (size_t i = 0; i < r->len; i++)
                if (in_use && r->candidates[i]->place == in_use->place)
                        r->candidates[i]->host = in_use->host;
        r->won = r->len;
}

static void try_candidates(struct db_shared *s, struct round *r)
{
        char error[DB_ERROR_LEN];

        for (size_t i = 0; i < r->len && !db_shared_outdated(s, r->offers); i++) {
                r->faults[i] =
                        db_session_open_any(s, r->offers, false, r->candidates[i], error, &r->spares.sessions[0]);
                if (r->faults[i] == 0) {
                        r->won = i;
                        r->spares.len = 1;
                        return;
                }
                if (i == 0)
                        memcpy(r->error, error, sizeof(error));
        }
}

/* Was the offered login refused, and taken nowhere? The third candidate has the old one. */
static bool is_login_denied(const struct round *r)
{
        if (r->won < 2 && r->won < r->len)
                return r->candidates[r->won]->is_denied;
        return r->faults[0] == DB_DENIED || (r->len > 1 && r->faults[1] == DB_DENIED);
}

static void newest_works(struct db_shared *s)
{
        s->again = false;
        s->probe_fault = 0;
        s->probe_error[0] = '\0';
        backoff_reset(&s->probe_backoff);
}

static void newest_failed(struct db_shared *s, const struct round *r)
{
        bool is_news = s->probe_fault != r->faults[0];
        uint64_t wait_usec = backoff_next(&s->probe_backoff, backoff_random());

        s->probe_fault = r->faults[0];
        memcpy(s->probe_error, r->error, sizeof(s->probe_error));
        if (s->login_denied)
                wait_usec = DB_DENIED_RETRY_USEC;
        s->probe_usec = clock_monotonic_usec() + wait_usec;
        if (is_news)
                log_warn("db: credentials version %llu with endpoint version %llu does not work: %s (%s); %s, next try "
                         "in %llu ms",
                         (unsigned long long)s->login->version, (unsigned long long)s->place->version,
                         db_fault_text((enum db_fault)r->faults[0]), r->error,
                         s->generation ? "keeping the previous versions" : "there is no working connection yet",
                         (unsigned long long)(wait_usec / USEC_PER_MSEC));
}

static void end(struct db_shared *s, const struct round *r)
{
        if (s->stop || s->offers != r->offers) {
                s->probe_usec = 0;
                return;
        }
        s->login_denied = is_login_denied(r);
        if (r->won == 0)
                newest_works(s);
        else
                newest_failed(s, r);
}

void db_probe_run(struct db_shared *s)
{
        struct round r;

        begin(s, &r);
        pthread_mutex_unlock(&s->lock);
        try_candidates(s, &r);
        if (r.won < r.len)
                db_switch_prepare(s, r.candidates[r.won], &r.spares);
        pthread_mutex_lock(&s->lock);
        if (r.won < r.len)
                db_switch_to(s, r.candidates[r.won], &r.spares);
        end(s, &r);
        pthread_mutex_unlock(&s->lock);
        db_switch_clear(s, &r.spares);
        pthread_mutex_lock(&s->lock);
        for (size_t i = 0; i < r.len; i++)
                db_generation_unref(r.candidates[i]);
        db_shared_changed(s);
}
