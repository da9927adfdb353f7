/* app/db/db_place.c: where the database is: counted, with the order in which its hosts are tried. */
#include "app/db/db_place.h"

#include <string.h>

#include "app/db/db_host.h"
#include "common/mem.h"

struct db_place *db_place_new(struct db_place *from)
{
        struct db_place *p = mem_new(sizeof(*p));

        *p = *from;
        p->refs = 1;
        p->hosts = db_host_count(p->host);
        p->health = mem_array(p->hosts, sizeof(*p->health));
        *from = (struct db_place){0};
        return p;
}

struct db_place *db_place_ref(struct db_place *p)
{
        p->refs++;
        return p;
}

void db_place_unref(struct db_place *p)
{
        if (!p || --p->refs > 0)
                return;
        mem_free(p->host);
        mem_free(p->socket);
        mem_free(p->database);
        mem_free(p->ca_cert);
        mem_free(p->health);
        mem_free(p);
}

/**
 * db_place_order() - which host is tried first, which last
 * @p:         the place
 * @first:     where the round begins
 * @ret_order: holds @p->hosts
 *
 * Suspects come last. A suspect that the round begins with comes after the other suspects: they may have recovered meanwhile.
 */
void db_place_order(const struct db_place *p, size_t first, size_t *ret_order)
{
        size_t good = 0, start = p->health[first].is_suspect ? first + 1 : first;

        /* Each flag is read once, because a worker may set it meanwhile. */
        for (size_t i = 0; i < p->hosts; i++) {
                size_t host = (start + i) % p->hosts, at = p->health[host].is_suspect ? i : good++;

                memmove(ret_order + at + 1, ret_order + at, (i - at) * sizeof(*ret_order));
                ret_order[at] = host;
        }
}

bool db_place_has_better(const struct db_place *p)
{
        for (size_t i = 0; i < p->hosts; i++)
                if (!p->health[i].is_suspect)
                        return true;
        return false;
}

char *db_place_host_name(const struct db_place *p, size_t host)
{
        cleanup_free char *name = NULL;
        unsigned port;

        if (!p->host)
                return mem_strdup(p->socket);
        name = db_host_pick(p->host, host, p->port, &port);
        return strchr(name, ':') ? mem_printf("[%s]:%u", name, port) : mem_printf("%s:%u", name, port);
}
