/* app/db/db_checkout.c: what one worker has checked out of the pool: takes the newer session, closes the older one. */
#include "app/db/db_checkout.h"

#include <stdio.h>

#include "app/db/db_login.h"
#include "app/db/db_place.h"
#include "app/db/db_shared.h"
#include "common/clock.h"
#include "common/log.h"
#include "common/mem.h"

struct db_checkout *db_checkout_new(struct db_shared *s, void (*wake)(void *arg), void *arg)
{
        struct db_checkout *c = mem_new(sizeof(*c));

        c->shared = s;
        c->wake = wake;
        c->arg = arg;
        c->backoff = DB_RETRY;
        pthread_mutex_lock(&s->lock);
        c->next = s->checkouts;
        s->checkouts = c;
        pthread_cond_signal(&s->cond);
        pthread_mutex_unlock(&s->lock);
        return c;
}

struct db_checkout *db_checkout_free(struct db_checkout *c)
{
        struct db_checkout **at;

        if (!c)
                return NULL;
        pthread_mutex_lock(&c->shared->lock);
        for (at = &c->shared->checkouts; *at != c; at = &(*at)->next)
                continue;
        *at = c->next;
        pthread_mutex_unlock(&c->shared->lock);
        db_session_close(c->shared, &c->session);
        db_session_close(c->shared, &c->incoming);
        return mem_free(c);
}

void db_checkout_abort(struct db_checkout *c)
{
        pthread_mutex_lock(&c->shared->lock);
        c->is_over = true;
        if (c->session.conn)
                db_conn_abort(c->session.conn);
        pthread_mutex_unlock(&c->shared->lock);
}

bool db_checkout_wants(const struct db_checkout *c)
{
        const struct db_generation *in_use = c->shared->generation;

        if (!in_use || c->is_over || c->incoming.generation == in_use)
                return false;
        return c->session.generation != in_use;
}

void db_checkout_give(struct db_checkout *c, struct db_session *session)
{
        struct db_session replaced = c->incoming;

        c->incoming = *session;
        *session = replaced;
        c->wake(c->arg);
}

/**
 * db_checkout_session() - the session for the next statement
 * @c: the worker's
 *
 * A newer session that is ready is taken, the older one closed: the worker has no statement on it. An older one with the same
 * host is used on as long as there is no newer one. It never dials: the connector does, so that a host that hangs stops nothing
 * that works here.
 *
 * Return: borrowed until the next call on @c; NULL: none, there will be a wake.
 */
struct db_conn *db_checkout_session(struct db_checkout *c)
{
        struct db_shared *s = c->shared;
        struct db_session old = {0};
        bool is_over;

        pthread_mutex_lock(&s->lock);
        if (c->incoming.conn) {
                old = c->session;
                c->session = c->incoming;
                c->incoming = (struct db_session){0};
                c->has_worked = false;
        } else if (c->session.conn && s->generation && !db_generation_same_host(c->session.generation, s->generation)) {
                /* A read there would not show what is written here. */
                old = c->session;
                c->session = (struct db_session){0};
        }
        is_over = c->is_over;
        pthread_mutex_unlock(&s->lock);
        db_session_close(s, &old);
        return is_over ? NULL : c->session.conn;
}

void db_checkout_worked(struct db_checkout *c)
{
        if (c->has_worked)
                return;
        c->has_worked = true;
        pthread_mutex_lock(&c->shared->lock);
        backoff_reset(&c->backoff);
        c->ready_usec = 0;
        pthread_mutex_unlock(&c->shared->lock);
}

static void set_write_fault(struct db_shared *s, int fault, const char *error)
{
        if (s->write_fault == fault)
                return;
        s->write_fault = fault;
        snprintf(s->write_error, sizeof(s->write_error), "%s", error);
        db_shared_changed(s);
}

void db_checkout_wrote(struct db_checkout *c, int fault, const char *error)
{
        pthread_mutex_lock(&c->shared->lock);
        set_write_fault(c->shared, fault, error);
        pthread_mutex_unlock(&c->shared->lock);
}

bool db_checkout_may_be_demoted(struct db_checkout *c)
{
        bool may;

        pthread_mutex_lock(&c->shared->lock);
        may = c->session.generation->place->hosts > 1 && !c->session.generation->is_fallback;
        pthread_mutex_unlock(&c->shared->lock);
        return may;
}

