/* agent/keeper/keeper_publish.c: what the readers are told: another version, its end, its loss. */
#include "agent/keeper/keeper_publish.h"

#include "common/clock.h"
#include "common/mem.h"

/* All that is told of a version beside its content. */
static void describe(const struct lease *l, struct store_version *v)
{
        v->number = l->number;
        v->issued_usec = l->issued_wall_usec;
        v->end_boot_usec = lease_boot_end_usec(l);
        v->end_wall_usec = l->end_wall_usec;
        v->stale = l->failing;
}

static void count_valid(struct keeper *k, bool had)
{
        struct keepers *all = k->all;
        bool has = store_current(k->secret) != NULL;

        if (had && !has)
                all->nothing_valid++;
        else if (!had && has)
                all->nothing_valid--;
        vault_link_hurry(all->ctx.link, all->nothing_valid > 0);
}

/* Clients ask the socket, too. */
static void tell_mount(const struct keeper *k)
{
        const struct mount *m = keeper_mount(k);

        if (m && !m->hidden)
                store_set_mount(k->secret, m->path, m->type, m->kv_version);
}

void keeper_publish(struct keeper *k, struct store_version *v)
{
        const struct lease *l = &k->life.current;
        bool had = store_current(k->secret) != NULL;

        tell_mount(k);
        describe(l, v);
        v->lease_id = *l->id != '\0' ? mem_strdup(l->id) : NULL;
        if (v->lease_id)
                v->lease_usec = l->first_usec;
        v->renewable = v->lease_id && l->movable;
        store_publish(k->all->ctx.store, k->secret, v);
        k->life.current.unnamed = store_read_unnamed(k->secret, l->number);
        count_valid(k, had);
}

void keeper_withhold(struct keeper *k, struct store_version *v)
{
        struct lease *lease = &k->life.current;

        k->unpublished = mem_new(sizeof(*v));
        *k->unpublished = *v;
        k->unpublished_usec = clock_boottime_usec();
        k->unconfirmed = true;
        if (k->life.kind == KIND_STATIC)
                k->life.refresh_usec = 0;
        else if (lease->movable) /* a renewal also gives the program a full TTL */
                lease->renew_usec = 0;
}

void keeper_publish_end(struct keeper *k)
{
        const struct store_version *served = k->secret && !k->unpublished ? keeper_current(k) : NULL;
        struct store_version now = {0};

        if (!served)
                return;
        describe(&k->life.current, &now);
        store_update_end(k->all->ctx.store, k->secret, now.end_boot_usec, now.stale);
}

void keeper_publish_loss(struct keeper *k, const char *reason)
{
        bool had = store_current(k->secret) != NULL;

        store_lose(k->all->ctx.store, k->secret, reason);
        count_valid(k, had);
}

void keeper_publish_removal(struct keeper *k)
{
        if (!store_current(k->secret))
                k->all->nothing_valid--;
        store_remove(k->all->ctx.store, k->secret);
        k->secret = NULL;
        k->cfg = NULL;
        k->source = NULL;
}
