/* app/db/db_pool.c: the pool of database sessions: which credentials and host are in use, and which worker has which session. */
#include "app/db/db_pool.h"

#include <pthread.h>
#include <stdio.h>
#include <string.h>

#include "app/db/db_host.h"
#include "app/db/db_login.h"
#include "app/db/db_place.h"
#include "app/db/db_repeat.h"
#include "app/db/db_retry.h"
#include "app/db/db_search.h"
#include "common/backoff.h"
#include "common/clock.h"
#include "common/log.h"
#include "common/loop/loop.h"
#include "common/mem.h"
#include "common/metrics/metrics.h"
#include "common/secret.h"
#include "common/sys/thread.h"

#define DIAL_END_USEC        (2 * USEC_PER_SEC) /* how long a shutdown waits for a login */
#define SEARCH_INTERVAL_USEC USEC_PER_SEC       /* between searches for a writable host */
#define TURN_USEC            USEC_PER_SEC       /* how long a job delays the next one */
#define SUPPLIES_MAX         2
#define CONNECTORS           (SUPPLIES_MAX + 1) /* one more, for the probe */
#define SPARES_MAX           4
#define ROOM_USEC            (100 * USEC_PER_MSEC) /* for the server to notice that idle sessions have closed */

/* The result of the last attempts to log in. All times in this file are monotonic. */
struct attempts {
        int fault;
        char error[DB_ERROR_LEN];
        bool is_logged;
        bool has_made_room; /* Idle sessions were closed for the next attempt. */
        unsigned failures;
        uint64_t retry_usec;
};

/* Sessions with the same credentials and host. A generation is freed when it is not in use and has no session or job. */
struct generation {
        struct db_target target;
        unsigned sessions, jobs;
        bool is_left;          /* Its host cannot do the work, so the others are tried. */
        bool lacked_privilege; /* A statement has failed for that reason since the last login. */
        struct attempts attempts;
};

struct session {
        struct db_conn *conn;
        struct generation *generation;
};

/* One call of probe() or supply(). Jobs overlap only if one is slow. */
struct job {
        struct db_pool *pool;
        bool is_probe;
        struct generation *generation;     /* in use when the job began, or NULL */
        unsigned offers, successes;        /* the pool's counts when the job began */
        struct session spares[SPARES_MAX]; /* Those that no worker gets are closed. */
};

struct db_checkout {
        struct db_checkout *next;
        struct db_pool *pool;
        struct session session;  /* Only the worker changes this, so it can read it without the lock. */
        struct session incoming; /* The worker takes this before its next statement. */
        bool is_over, has_worked;
        bool must_close;     /* The server is full, so the worker closes its session before the next statement. */
        unsigned failures;   /* sessions in a row that never worked */
        uint64_t ready_usec; /* The worker gets no session before this time. */
        struct db_repeat lost, failed;
        void (*wake)(void *arg);
        void *arg;
};

struct view { /* a status and its strings */
        struct db_pool_status status;
        char error[DB_ERROR_LEN], username[DB_ERROR_LEN], write_error[DB_ERROR_LEN];
};

struct db_pool {
        /* Only the loop uses these. */
        struct thread *connectors[CONNECTORS];
        db_pool_fn on_change;
        void *arg;
        struct metric_series *current_gauge, *old_gauge, *read_only_gauge;
        struct view told, asked; /* for on_change; for db_pool_status() */

        struct db_guard *guard; /* It has its own lock. */
        bool is_serial;         /* Overlapping logins could exceed the lockout limit. */

        /* The lock protects the rest. It is never held while a thread talks to a server. */
        pthread_mutex_t lock;
        pthread_cond_t cond; /* wakes a connector */
        unsigned refs;       /* A connector can outlive db_pool_free(), because a name lookup cannot be interrupted. */
        struct loop *loop;   /* NULL from db_pool_free() on */

        unsigned probes, supplies; /* the running jobs */
        unsigned successes;        /* Counts the jobs that have provided a session. */
        uint64_t turn_usec;        /* No job begins before this time. */

        struct db_login *login; /* the last offers */
        struct db_place *place;
        unsigned offers; /* Counts them. */
        bool again;      /* Probe the offers even if they are in use. */
        struct attempts probe;
        bool login_denied;
        unsigned suspicions;

