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
        p->is_suspect = mem_array(p->hosts, sizeof(*p->is_suspect));
        p->has_hung = mem_array(p->hosts, sizeof(*p->has_hung));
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
        mem_free(p->is_suspect);
        mem_free(p->has_hung);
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
        size_t n = 0, start = p->is_suspect[first] ? first + 1 : first;

        for (int suspects = 0; suspects < 2; suspects++)
                for (size_t i = 0; i < p->hosts; i++)
                        if (p->is_suspect[(start + i) % p->hosts] == (bool)suspects)
                                ret_order[n++] = (start + i) % p->hosts;
}

bool db_place_has_better(const struct db_place *p)
{
        for (size_t i = 0; i < p->hosts; i++)
                if (!p->is_suspect[i])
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
