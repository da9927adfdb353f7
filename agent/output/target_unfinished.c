/* agent/output/target_unfinished.c: reports the targets whose file is not written, or whose actions have not succeeded. */
#include "agent/output/target.h"

#include "agent/store/unfinished.h"

/* An optional template that lacks a secret counts only while its file has an older version of another. */
static bool is_blocked(const struct target *t)
{
        bool lacks_secret = false, is_stale = false;

        for (const struct dependency *d = t->dependencies; d; d = d->next) {
                lacks_secret = lacks_secret || d->is_missing;
                is_stale = is_stale || (d->is_stale && d->is_in_file);
        }
        return t->delivery.state == DELIVERY_WAITING && lacks_secret && (t->is_required || is_stale);
}

/* Return: borrowed; NULL if the target has nothing left to do. */
static const char *work_of(const struct target *t)
{
        const struct target_kind *kind = t->group->kind;

        if (t->error)
                return t->error;
        if (t->is_queued || t->delivery.due_usec != USEC_NEVER)
                return "not updated yet";
        if (is_blocked(t))
                return "not written, because one of its secrets is missing";
        for (unsigned i = 0; i < t->delivery.actions_len; i++)
                if (t->delivery.actions[i].error)
                        return t->delivery.actions[i].error;
        if (delivery_status(&t->delivery) == ACTIONS_DONE)
                return NULL;
        return kind->why_pending ? kind->why_pending(t) : "its command or hook has not finished";
}

/* The file dates from an earlier run, and this run's attempts may have failed before they asked for some of its secrets. */
static bool has_unknown_secrets(const struct target *t)
{
        struct stat st;

        if (!t->group->kind->discovers_secrets || !t->is_delayed || t->has_succeeded)
                return false;
        return t->has_file && fs_stat(target_name(t), FS_FOLLOW, &st) == 0;
}

/* The work is listed under each of the target's secrets, so that a caller who waits for any of them sees it. */
static void add_target(const struct target *t, json_t *list)
{
        const char *work = work_of(t);

        if (!work)
                return;
        if (!t->dependencies || has_unknown_secrets(t)) {
                unfinished_add(list, UNFINISHED_CHANGE, NULL, "%s: %s", t->key, work);
                return;
        }
        for (const struct dependency *d = t->dependencies; d; d = d->next)
                unfinished_add(list, UNFINISHED_CHANGE, d->secret ? store_name(d->secret) : NULL, "%s: %s", t->key,
                               work);
}

void targets_unfinished(const struct targets *all, json_t *list)
{
        for (const struct target_group *g = all->groups; g; g = g->next)
                for (size_t i = 0; i < g->len; i++)
                        add_target(g->items[i], list);
}