        struct generation *generation; /* in use; only a connector replaces it */
        unsigned sessions;             /* of all generations */
        struct db_checkout *checkouts;
        uint64_t search_usec; /* the next search for a writable host */
        int write_fault;      /* why the host refused the last write, or 0 */
        char write_error[DB_ERROR_LEN];
        struct db_repeat skips, moves;
};

/* --- the status --- */

static bool is_newest(const struct db_pool *p)
{
        return p->generation && p->generation->target.login == p->login && p->generation->target.place == p->place;
}

static const char *why_not(const struct db_pool *p)
{
        if (!p->login)
                return "no database credentials have been received yet";
        if (!p->place)
                return "no database endpoint has been received yet";
        if (p->generation && p->generation->attempts.fault && (is_newest(p) || !p->probe.fault))
                return p->generation->attempts.error;
        if (p->probe.fault)
                return p->probe.error;
        return p->generation ? "" : "connecting to the database";
}

/* A worker without a session counts too: where notes are read nevertheless, it is the writer that has none. */
static const char *why_not_written(const struct db_pool *p)
{
        if (p->write_fault)
                return p->write_error;
        return p->generation && p->generation->attempts.fault ? p->generation->attempts.error : "";
}

static void point_at_texts(struct view *v)
{
        v->status.error = v->error;
        v->status.username = v->username;
        v->status.write_error = v->write_error;
}

static void look(struct db_pool *p, struct view *ret_view)
{
        struct db_pool_status *status = &ret_view->status;
        const struct generation *g;
        unsigned current, old;

        *ret_view = (struct view){0};
        point_at_texts(ret_view);
        pthread_mutex_lock(&p->lock);
        g = p->generation;
        current = g ? g->sessions : 0;
        old = p->sessions - current;
        if (g) {
                status->login_version = g->target.login->version;
                status->place_version = g->target.place->version;
                status->working = !g->attempts.fault;
                status->lacks_table = g->attempts.fault == DB_REFUSED;
                status->refuses_sql = g->attempts.fault == DB_ROW;
                status->old_closed = old == 0 && g->jobs == p->probes + p->supplies;
                snprintf(ret_view->username, sizeof(ret_view->username), "%s", secret_bytes(g->target.login->username));
        }
        status->offered_login = p->login ? p->login->version : 0;
        status->offered_place = p->place ? p->place->version : 0;
        status->suspicions = p->suspicions;
        status->login_denied = p->login_denied;
        status->newest_failed = p->probe.fault != 0;
        snprintf(ret_view->error, sizeof(ret_view->error), "%s", why_not(p));
        snprintf(ret_view->write_error, sizeof(ret_view->write_error), "%s", why_not_written(p));
        pthread_mutex_unlock(&p->lock);
        metric_series_set(p->current_gauge, current);
        metric_series_set(p->old_gauge, old);
        metric_series_set(p->read_only_gauge, ret_view->write_error[0] != '\0');
}

static bool is_same(const struct db_pool_status *a, const struct db_pool_status *b)
{
        return a->login_version == b->login_version && a->place_version == b->place_version &&
               a->offered_login == b->offered_login && a->offered_place == b->offered_place &&
               a->login_denied == b->login_denied && a->newest_failed == b->newest_failed &&
               a->suspicions == b->suspicions && a->old_closed == b->old_closed && a->working == b->working &&
               a->lacks_table == b->lacks_table && a->refuses_sql == b->refuses_sql &&
               strcmp(a->error, b->error) == 0 && strcmp(a->username, b->username) == 0 &&
               strcmp(a->write_error, b->write_error) == 0;
}

static void report_change(void *arg)
{
        struct db_pool *p = arg;
        struct view now;

        look(p, &now);
        if (is_same(&p->told.status, &now.status))
                return;
        p->told = now;
        point_at_texts(&p->told);
        p->on_change(&p->told.status, p->arg);
}

void db_pool_status(struct db_pool *p, struct db_pool_status *ret_status)
{
        look(p, &p->asked);
        *ret_status = p->asked.status;
}

/* --- sessions; the caller holds the lock --- */

static void notify(struct db_pool *p)
{
        if (p->loop)
                loop_post(p->loop, report_change, p);
}

static void set_write_fault(struct db_pool *p, int fault, const char *error)
{
        p->write_fault = fault;
        snprintf(p->write_error, sizeof(p->write_error), "%s", error);
        notify(p);
}

static void free_if_unused(struct db_pool *p, struct generation *g)
{
        if (!g || g == p->generation || g->sessions > 0 || g->jobs > 0)
                return;
        db_login_unref(g->target.login);
        db_place_unref(g->target.place);
        mem_free(g);
}

