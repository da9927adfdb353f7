/* app/db/db_session.c: sessions, counted from before the dial until after the close. */
#include "app/db/db_session.h"

#include <stdio.h>
#include <string.h>

#include "app/db/db_place.h"
#include "app/db/db_shared.h"
#include "common/clock.h"
#include "common/log.h"
#include "common/mem.h"

#define SLOW_FAILURE_USEC (2 * USEC_PER_SEC) /* a little less than the connect timeout */

static void count(struct db_shared *s, struct db_generation *g)
{
        db_generation_ref(g);
        g->sessions++;
        s->sessions += g->was_used;
        db_shared_changed(s);
}

static void uncount(struct db_shared *s, struct db_generation *g)
{
        g->sessions--;
        s->sessions -= g->was_used;
        db_generation_unref(g);
        db_shared_changed(s);
}

int db_session_open(struct db_shared *s, struct db_generation *g, char error[DB_ERROR_LEN],
                    struct db_session *ret_session)
{
        struct db_conn *conn;
        int fault;

        pthread_mutex_lock(&s->lock);
        count(s, g);
        pthread_mutex_unlock(&s->lock);
        fault = db_conn_open(g->login, g->place, g->host, error, &conn);
        if (fault == 0) {
                *ret_session = (struct db_session){conn, g};
                return 0;
        }
        pthread_mutex_lock(&s->lock);
        uncount(s, g);
        pthread_mutex_unlock(&s->lock);
        return fault;
}

struct search {                    /* one pass over the hosts */
        struct db_session session; /* the best so far */
        size_t host;               /* of that session */
        int fault;                 /* the most significant so far; 0: none */
        char error[DB_ERROR_LEN];
};

/* A denial counts even if other hosts are down, or one dead host would keep revoked credentials from being replaced. */
static int significance(int fault)
{
        switch (fault) {
        case 0: return 0;
        case DB_DENIED: return 3;
        case DB_SETUP:
        case DB_REFUSED: return 2;
        default: return 1;
        }
}

static void try_host(struct db_shared *s, struct db_generation *g, struct search *search)
{
        cleanup_free char *name = db_place_host_name(g->place, g->host);
        uint64_t begin_usec = clock_monotonic_usec();
        struct db_session session = {0};
        char error[DB_ERROR_LEN];
        int fault = db_session_open(s, g, error, &session);

        pthread_mutex_lock(&s->lock);
        /* A lagging replica lacks new users and grants, but that says nothing about its health. */
        g->place->is_suspect[g->host] = fault && fault != DB_DENIED && fault != DB_REFUSED;
        g->place->has_hung[g->host] = fault && clock_monotonic_usec() - begin_usec >= SLOW_FAILURE_USEC;
        pthread_mutex_unlock(&s->lock);
        if (fault) {
                cleanup_free char *text = g->place->hosts > 1 ? mem_printf("%s: %s", name, error) : mem_strdup(error);

                if (significance(fault) > significance(search->fault)) {
                        search->fault = fault;
                        snprintf(search->error, sizeof(search->error), "%s", text);
                }
        } else if (search->session.conn && db_conn_is_read_only(session.conn)) {
                db_session_close(s, &session);
        } else {
                db_session_close(s, &search->session);
                search->session = session;
                search->host = g->host;
        }
}

static bool has_hung(struct db_shared *s, const struct db_place *place, size_t host)
{
        bool hung;

        pthread_mutex_lock(&s->lock);
        hung = place->has_hung[host];
        pthread_mutex_unlock(&s->lock);
        return hung;
}

static void log_skipped_host(struct db_shared *s, const struct search *search)
{
        const char *end;

        pthread_mutex_lock(&s->lock);
        end = db_repeat_tell(&s->skips, true, clock_monotonic_usec());
        pthread_mutex_unlock(&s->lock);
        if (end)
                log_warn("db: skipped a host: %s (%s)%s", db_fault_text((enum db_fault)search->fault), search->error,
                         end);
}

int db_session_open_any(struct db_shared *s, uint64_t offers, bool is_exhaustive, struct db_generation *g,
                        char error[DB_ERROR_LEN], struct db_session *ret_session)
{
        size_t hosts = g->place->hosts, *order = mem_array(hosts, sizeof(*order));
        struct search search = {0};

        pthread_mutex_lock(&s->lock);
        db_place_order(g->place, g->host, order);
        pthread_mutex_unlock(&s->lock);
        for (size_t i = 0; i < hosts && (i == 0 || !db_shared_outdated(s, offers)); i++) {
                if (search.session.conn && !is_exhaustive && has_hung(s, g->place, order[i]))
                        continue;
                g->host = order[i];
                try_host(s, g, &search);
                if (search.session.conn && !db_conn_is_read_only(search.session.conn))
                        break;
        }
        mem_free(order);
        if (!search.session.conn) {
                memcpy(error, search.error, DB_ERROR_LEN);
                return search.fault;
        }
        if (search.fault)
                log_skipped_host(s, &search);
        g->host = search.host;
        g->is_fallback = hosts > 1 && db_conn_is_read_only(search.session.conn);
        g->is_denied = g->is_fallback && search.fault == DB_DENIED;
        *ret_session = search.session;
        return 0;
}

void db_session_close(struct db_shared *s, struct db_session *session)
{
        if (!session->conn)
                return;
        db_conn_close(session->conn);
        pthread_mutex_lock(&s->lock);
        uncount(s, session->generation);
        pthread_mutex_unlock(&s->lock);
        *session = (struct db_session){0};
}

void db_session_move(struct db_shared *s, struct db_session *session, struct db_generation *to)
{
        count(s, to);
        uncount(s, session->generation);
        session->generation = to;
}
