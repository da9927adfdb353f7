/*
 * agent/output/restore.c: notices that a target's file was deleted or overwritten, and decides whether to write it again.
 * Restoring runs the target's actions, so it must not fight a program that edits or consumes its own file.
 */
#include "agent/output/target.h"

#include "agent/output/place.h"
#include "common/log.h"
#include "common/loop/loop.h"

#define FIGHT_USEC (30 * USEC_PER_SEC) /* how long a restarted program may take to change its file */

/* Only the periodic check and the retry of an action look at the file. */
static bool is_watched(const struct target *t)
{
        return t->has_file && (t->check_usec > 0 || t->delivery.actions_len > 0);
}

static uint64_t stamp_of(const struct target *t, struct fs_owner *ret_owner)
{
        uint64_t others = t->group->kind->stamp ? t->group->kind->stamp(t) : 0;

        return place_stamp(target_name(t), ret_owner) + others;
}

static void remember_owner(struct target *t, const struct fs_owner *owner)
{
        if (owner->mode == FS_MODE_LEAVE)
                return;
        t->owner = *owner;
        t->has_owner = true;
}

static void accept_file(struct target *t)
{
        struct fs_owner owner;

        if (!is_watched(t))
                return;
        t->stamp = stamp_of(t, &owner);
        remember_owner(t, &owner);
}

bool restore_is_intact(const struct target *t)
{
        struct fs_owner unused;

        return is_watched(t) && stamp_of(t, &unused) == t->stamp;
}

/* New content gives a file that was left alone another chance, which it loses at the first damage without being restored. */
void restore_on_written(struct target *t, bool is_changed)
{
        bool runs_actions = is_changed && t->delivery.actions_len > 0;

        accept_file(t);
        if (t->restore == RESTORE_DUE)
                t->restore = runs_actions ? RESTORE_DONE : RESTORE_NONE;
        else if (t->restore == RESTORE_GIVEN_UP && is_changed)
                t->restore = RESTORE_DONE;
}

void restore_check(struct target *t)
{
        struct fs_owner owner;

        if (t->check_usec == 0 || t->restore == RESTORE_GIVEN_UP)
                return;
        delivery_foreach(a, &t->delivery) if (a->is_running) return;
        if (stamp_of(t, &owner) == t->stamp) {
                remember_owner(t, &owner);
                t->restore = RESTORE_NONE;
        } else if (t->restore == RESTORE_DONE && delivery_status(&t->delivery) == ACTIONS_DONE) {
                log_warn("%s was changed or removed again right after its command or hooks ran, so it is left alone "
                         "until its content changes; set restore = false if a program edits or consumes it",
                         target_name(t));
                t->restore = RESTORE_GIVEN_UP;
        } else {
                t->restore = RESTORE_DUE;
                delivery_on_change(&t->delivery, clock_boottime_usec(), 0, 0);
        }
}

bool restore_before_retry(struct target *t)
{
        if (!is_watched(t) || t->delivery.state != DELIVERY_WRITTEN || restore_is_intact(t))
                return false;
        t->restore = RESTORE_DUE;
        delivery_on_change(&t->delivery, clock_boottime_usec(), 0, 0);
        loop_timer_in(t->timer, 0);
        return true;
}

/* The next check is a whole interval after the action, so that it sees what the program then did to the file. */
void restore_after_action(struct target *t, bool is_its_edit)
{
        if (is_its_edit)
                accept_file(t);
        if (t->check_usec > 0 && t->delivery.state == DELIVERY_WRITTEN && t->delivery.due_usec == USEC_NEVER)
                loop_timer_in(t->timer, usec_max(t->check_usec, t->restore == RESTORE_DONE ? FIGHT_USEC : 0));
}