static struct session add_session(struct db_pool *p, struct generation *g, struct db_conn *conn)
{
        g->sessions++;
        p->sessions++;
        return (struct session){conn, g};
}

/* Releases the lock meanwhile. The session counts until it has closed, because its user may then be revoked. */
static void close_session(struct db_pool *p, struct session *session)
{
        struct session old = *session;

        if (!old.conn)
                return;
        *session = (struct session){0};
        pthread_cond_signal(&p->cond);
        pthread_mutex_unlock(&p->lock);
        db_conn_close(old.conn);
        pthread_mutex_lock(&p->lock);
        p->sessions--;
        old.generation->sessions--;
        free_if_unused(p, old.generation);
        notify(p);
}

/* Exchanges the session for any that the worker has not taken yet. */
static void give(struct db_checkout *c, struct session *session)
{
        struct session replaced = c->incoming;

        c->incoming = *session;
        *session = replaced;
        c->wake(c->arg);
}

/* --- the connector threads, which hold the lock except while they log in --- */

static bool has_newest_offers(const struct job *job)
{
        return job->pool->loop && job->offers == job->pool->offers;
}

/* The result of a slow supply() must not undo what another job has achieved meanwhile. */
static bool is_overtaken(const struct job *job)
{
        return !job->is_probe && job->successes != job->pool->successes;
}

static bool is_outdated(void *arg)
{
        const struct job *job = arg;
        bool outdated;

        pthread_mutex_lock(&job->pool->lock);
        outdated = !has_newest_offers(job) || is_overtaken(job);
        pthread_mutex_unlock(&job->pool->lock);
        return outdated;
}

static struct db_search search(struct job *job, struct db_login *login, struct db_place *place, bool is_exhaustive)
{
        struct db_pool *p = job->pool;
        struct db_search s = {.target = {.login = login, .place = place},
                              .is_exhaustive = is_exhaustive,
                              .guard = p->guard,
                              .working = job->generation ? job->generation->target.login : NULL,
                              .is_outdated = is_outdated,
                              .arg = job};
        const char *end;

        if (p->generation && p->generation->target.place == place)
                s.target.host = p->generation->target.host;
        pthread_mutex_unlock(&p->lock);
        db_search_run(&s);
        pthread_mutex_lock(&p->lock);
        end = s.conn && s.fault ? db_repeat_tell(&p->skips, true, clock_monotonic_usec()) : NULL;
        if (end)
                log_warn("db: skipped a host: %s (%s)%s", db_fault_text((enum db_fault)s.fault), s.error, end);
        return s;
}

/* Asks the workers to close their sessions of other credentials on a full server. Returns false if there are none. */
static bool make_room(struct db_pool *p, const struct db_target *t)
{
        bool is_any = false;

        for (struct db_checkout *c = p->checkouts; c; c = c->next) {
                const struct generation *g = c->session.generation;

                if (g && g->target.place->version == t->place->version &&
                    g->target.login->version != t->login->version) {
                        is_any = c->must_close = true;
                        c->wake(c->arg);
                }
        }
        return is_any;
}

/* Schedules the next attempt. Returns true if the fault is not in the log yet. */
static bool record_failure(struct db_pool *p, struct attempts *a, const struct db_search *s,
                           unsigned long long *ret_wait_ms)
{
        uint64_t now = clock_monotonic_usec(), wait_usec = ROOM_USEC;
        uint64_t paused_usec = db_guard_paused_until(p->guard, s->target.login, s->target.place);
        bool is_new = a->fault != s->fault || !a->is_logged;

        a->has_made_room = s->fault == DB_FULL && !a->has_made_room && make_room(p, &s->target);
        if (a->has_made_room && p->generation)
                p->generation->attempts.retry_usec =
                        now + wait_usec; /* Otherwise supply() would fill the room again. */
        else
                wait_usec = db_retry_usec((struct db_failures){.fault = s->fault, .count = ++a->failures},
                                          backoff_random());
        if (paused_usec != USEC_NEVER && paused_usec > now + wait_usec)
                wait_usec = paused_usec - now;
        a->fault = s->fault;
        memcpy(a->error, s->error, sizeof(a->error));
        a->is_logged = true;
        a->retry_usec = now + wait_usec;
        *ret_wait_ms = wait_usec / USEC_PER_MSEC;
        return is_new;
}

