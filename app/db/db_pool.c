/* app/db/db_pool.c: the pool of database sessions as the loop sees it: takes offers, and tells what became of them. */
#include "app/db/db_pool.h"

#include <stdio.h>
#include <string.h>

#include "app/db/db_checkout.h"
#include "app/db/db_connector.h"
#include "app/db/db_login.h"
#include "app/db/db_place.h"
#include "app/db/db_shared.h"
#include "common/log.h"
#include "common/loop/loop.h"
#include "common/mem.h"
#include "common/metrics/metrics.h"
#include "common/secret.h"
#include "common/sys/thread.h"

#define DIAL_END_USEC (2 * USEC_PER_SEC) /* of the service's end */

struct view { /* a status and its texts */
        struct db_pool_status status;
        char error[DB_ERROR_LEN], username[DB_ERROR_LEN], write_error[DB_ERROR_LEN];
};

struct db_pool {
        struct db_shared *shared;
        struct thread *connector;
        struct loop *loop;
        db_pool_fn on_change;
        void *arg;
        struct metric_series *current_gauge, *old_gauge, *read_only_gauge;
        struct view told, asked; /* by on_change; by db_pool_status() */
};

/* --- the status --- */

static bool is_newest(const struct db_shared *s)
{
        return s->generation && s->generation->login == s->login && s->generation->place == s->place;
}

static const char *why_not(const struct db_shared *s)
{
        if (!s->login)
                return "no database credentials have been received yet";
        if (!s->place)
                return "no database endpoint has been received yet";
        if (s->generation && s->generation->fault && (is_newest(s) || !s->probe_fault))
                return s->generation->error;
        if (s->probe_fault)
                return s->probe_error;
        return s->generation ? "" : "connecting to the database";
}

/* A worker without a session counts too: where notes are read nevertheless, it is the writer that has none. */
static const char *why_not_written(const struct db_shared *s)
{
        if (s->write_fault)
                return s->write_error;
        return s->generation && s->generation->fault ? s->generation->error : "";
}

static void point_at_texts(struct view *v)
{
        v->status.error = v->error;
        v->status.username = v->username;
        v->status.write_error = v->write_error;
}

static void look(struct db_pool *p, struct view *ret_view)
{
        struct db_shared *s = p->shared;
        struct db_pool_status *status = &ret_view->status;
        const struct db_generation *g;
        unsigned current, old;

        *ret_view = (struct view){0};
        point_at_texts(ret_view);
        pthread_mutex_lock(&s->lock);
        g = s->generation;
        current = g ? g->sessions : 0;
        old = s->sessions - current;
        if (g) {
                status->login_version = g->login->version;
                status->place_version = g->place->version;
                status->working = !g->fault;
                status->old_closed = old == 0;
                snprintf(ret_view->username, sizeof(ret_view->username), "%s", secret_bytes(g->login->username));
        }
        status->offered_login = s->login ? s->login->version : 0;
        status->offered_place = s->place ? s->place->version : 0;
        status->login_denied = s->login_denied;
        status->newest_failed = s->probe_fault != 0;
        snprintf(ret_view->error, sizeof(ret_view->error), "%s", why_not(s));
        snprintf(ret_view->write_error, sizeof(ret_view->write_error), "%s", why_not_written(s));
        pthread_mutex_unlock(&s->lock);
        metric_series_set(p->current_gauge, current);
        metric_series_set(p->old_gauge, old);
        metric_series_set(p->read_only_gauge, ret_view->write_error[0] != '\0');
}

static bool is_same(const struct db_pool_status *a, const struct db_pool_status *b)
{
        return a->login_version == b->login_version && a->place_version == b->place_version &&
               a->offered_login == b->offered_login && a->offered_place == b->offered_place &&
               a->login_denied == b->login_denied && a->newest_failed == b->newest_failed &&
               a->old_closed == b->old_closed && a->working == b->working && strcmp(a->error, b->error) == 0 &&
               strcmp(a->username, b->username) == 0 && strcmp(a->write_error, b->write_error) == 0;
}

static void on_shared_change(void *arg)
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

/* --- the pool --- */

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

struct db_pool *db_pool_new(struct loop *loop, struct metrics *metrics, db_pool_fn on_change, void *arg)
{
        struct db_pool *p = mem_new(sizeof(*p));

        p->loop = loop;
        p->on_change = on_change;
        p->arg = arg;
        point_at_texts(&p->told);
        add_metrics(p, metrics);
        p->shared = db_shared_new(loop, on_shared_change, p);
        db_shared_ref(p->shared);
        p->connector = thread_new("db-connector", db_connector_run, p->shared);
        return p;
}

/**
 * db_pool_free() - ends the connector
 * @p: NULL is fine
 *
 * A dial that is under way gets DIAL_END_USEC. What hangs then (the look-up of a name has no deadline) is left to itself, with what
 * is shared: see thread_is_any_left().
 *
 * Return: NULL.
 */
struct db_pool *db_pool_free(struct db_pool *p)
{
        if (!p)
                return NULL;
        pthread_mutex_lock(&p->shared->lock);
        p->shared->stop = true;
        pthread_cond_signal(&p->shared->cond);
        pthread_mutex_unlock(&p->shared->lock);
        if (!thread_join(p->connector, DIAL_END_USEC))
                log_warn("db: a connection attempt is still in progress (a name lookup or the server hangs); not "
                         "waiting for it");
        pthread_mutex_lock(&p->shared->lock);
        p->shared->loop = NULL;
        pthread_mutex_unlock(&p->shared->lock);
        loop_defer_cancel(p->loop, on_shared_change, p);
        db_shared_unref(p->shared);
        return mem_free(p);
}

struct db_checkout *db_pool_checkout(struct db_pool *p, void (*wake)(void *arg), void *arg)
{
        return db_checkout_new(p->shared, wake, arg);
}

/* --- offers --- */

/* Under the lock: something newer is there, probe it now. */
static void offered(struct db_shared *s, bool again)
{
        s->offers++;
        s->again = s->again || again;
        s->probe_usec = 0;
        s->probe_fault = 0;
        s->probe_error[0] = '\0';
        backoff_reset(&s->probe_backoff);
        pthread_cond_signal(&s->cond);
        db_shared_changed(s);
}

void db_pool_offer_login(struct db_pool *p, struct db_login *login, bool again)
{
        struct db_shared *s = p->shared;
        struct db_login *offer = db_login_new(login);

        pthread_mutex_lock(&s->lock);
        if (!again && s->login && s->login->version == offer->version) {
                db_login_unref(offer);
        } else {
                db_login_unref(s->login);
                s->login = offer;
                s->login_denied = false;
                offered(s, again);
        }
        pthread_mutex_unlock(&s->lock);
}

void db_pool_offer_place(struct db_pool *p, struct db_place *place, bool again)
{
        struct db_shared *s = p->shared;
        struct db_place *offer = db_place_new(place);

        pthread_mutex_lock(&s->lock);
        if (!again && s->place && s->place->version == offer->version) {
                db_place_unref(offer);
        } else {
                db_place_unref(s->place);
                s->place = offer;
                offered(s, again);
        }
        pthread_mutex_unlock(&s->lock);
}
