/* app/db/db_search.c: finds the host of an endpoint that can do the work. */
#include "app/db/db_search.h"

#include <stdio.h>

#include "app/db/db_place.h"
#include "common/clock.h"
#include "common/mem.h"

#define SLOW_FAILURE_USEC (2 * USEC_PER_SEC) /* a little less than the connect timeout */

/* A denial counts even if other hosts are down, or one dead host would keep revoked credentials from being replaced. */
static int significance(int fault)
{
        if (db_fault_is_denial(fault))
                return 3;
        return fault == DB_SETUP || db_fault_is_refusal(fault) ? 2 : fault != 0;
}

static void try_host(struct db_search *s, size_t host)
{
        struct db_place *place = s->target.place;
        cleanup_free char *name = db_place_host_name(place, host);
        uint64_t begin_usec = clock_monotonic_usec();
        struct db_conn *conn = NULL;
        char error[DB_ERROR_LEN];
        int fault = db_guard_open(s->guard, s->target.login, s->working, place, host, error, &conn);

        /* A lagging replica lacks new users and grants, but that says nothing about its health. */
        place->health[host].is_suspect = fault && !db_fault_is_denial(fault) && !db_fault_is_refusal(fault);
        place->health[host].has_hung = fault && clock_monotonic_usec() - begin_usec >= SLOW_FAILURE_USEC;
        if (significance(fault) > significance(s->fault)) {
                cleanup_free char *text = place->hosts > 1 ? mem_printf("%s: %s", name, error) : mem_strdup(error);

                s->fault = fault;
                snprintf(s->error, sizeof(s->error), "%s", text);
        }
        if (fault || (s->conn && db_conn_is_read_only(conn))) {
                db_conn_close(conn);
                return;
        }
        db_conn_close(s->conn);
        s->conn = conn;
        s->target.host = host;
}

void db_search_run(struct db_search *s)
{
        const struct db_place *place = s->target.place;
        size_t *order = mem_array(place->hosts, sizeof(*order));

        db_place_order(place, s->target.host, order);
        for (size_t i = 0; i < place->hosts && (i == 0 || !s->is_outdated(s->arg)); i++) {
                if (s->conn && !s->is_exhaustive && place->health[order[i]].has_hung)
                        continue;
                try_host(s, order[i]);
                if (s->conn && !db_conn_is_read_only(s->conn))
                        break;
        }
        mem_free(order);
        s->target.is_fallback = s->conn && place->hosts > 1 && db_conn_is_read_only(s->conn);
        s->target.is_denied = s->target.is_fallback && db_fault_is_denial(s->fault);
}