static void log_switch(struct db_pool *p, const struct db_target *to)
{
        bool is_move =
                p->generation && p->generation->target.login == to->login && p->generation->target.place == to->place;
        const char *end = is_move ? db_repeat_tell(&p->moves, true, clock_monotonic_usec()) : "";
        unsigned port = to->place->port;
        char *host cleanup_free = NULL, *at cleanup_free = NULL;

        if (!end)
                return;
        if (to->place->hosts > 1) {
                host = db_host_pick(to->place->host, to->host, to->place->port, &port);
                at = mem_printf(", host %s port %u", host, port);
        }
        log_info("db: in use: credentials version %llu, endpoint version %llu%s%s",
                 (unsigned long long)to->login->version, (unsigned long long)to->place->version, at ? at : "", end);
}

static void report_fallback(struct db_pool *p, const struct db_target *to)
{
        bool was_fallback = p->generation && p->generation->target.is_fallback;
        cleanup_free char *host = db_place_host_name(to->place, to->host);

        if (to->is_fallback && !was_fallback)
                log_warn("db: no host is writable; reading from %s, which may lag, until one is", host);
        if (to->is_fallback) {
                cleanup_free char *error = mem_printf("no host is writable; reading from %s", host);

                set_write_fault(p, DB_READ_ONLY, error);
        } else if (was_fallback) {
                log_info("db: host %s is writable", host);
                set_write_fault(p, 0, "");
        }
}

/*
 * Starts a generation with what the search found. It first logs in for each worker, so that none waits; supply() repeats a login
 * that fails here.
 */
static void switch_to(struct job *job, const struct db_search *s)
{
        struct db_pool *p = job->pool;
        struct db_conn *conns[SPARES_MAX] = {s->conn};
        const struct db_target *to = &s->target;
        struct generation *old;
        size_t workers = 0, len = 1, next = 0;
        char error[DB_ERROR_LEN];

        for (const struct db_checkout *c = p->checkouts; c && workers < SPARES_MAX; c = c->next)
                workers++;
        pthread_mutex_unlock(&p->lock);
        while (len < workers && db_guard_open(p->guard, to->login, NULL, to->place, to->host, error, &conns[len]) == 0)
                len++;
        pthread_mutex_lock(&p->lock);
        if (is_overtaken(job)) {
                for (size_t i = 0; i < len; i++)
                        job->spares[i] = add_session(p, job->generation, conns[i]);
                return;
        }
        p->successes++;
        old = p->generation;
        log_switch(p, to);
        report_fallback(p, to);
        db_login_ref(to->login);
        db_place_ref(to->place);
        p->generation = mem_new(sizeof(*p->generation));
        *p->generation = (struct generation){.target = *to};
        free_if_unused(p, old);
        for (size_t i = 0; i < len; i++)
                job->spares[i] = add_session(p, p->generation, conns[i]);
        for (struct db_checkout *c = p->checkouts; c; c = c->next)
                if (next < len)
                        give(c, &job->spares[next++]);
                else
                        c->wake(c->arg);
}

static void probe_failed(struct db_pool *p, const struct db_search *s)
{
        unsigned long long wait_ms;

        if (record_failure(p, &p->probe, s, &wait_ms))
                log_warn("db: credentials version %llu with endpoint version %llu does not work: %s (%s); %s, next try "
                         "in %llu ms",
                         (unsigned long long)p->login->version, (unsigned long long)p->place->version,
                         db_fault_text((enum db_fault)s->fault), s->error,
                         p->generation ? "keeping the previous versions" : "there is no working connection yet",
                         wait_ms);
}

/*
 * Tests the offers. If both are new and fail together, each is tested with the other's working version. Credentials count as denied
 * only if a host denies them or they lack a grant on the table, and no writable host accepts them.
 */
static void probe(struct job *job)
{
        struct db_pool *p = job->pool;
        struct db_login *login = db_login_ref(p->login);
        struct db_place *place = db_place_ref(p->place);
        const struct db_target *old = p->generation ? &p->generation->target : NULL;
        bool are_both_new = old && old->login != login && old->place != place;
        struct db_search newest = search(job, login, place, false), s = newest;
        bool is_denied;

        if (!s.conn && are_both_new && has_newest_offers(job))
                s = search(job, login, old->place, false);
        is_denied = s.conn ? s.target.is_denied : db_fault_is_denial(newest.fault) || db_fault_is_denial(s.fault);
        /* If only the endpoint is new, its database name may be wrong, and replacing the user would never end. */
        if (!s.conn && s.fault == DB_NO_ACCESS && old && old->login == login && old->place != place)
                is_denied = db_fault_is_denial(p->generation->attempts.fault);
        if (!s.conn && are_both_new && has_newest_offers(job))
                s = search(job, old->login, place, false);
        if (s.conn)
                switch_to(job, &s);
        if (has_newest_offers(job)) {
                p->login_denied = is_denied;
                if (newest.conn) {
                        p->again = false;
                        p->probe = (struct attempts){0};
                } else {
                        probe_failed(p, &newest);
                }
        }
        db_login_unref(login);
        db_place_unref(place);
}