bool db_checkout_probed(struct db_checkout *c, bool is_read_only)
{
        struct db_shared *s = c->shared;
        struct db_session demoted = {0};
        bool is_demoted = is_read_only && db_checkout_may_be_demoted(c);

        pthread_mutex_lock(&s->lock);
        if (is_demoted) {
                demoted = c->session;
                c->session = (struct db_session){0};
                pthread_cond_signal(&s->cond);
        } else if (!is_read_only && s->write_fault == DB_READ_ONLY) {
                set_write_fault(s, 0, "");
        } else if (is_read_only && !s->write_fault) {
                set_write_fault(s, DB_READ_ONLY, "the server reports that it is read-only");
        }
        pthread_mutex_unlock(&s->lock);
        db_session_close(s, &demoted);
        return is_demoted;
}

char *db_checkout_host_name(const struct db_checkout *c)
{
        return db_place_host_name(c->session.generation->place, c->session.generation->host);
}

/* The session stays good for reading until there is one with the next host. */
bool db_checkout_leave(struct db_checkout *c)
{
        struct db_shared *s = c->shared;
        struct db_generation *g;
        bool has_others;

        pthread_mutex_lock(&s->lock);
        g = c->session.generation;
        has_others = g && g->place->hosts > 1;
        if (has_others && g == s->generation) {
                g->is_left = true;
                g->place->is_suspect[g->host] = true;
                pthread_cond_signal(&s->cond);
        }
        pthread_mutex_unlock(&s->lock);
        return has_others;
}

/* It passed the probe and failed in use, whatever the reason: the next one comes later each time, and from another host first. */
static void never_worked(struct db_checkout *c, struct db_generation *g, int fault, const char *error)
{
        uint64_t now = clock_monotonic_usec(), wait_usec = backoff_next(&c->backoff, backoff_random());
        cleanup_free char *host = db_place_host_name(g->place, g->host);
        const char *end;

        if (db_place_has_better(g->place))
                wait_usec = 0;
        c->ready_usec = now + wait_usec;
        g->fault = fault == DB_DEAD ? DB_UNREACHABLE : fault;
        snprintf(g->error, sizeof(g->error), "%s", error);
        db_shared_changed(c->shared);
        if (c->backoff.failures == 1)
                c->shared->probe_usec = 0; /* what is in use has failed: now is the time to probe what was offered */
        end = db_repeat_tell(&c->failed, c->backoff.failures == 1, now);
        if (end)
                log_warn("db: a session with credentials version %llu passed its check and then failed in use: %s (%s: "
                         "%s); next try in %llu ms%s",
                         (unsigned long long)g->login->version, db_fault_text((enum db_fault)fault), host, error,
                         (unsigned long long)(wait_usec / USEC_PER_MSEC), end);
}

static void tell_lost(struct db_checkout *c, const struct db_session *lost)
{
        const char *end = db_repeat_tell(&c->lost, true, clock_monotonic_usec());
        cleanup_free char *host = db_place_host_name(lost->generation->place, lost->generation->host);

        if (end)
                log_info("db: a session with credentials version %llu was lost (%s: %s)%s",
                         (unsigned long long)lost->generation->login->version, host, db_conn_error(lost->conn), end);
}

void db_checkout_lost(struct db_checkout *c, int fault)
{
        struct db_shared *s = c->shared;
        struct db_session lost = c->session;
        struct db_generation *g = lost.generation;
        bool is_useless;

        if (!lost.conn)
                return;
        is_useless = db_conn_never_worked(lost.conn);
        pthread_mutex_lock(&s->lock);
        c->session = (struct db_session){0};
        if (is_useless || db_conn_blames_host(lost.conn))
                g->place->is_suspect[g->host] = true;
        if (db_conn_has_hung(lost.conn))
                g->place->has_hung[g->host] = true;
        if (is_useless)
                never_worked(c, g, fault, db_conn_error(lost.conn));
        else
                tell_lost(c, &lost);
        pthread_cond_signal(&s->cond);
        pthread_mutex_unlock(&s->lock);
        db_session_close(s, &lost);
}
