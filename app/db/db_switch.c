/* app/db/db_switch.c: makes a generation that works the one in use. */
#include "app/db/db_switch.h"

#include <stdio.h>

#include "app/db/db_checkout.h"
#include "app/db/db_host.h"
#include "app/db/db_login.h"
#include "app/db/db_place.h"
#include "app/db/db_shared.h"
#include "common/clock.h"
#include "common/log.h"
#include "common/mem.h"

/* How many sessions are wanted; none once the pool stops. */
static size_t count_workers(struct db_shared *s)
{
        size_t n = 0;

        pthread_mutex_lock(&s->lock);
        for (const struct db_checkout *c = s->checkouts; c && !s->stop; c = c->next)
                n++;
        pthread_mutex_unlock(&s->lock);
        return n < DB_SPARES_MAX ? n : DB_SPARES_MAX;
}

/* A dial that fails here is tried again by the connector once the generation is in use. */
void db_switch_prepare(struct db_shared *s, struct db_generation *to, struct db_spares *spares)
{
        char error[DB_ERROR_LEN];

        while (spares->len < count_workers(s) && db_session_open(s, to, error, &spares->sessions[spares->len]) == 0)
                spares->len++;
}

static void tell(struct db_shared *s, const struct db_generation *from, const struct db_generation *to)
{
        bool is_move = from && from->login == to->login && from->place == to->place;
        const char *end = is_move ? db_repeat_tell(&s->moves, true, clock_monotonic_usec()) : "";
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

void db_switch_report_fallback(struct db_shared *s, const struct db_generation *from, const struct db_generation *to)
{
        bool was_fallback = from && from->is_fallback;
        cleanup_free char *host = db_place_host_name(to->place, to->host);

        if (to->is_fallback && !was_fallback)
                log_warn("db: no host is writable; reading from %s, which may lag, until one is", host);
        if (to->is_fallback) {
                s->write_fault = DB_READ_ONLY;
                snprintf(s->write_error, sizeof(s->write_error), "no host is writable; reading from %s", host);
        } else if (was_fallback) {
                log_info("db: host %s is writable", host);
                s->write_fault = 0;
        }
}

void db_switch_to(struct db_shared *s, struct db_generation *to, struct db_spares *spares)
{
        size_t next = 0;

        tell(s, s->generation, to);
        db_switch_report_fallback(s, s->generation, to);
        db_generation_unref(s->generation);
        s->generation = db_generation_ref(to);
        to->was_used = true;
        s->sessions += to->sessions;
        for (struct db_checkout *c = s->checkouts; c; c = c->next)
                if (next < spares->len)
                        db_checkout_give(c, &spares->sessions[next++]);
                else
                        c->wake(c->arg);
}

void db_switch_clear(struct db_shared *s, struct db_spares *spares)
{
        for (size_t i = 0; i < spares->len; i++)
                db_session_close(s, &spares->sessions[i]);
        spares->len = 0;
}