/* Of the workers that lack a session of the generation in use, returns the one that is due first, or NULL. */
static struct db_checkout *next_checkout(const struct db_pool *p)
{
        struct db_checkout *next = NULL;

        for (struct db_checkout *c = p->checkouts; c; c = c->next)
                if (!c->is_over && c->incoming.generation != p->generation && c->session.generation != p->generation &&
                    (!next || c->ready_usec < next->ready_usec))
                        next = c;
        return next;
}

static struct db_checkout *due_checkout(const struct db_pool *p)
{
        struct db_checkout *c = next_checkout(p);

        return c && c->ready_usec <= clock_monotonic_usec() ? c : NULL;
}

static uint64_t supply_usec(const struct db_pool *p)
{
        const struct generation *g = p->generation;
        const struct db_checkout *next = next_checkout(p);
        uint64_t usec = g->is_left ? 0 : next ? next->ready_usec : USEC_NEVER;

        if (p->supplies == SUPPLIES_MAX)
                return USEC_NEVER;
        if (g->target.is_fallback && p->supplies == 0 && p->search_usec < usec)
                usec = p->search_usec;
        return usec > g->attempts.retry_usec ? usec : g->attempts.retry_usec;
}

static void supply_failed(struct db_pool *p, const struct db_search *s)
{
        unsigned long long wait_ms;
        bool is_new = record_failure(p, &p->generation->attempts, s, &wait_ms);

        if (db_fault_is_denial(s->fault) && s->target.login == p->login)
                p->login_denied = true;
        else if (is_new)
                p->probe.retry_usec = 0; /* The working version has failed, so the offered one may work by now. */
        if (is_new)
                log_warn("db: cannot connect with credentials version %llu: %s (%s); next try in %llu ms",
                         (unsigned long long)s->target.login->version, db_fault_text((enum db_fault)s->fault), s->error,
                         wait_ms);
}

/* Logs in for a worker that has no session. If that leads to another host, all workers move there. */
static void supply(struct job *job)
{
        struct db_pool *p = job->pool;
        struct generation *g = p->generation;
        /* The periodic search may wait for hosts that hang, so workers without a session come first. */
        bool is_periodic = g->target.is_fallback && p->search_usec <= clock_monotonic_usec() && !due_checkout(p);
        struct db_search s = search(job, g->target.login, g->target.place, is_periodic);
        struct db_checkout *c = due_checkout(p);

        if (is_overtaken(job)) {
                if (s.conn)
                        job->spares[0] = add_session(p, g, s.conn);
                return;
        }
        if (is_periodic)
                p->search_usec = clock_monotonic_usec() + SEARCH_INTERVAL_USEC;
        if (g->lacked_privilege && s.target.login == p->login && (s.conn || db_fault_is_refusal(s.fault)))
                p->suspicions++;
        g->lacked_privilege = false;
        if (!s.conn) {
                supply_failed(p, &s);
                return;
        }
        if (s.target.login == p->login)
                p->login_denied = s.target.is_denied;
        if (s.target.host != g->target.host) {
                switch_to(job, &s);
                return;
        }
        report_fallback(p, &s.target);
        if (g->attempts.is_logged)
                log_info("db: credentials version %llu works again", (unsigned long long)s.target.login->version);
        if (g->attempts.fault == DB_WRONG_PASSWORD)
                p->probe.retry_usec = 0; /* This login has ended the account's pause. */
        g->target.is_fallback = s.target.is_fallback;
        g->is_left = false;
        g->attempts = (struct attempts){0};
        p->successes++;
        job->spares[0] = add_session(p, g, s.conn);
        if (c)
                give(c, &job->spares[0]);
}

