/*
 * agent/output/batch.c: certificates that share an action take turns with it. Apache exits if a certificate is replaced while it
 * reloads, and HAProxy discards a signal then. So the action waits while one of them is being issued, and issuing waits while
 * the server reloads. Other secrets never wait.
 */
#include "agent/output/target.h"

#include "agent/config/config.h"
#include "common/clock.h"

/* A signal, and most reload commands, return before the server has read its files. Nothing tells when it has. */
#define RELOAD_USEC (2 * USEC_PER_SEC)

#define same_action_foreach(all, t, b, action_id)                                                                      \
        for (const struct target_group *g = (all)->groups; g; g = g->next)                                             \
                for (size_t i = 0; i < g->len && ((t) = g->items[i]); i++)                                             \
        delivery_foreach(b, &(t)->delivery) if (strcmp((b)->id, action_id) == 0 && certificate_of(t))

/* Return: the target's secret, if it has only one and that is a certificate; NULL. */
static struct store_secret *certificate_of(const struct target *t)
{
        struct store_secret *s = t->dependencies && !t->dependencies->next ? t->dependencies->secret : NULL;

        return s && store_kind(s) == KIND_CERTIFICATE ? s : NULL;
}

static bool is_untried(const struct action *a)
{
        return a->is_pending && a->retry_usec == 0;
}

static bool is_program(const struct action *a)
{
        const struct config_hook *hook = a->config;

        return !hook || hook->argv;
}

static bool is_shared(const struct targets *all, const char *id)
{
        const struct store_secret *seen = NULL;
        const struct target *t;

        same_action_foreach(all, t, b, id)
        {
                if (seen && seen != certificate_of(t))
                        return true;
                seen = certificate_of(t);
        }
        return false;
}

/* Is a certificate with this action being issued, written, or installed by an earlier program? */
static bool is_any_changing(const struct targets *all, const char *id)
{
        void *arg;
        const struct store_control *control = store_control(all->ctx.store, &arg);
        const struct target *t;

        same_action_foreach(all, t, b, id)
        {
                const struct target *file = dependency_unwritten(certificate_of(t));

                if ((control->is_issuing && control->is_issuing(certificate_of(t))) || (file && file->is_queued))
                        return true;
                for (const struct action *a = t->delivery.actions; !file && !is_program(b) && a < b; a++)
                        if (is_program(a) && is_untried(a))
                                return true;
        }
        return false;
}

void batch_on_version(struct target *t, uint64_t old_end_wall_usec)
{
        struct store_secret *s = certificate_of(t);
        uint64_t now = clock_boottime_usec();

        if (!s)
                return;
        t->missed_batch = store_dependents(s)->reload_end_usec > now;
        delivery_foreach(a, &t->delivery) if (is_untried(a) && !a->is_running) return; /* Its limit stays. */
        t->batch_end_usec = now + delivery_batch_limit_usec(usec_sub(old_end_wall_usec, clock_realtime_usec()));
}

bool batch_waits(const struct target *t, const struct action *a, json_t **known)
{
        struct store_secret *s = certificate_of(t);
        const struct targets *all = t->group->all;
        uint64_t now = clock_boottime_usec();

        if (!s || now >= t->batch_end_usec)
                return false;
        if (t->missed_batch && now < store_dependents(s)->reload_end_usec)
                return true;
        if (!*known)
                *known = json_object();
        for (const struct action *b = t->delivery.actions; b <= a; b++) { /* No action overtakes one that waits. */
                if (!b->is_pending)
                        continue;
                if (!json_object_get(*known, b->id))
                        json_object_set_new_nocheck(*known, b->id,
                                                    json_boolean(is_shared(all, b->id) && is_any_changing(all, b->id)));
                if (json_is_true(json_object_get(*known, b->id)))
                        return true;
        }
        return false;
}

bool batch_may_join(const struct target *t, const struct action *a)
{
        for (const struct action *b = t->delivery.actions; certificate_of(t) && b < a; b++)
                if (is_untried(b) && !b->is_running)
                        return false;
        return true;
}

void batch_on_run(const struct targets *all, const struct action *a)
{
        uint64_t end = clock_boottime_usec() + RELOAD_USEC;
        const struct target *t;

        if (is_shared(all, a->id))
                same_action_foreach(all, t, b, a->id) store_dependents(certificate_of(t))->reload_end_usec = end;
}
