/*
 * agent/output/batch.c: finds the certificates that share an action, and applies agent/rules/reload.h to them. A target takes part
 * if its only secret is a certificate. Each of its actions is then a member of the batch with that action's ID.
 */
#include "agent/output/target.h"

#include "agent/config/config.h"
#include "agent/rules/reload.h"
#include "common/clock.h"
#include "common/loop/loop.h"
#include "common/mem.h"
#include "common/name_map.h"

enum sharing { SHARING_UNKNOWN, SHARING_ONE_CERTIFICATE, SHARING_SEVERAL };

struct batch {
        char *id;
        LIST_HEAD(, member) members;
        /* The members that may be changing. Each event adds its own, so that no decision has to visit all members. */
        LIST_HEAD(, member) active;
        struct reload reload;
        enum sharing sharing;
};

struct member {
        struct batch *batch;
        const struct target *target;
        LIST_ENTRY(member) of_batch, of_active;
        bool is_active;
};

struct membership {
        struct store_secret *certificate;
        struct reload_arrival arrival;
        uint64_t end_wall_usec; /* When the current version expires; USEC_NEVER if there is none. */
        unsigned len;
        struct member members[]; /* One for each of the target's actions, in their order. */
};

/* --- the members --- */

static struct store_secret *certificate_of(const struct target *t)
{
        struct store_secret *s = t->dependencies && !t->dependencies->next ? t->dependencies->secret : NULL;

        return s && !store_is_removed(s) && t->delivery.actions_len > 0 && store_kind(s) == KIND_CERTIFICATE ? s : NULL;
}

static uint64_t expiry_of(const struct store_secret *s)
{
        return store_current(s) ? store_expires_at(store_current(s)) : USEC_NEVER;
}

static void activate(const struct target *t)
{
        for (unsigned i = 0; t && t->membership && i < t->membership->len; i++) {
                struct member *m = &t->membership->members[i];

                if (!m->is_active)
                        LIST_INSERT_HEAD(&m->batch->active, m, of_active);
                m->is_active = true;
        }
}

static void deactivate(struct member *m)
{
        if (m->is_active)
                LIST_REMOVE(m, of_active);
        m->is_active = false;
}

static void join(struct member *m, const struct target *t, const char *id)
{
        struct batch *b = name_map_get(t->group->all->batches, id);

        if (!b) {
                b = mem_new(sizeof(*b));
                b->id = mem_strdup(id);
                name_map_put(t->group->all->batches, b->id, b);
        }
        *m = (struct member){.batch = b, .target = t};
        LIST_INSERT_HEAD(&b->members, m, of_batch);
        b->sharing = SHARING_UNKNOWN;
}

static void leave(struct member *m)
{
        struct batch *b = m->batch;

        deactivate(m);
        LIST_REMOVE(m, of_batch);
        b->sharing = SHARING_UNKNOWN;
        if (!LIST_EMPTY(&b->members))
                return;
        name_map_remove(m->target->group->all->batches, b->id);
        mem_free(b->id);
        mem_free(b);
}

void batch_on_actions(struct target *t)
{
        cleanup_free struct membership *old = t->membership;
        struct store_secret *s = certificate_of(t);
        unsigned len = t->delivery.actions_len;

        t->membership = NULL;
        if (s) {
                t->membership = mem_new(sizeof(*old) + len * sizeof(struct member));
                *t->membership = (struct membership){.certificate = s, .end_wall_usec = expiry_of(s), .len = len};
                if (old)
                        t->membership->arrival = old->arrival;
                for (unsigned i = 0; i < len; i++)
                        join(&t->membership->members[i], t, t->delivery.actions[i].id);
                activate(t);
        }
        for (unsigned i = 0; old && i < old->len; i++)
                leave(&old->members[i]);
}

void batch_on_dependencies(struct target *t)
{
        if (certificate_of(t) != (t->membership ? t->membership->certificate : NULL))
                batch_on_actions(t);
}

/* Several templates of one certificate do not make an action shared. */
static bool is_shared(struct batch *b)
{
        const struct member *first = LIST_FIRST(&b->members), *m = first;

        if (b->sharing == SHARING_UNKNOWN) {
                while (m && m->target->membership->certificate == first->target->membership->certificate)
                        m = LIST_NEXT(m, of_batch);
                b->sharing = m ? SHARING_SEVERAL : SHARING_ONE_CERTIFICATE;
        }
        return b->sharing == SHARING_SEVERAL;
}

/* --- when an action may run --- */

static bool is_program(const struct action *a)
{
        const struct config_hook *hook = a->config;

        return !hook || hook->argv;
}