static void wait_until(struct db_pool *p, uint64_t usec)
{
        struct timespec until = {.tv_sec = (time_t)(usec / USEC_PER_SEC),
                                 .tv_nsec = (long)(usec % USEC_PER_SEC) * 1000};

        if (usec == USEC_NEVER)
                pthread_cond_wait(&p->cond, &p->lock);
        else
                pthread_cond_timedwait(&p->cond, &p->lock, &until);
}

static void unref(struct db_pool *p)
{
        struct generation *g;
        bool is_last;

        pthread_mutex_lock(&p->lock);
        is_last = --p->refs == 0;
        pthread_mutex_unlock(&p->lock);
        if (!is_last)
                return;
        g = p->generation;
        p->generation = NULL;
        free_if_unused(p, g);
        db_login_unref(p->login);
        db_place_unref(p->place);
        db_guard_free(p->guard);
        pthread_cond_destroy(&p->cond);
        pthread_mutex_destroy(&p->lock);
        mem_free(p);
}

/*
 * A login that hangs normally delays the next one by TURN_USEC. The delay can reach the 4 s of the read timeout if a probe must wait for
 * the previous probe, if SUPPLIES_MAX logins are already hanging, or if the lockout limit forbids overlapping logins.
 */
static void run_job(struct db_pool *p, bool is_probe)
{
        struct generation *g = p->generation;
        struct job job = {
                .pool = p, .is_probe = is_probe, .generation = g, .offers = p->offers, .successes = p->successes};
        uint64_t turn_usec = p->is_serial ? USEC_NEVER : clock_monotonic_usec() + TURN_USEC;
        unsigned *running = is_probe ? &p->probes : &p->supplies;

        ++*running;
        if (g)
                g->jobs++;
        p->turn_usec = turn_usec;
        pthread_cond_signal(&p->cond); /* Another connector now waits for the next job. */
        if (is_probe)
                probe(&job);
        else
                supply(&job);
        for (size_t i = 0; i < SPARES_MAX; i++)
                close_session(p, &job.spares[i]);
        if (p->turn_usec == turn_usec)
                p->turn_usec = 0;
        --*running;
        if (g)
                g->jobs--;
        free_if_unused(p, g);
        notify(p);
}

static void *run_connector(void *arg)
{
        struct db_pool *p = arg;

        db_conn_thread_begin();
        pthread_mutex_lock(&p->lock);
        while (p->loop) {
                uint64_t now = clock_monotonic_usec(), supply_due = p->generation ? supply_usec(p) : USEC_NEVER;
                bool needs_probe = p->login && p->place && p->probes == 0 && (p->again || !is_newest(p));
                uint64_t probe_due = needs_probe ? p->probe.retry_usec : USEC_NEVER;
                uint64_t due = probe_due < supply_due ? probe_due : supply_due;

                if (due < p->turn_usec)
                        due = p->turn_usec;
                if (due <= now)
                        run_job(p, probe_due <= now || !p->generation);
                else
                        wait_until(p, due);
        }
        pthread_cond_signal(&p->cond); /* The next connector exits too. */
        pthread_mutex_unlock(&p->lock);
        db_conn_thread_end();
        unref(p);
        return NULL;
}

/* --- calls from the loop --- */

static void add_metrics(struct db_pool *p, struct metrics *metrics)
{
        struct metric *f =
                metrics_add(metrics, METRIC_GAUGE, "notesd_db_connections",
                            "Database sessions, by whether their credentials are the ones in use.", "state", NULL);

        p->current_gauge = metric_series(f, "current");
        p->old_gauge = metric_series(f, "old");
        f = metrics_add(metrics, METRIC_GAUGE, "notesd_db_read_only",
                        "1 while the database rejects writes (read-only, full, or a privilege is missing); reads may "
                        "still work.",
                        "", NULL);
        p->read_only_gauge = metric_series(f, NULL);
}

struct db_pool *db_pool_new(struct loop *loop, struct metrics *metrics, unsigned lockout_limit, db_pool_fn on_change,
                            void *arg)
{
        struct db_pool *p = mem_new(sizeof(*p));
        pthread_condattr_t attr;

        *p = (struct db_pool){.loop = loop, .on_change = on_change, .arg = arg, .refs = CONNECTORS + 1};
        p->is_serial = lockout_limit > 0;
        p->guard = db_guard_new(lockout_limit);
        point_at_texts(&p->told);
        add_metrics(p, metrics);
        pthread_mutex_init(&p->lock, NULL);
        pthread_condattr_init(&attr);
        pthread_condattr_setclock(&attr, CLOCK_MONOTONIC);
        pthread_cond_init(&p->cond, &attr);
        pthread_condattr_destroy(&attr);
        for (size_t i = 0; i < CONNECTORS; i++)
                p->connectors[i] = thread_new("db-connector", run_connector, p);
        return p;
}

struct db_pool *db_pool_free(struct db_pool *p)
{
        uint64_t end_usec = clock_monotonic_usec() + DIAL_END_USEC;
        bool have_exited = true;
        struct loop *loop;

        if (!p)
                return NULL;
        pthread_mutex_lock(&p->lock);
        loop = p->loop;
        p->loop = NULL;
        pthread_cond_signal(&p->cond);
        pthread_mutex_unlock(&p->lock);
        for (size_t i = 0; i < CONNECTORS; i++) {
                uint64_t now = clock_monotonic_usec();

                if (!thread_join(p->connectors[i], now < end_usec ? end_usec - now : 0))
                        have_exited = false;
        }
        if (!have_exited)
                log_warn("db: a connection attempt is still in progress (a name lookup or the server hangs); not "
                         "waiting for it");
        loop_defer_cancel(loop, report_change, p);
        unref(p);
        return NULL;
}

static void offered(struct db_pool *p, bool again)
{
        p->offers++;
        p->again = p->again || again;
        p->probe = (struct attempts){0};
        pthread_cond_signal(&p->cond);
        notify(p);
}

void db_pool_offer_login(struct db_pool *p, struct db_login *login, bool again)
{
        struct db_login *offer = db_login_new(login);

        pthread_mutex_lock(&p->lock);
        if (!again && p->login && p->login->version == offer->version) {
                db_login_unref(offer);
        } else {
                db_login_unref(p->login);
                p->login = offer;
                p->login_denied = false;
                offered(p, again);
        }
        pthread_mutex_unlock(&p->lock);
}

void db_pool_offer_place(struct db_pool *p, struct db_place *place, bool again)
{
        struct db_place *offer = db_place_new(place);

        pthread_mutex_lock(&p->lock);
        if (!again && p->place && p->place->version == offer->version) {
                db_place_unref(offer);
        } else {
                db_place_unref(p->place);
                p->place = offer;
                offered(p, again);
        }
        pthread_mutex_unlock(&p->lock);
}

/* --- a worker's checkout --- */

struct db_checkout *db_pool_checkout(struct db_pool *p, void (*wake)(void *arg), void *arg)
{
        struct db_checkout *c = mem_new(sizeof(*c));

        pthread_mutex_lock(&p->lock);
        *c = (struct db_checkout){.next = p->checkouts, .pool = p, .wake = wake, .arg = arg};
        p->checkouts = c;
        pthread_cond_signal(&p->cond);
        pthread_mutex_unlock(&p->lock);
        return c;
}

struct db_checkout *db_checkout_free(struct db_checkout *c)
{
        struct db_checkout **at;

        if (!c)
                return NULL;
        pthread_mutex_lock(&c->pool->lock);
        at = &c->pool->checkouts;
        while (*at != c)
                at = &(*at)->next;
        *at = c->next;
        close_session(c->pool, &c->session);
        close_session(c->pool, &c->incoming);
        pthread_mutex_unlock(&c->pool->lock);
        return mem_free(c);
}

void db_checkout_abort(struct db_checkout *c)
{
        pthread_mutex_lock(&c->pool->lock);
        c->is_over = true;
        if (c->session.conn)
                db_conn_abort(c->session.conn);
        pthread_mutex_unlock(&c->pool->lock);
}

static bool is_same_host(const struct generation *a, const struct generation *b)
{
        return a->target.place == b->target.place && a->target.host == b->target.host;
}

/* An older session is used until a newer one is ready, unless it is on another host, where a read would miss new writes. */
struct db_conn *db_checkout_session(struct db_checkout *c)
{
        struct db_pool *p = c->pool;
        struct session old = c->session;
        struct db_conn *conn;

        pthread_mutex_lock(&p->lock);
        if (c->incoming.conn || c->must_close || (old.conn && !is_same_host(old.generation, p->generation))) {
                c->session = c->incoming;
                c->incoming = (struct session){0};
                c->has_worked = c->must_close = false;
                close_session(p, &old);
        }
        conn = c->is_over ? NULL : c->session.conn;
        pthread_mutex_unlock(&p->lock);
        return conn;
}