/* Programs do not wait for the programs of other certificates: those of one certificate may rely on running in sequence. */
static bool is_being_installed(const struct delivery *d, const struct action *shared)
{
        for (const struct action *a = d->actions; !is_program(shared) && a < shared; a++)
                if (is_program(a) && a->retry_usec == 0 && (a->is_running || delivery_action_due(d, a) == 0))
                        return true;
        return false;
}

static bool is_changing(const struct member *m)
{
        const struct target *t = m->target, *file;
        struct store_secret *s = t->membership->certificate;

        if (store_is_issuing(s))
                return true;
        file = dependency_unwritten(s);
        if (file)
                return file->is_queued;
        return store_current(s) && is_being_installed(&t->delivery, &t->delivery.actions[m - t->membership->members]);
}

static bool is_any_changing(struct batch *b)
{
        while (!LIST_EMPTY(&b->active) && !is_changing(LIST_FIRST(&b->active)))
                deactivate(LIST_FIRST(&b->active));
        return !LIST_EMPTY(&b->active);
}

/* No action overtakes one that waits. During a reload the earlier actions wait too, because they may replace the server's files. */
uint64_t batch_action_usec(const struct target *t, const struct action *a)
{
        uint64_t at_usec = 0;

        for (unsigned i = 0; t->membership && i < t->membership->len; i++) {
                const struct action *other = &t->delivery.actions[i];
                struct batch *b = t->membership->members[i].batch;

                if (other->is_pending && is_shared(b))
                        at_usec = usec_max(at_usec, reload_action_usec(&b->reload, &t->membership->arrival,
                                                                       other <= a && is_any_changing(b)));
        }
        return at_usec;
}

bool batch_may_join(const struct target *t, const struct action *a)
{
        return !t->membership || !delivery_has_untried(&t->delivery, (unsigned)(a - t->delivery.actions));
}

/* --- events --- */

static void on_secret(struct target *t, enum store_change change)
{
        struct membership *own;

        batch_on_dependencies(t); /* Only a response may reveal that the secret is a certificate. */
        own = t->membership;
        if (!own)
                return;
        if (change == STORE_NEW)
                reload_on_arrival(&own->arrival, clock_boottime_usec(),
                                  usec_sub(own->end_wall_usec, clock_realtime_usec()),
                                  delivery_has_untried(&t->delivery, own->len));
        own->end_wall_usec = expiry_of(own->certificate);
        activate(t);
}

static void on_store(struct store_secret *s, enum store_change change, void *arg)
{
        const struct dependency *d;

        (void)arg;
        TAILQ_FOREACH (d, &store_dependents(s)->list, of_secret)
                if (d->target)
                        on_secret(d->target, change);
}

void batch_on_progress(const struct target *t)
{
        activate(t);
        for (const struct dependency *d = t->dependencies; d; d = d->next)
                if (d->secret)
                        activate(dependency_hooks(d->secret));
}

/* The run may be that of another kind of secret, which reloads the same server. */
void batch_on_run(const struct targets *all, const struct action *a)
{
        struct batch *b = name_map_get(all->batches, a->id);

        if (b)
                reload_on_run(&b->reload, clock_boottime_usec());
}

static void on_issuing(struct store_secret *s)
{
        const struct dependency *d;

        TAILQ_FOREACH (d, &store_dependents(s)->list, of_secret) {
                if (!d->target || !d->target->membership)
                        continue;
                activate(d->target);
                if (!store_is_issuing(s))
                        loop_timer_in(d->target->group->all->timer, 0);
        }
}

static uint64_t reload_end_usec(struct store_secret *s)
{
        const struct dependency *d;
        uint64_t end_usec = 0;

        TAILQ_FOREACH (d, &store_dependents(s)->list, of_secret) {
                const struct membership *own = d->target ? d->target->membership : NULL;

                for (unsigned i = 0; own && i < own->len; i++)
                        if (is_shared(own->members[i].batch))
                                end_usec = usec_max(end_usec, own->members[i].batch->reload.end_usec);
        }
        return end_usec;
}

void batches_init(struct targets *all)
{
        static const struct store_reloads reloads = {.on_issuing = on_issuing, .end_usec = reload_end_usec};

        all->batches = name_map_new(0);
        store_set_reloads(all->ctx.store, &reloads);
        store_subscribe(all->ctx.store, on_store, all);
}

void batches_done(struct targets *all)
{
        store_set_reloads(all->ctx.store, NULL);
        store_unsubscribe(all->ctx.store, on_store, all);
        name_map_free(all->batches);
}