void db_checkout_worked(struct db_checkout *c)
{
        if (c->has_worked)
                return;
        c->has_worked = true;
        pthread_mutex_lock(&c->pool->lock);
        c->failures = 0;
        c->ready_usec = 0;
        pthread_mutex_unlock(&c->pool->lock);
}

void db_checkout_wrote(struct db_checkout *c, int fault, const char *error)
{
        pthread_mutex_lock(&c->pool->lock);
        if (c->pool->write_fault != fault)
                set_write_fault(c->pool, fault, error);
        pthread_mutex_unlock(&c->pool->lock);
}

bool db_checkout_may_be_demoted(struct db_checkout *c)
{
        const struct db_target *t = &c->session.generation->target;
        bool may;

        pthread_mutex_lock(&c->pool->lock);
        may = t->place->hosts > 1 && !t->is_fallback;
        pthread_mutex_unlock(&c->pool->lock);
        return may;
}

bool db_checkout_probed(struct db_checkout *c, bool is_read_only)
{
        struct db_pool *p = c->pool;
        bool is_demoted = is_read_only && db_checkout_may_be_demoted(c);

        pthread_mutex_lock(&p->lock);
        if (is_demoted)
                close_session(p, &c->session);
        else if (!is_read_only && p->write_fault == DB_READ_ONLY)
                set_write_fault(p, 0, "");
        else if (is_read_only && !p->write_fault)
                set_write_fault(p, DB_READ_ONLY, "the server reports that it is read-only");
        pthread_mutex_unlock(&p->lock);
        return is_demoted;
}

char *db_checkout_host_name(const struct db_checkout *c)
{
        return db_place_host_name(c->session.generation->target.place, c->session.generation->target.host);
}

/* The session can still read until there is one on the next host. */
bool db_checkout_leave(struct db_checkout *c)
{
        struct generation *g = c->session.generation;

        if (!g || g->target.place->hosts == 1)
                return false;
        pthread_mutex_lock(&c->pool->lock);
        if (g == c->pool->generation) {
                g->is_left = true;
                g->target.place->health[g->target.host].is_suspect = true;
                pthread_cond_signal(&c->pool->cond);
        }
        pthread_mutex_unlock(&c->pool->lock);
        return true;
}

/* The session passed its test and failed in use. The next one comes from another host, or after a growing pause. */
static void never_worked(struct db_checkout *c, int fault, const char *host, const char *error)
{
        struct generation *g = c->session.generation;
        uint64_t now = clock_monotonic_usec();
        uint64_t wait_usec =
                db_retry_usec((struct db_failures){.fault = fault, .count = ++c->failures}, backoff_random());
        const char *end = db_repeat_tell(&c->failed, c->failures == 1, now);

        if (db_place_has_better(g->target.place))
                wait_usec = 0;
        c->ready_usec = now + wait_usec;
        g->attempts.fault = fault == DB_DEAD ? DB_UNREACHABLE : fault;
        snprintf(g->attempts.error, sizeof(g->attempts.error), "%s", error);
        if (c->failures == 1)
                c->pool->probe.retry_usec = 0;
        if (end)
                log_warn("db: a session with credentials version %llu passed its check and then failed in use: %s (%s: "
                         "%s); next try in %llu ms%s",
                         (unsigned long long)g->target.login->version, db_fault_text((enum db_fault)fault), host, error,
                         (unsigned long long)(wait_usec / USEC_PER_MSEC), end);
}

void db_checkout_lost(struct db_checkout *c, int fault)
{
        const struct db_conn *conn = c->session.conn;
        const struct db_target *t = &c->session.generation->target;
        cleanup_free char *host = db_checkout_host_name(c);
        bool is_useless = db_conn_never_worked(conn);
        const char *end = is_useless ? NULL : db_repeat_tell(&c->lost, true, clock_monotonic_usec());

        if (end)
                log_info("db: a session with credentials version %llu was lost (%s: %s)%s",
                         (unsigned long long)t->login->version, host, db_conn_error(conn), end);
        pthread_mutex_lock(&c->pool->lock);
        if (is_useless || db_conn_blames_host(conn))
                t->place->health[t->host].is_suspect = true;
        if (db_conn_has_hung(conn))
                t->place->health[t->host].has_hung = true;
        if (fault != DB_DEAD)
                c->session.generation->lacked_privilege = true;
        if (is_useless)
                never_worked(c, fault, host, db_conn_error(conn));
        close_session(c->pool, &c->session);
        pthread_mutex_unlock(&c->pool->lock);
}
