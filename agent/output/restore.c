/*
 * agent/output/restore.c: notices that a target's file was deleted or overwritten, and decides whether to write it again.
 * Restoring runs the target's actions, so it backs off if a program keeps editing or consuming the file.
 */
#include "agent/output/target.h"

#include "agent/output/place.h"
#include "common/log.h"
#include "common/loop/loop.h"

#define FIGHT_USEC    (30 * USEC_PER_SEC) /* how long a restarted program may take to change its file */
#define WAIT_MAX_USEC (3600 * USEC_PER_SEC)

/* Only the periodic check and the retry of an action look at the file. */
static bool is_watched(const struct target *t)
{
        return t->has_file && (t->check_usec > 0 || t->delivery.actions_len > 0);
}

static uint64_t stamp_of(const struct target *t, struct fs_owner *ret_owner)
{
        uint64_t others = t->group->kind->stamp ? t->group->kind->stamp(t) : 0;

        return place_stamp(target_name(t), t->attributes, ret_owner) + others;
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

/* New content does not reset the back-off. Only a file that stays intact does. */
void restore_on_written(struct target *t, bool is_changed, const struct place_receipt *receipt)
{
        bool runs_actions = is_changed && t->delivery.actions_len > 0;

        if (receipt && receipt->stamp != 0) {
                t->stamp = receipt->stamp;
                remember_owner(t, &receipt->owner);
        } else {
                accept_file(t);
        }
        if (t->restore == RESTORE_DUE || t->restore == RESTORE_WAITING)
                t->restore = runs_actions ? RESTORE_DONE : RESTORE_NONE;
}

static void back_off(struct target *t)
{
        uint64_t first_usec = usec_min(usec_max(t->check_usec, FIGHT_USEC), WAIT_MAX_USEC);
        uint64_t wait_usec = usec_min(first_usec << t->restore_waits, WAIT_MAX_USEC);

        log_warn("%s was changed or removed again right after its command or hooks ran, so it is not restored for %us; "
                 "set restore = false if a program edits or consumes it",
                 target_name(t), (unsigned)(wait_usec / USEC_PER_SEC));
        t->restore = RESTORE_WAITING;
        t->restore_usec = clock_boottime_usec() + wait_usec;
        if (wait_usec < WAIT_MAX_USEC)
                t->restore_waits++;
}

void restore_check(struct target *t)
{
        struct fs_owner owner;

        if (t->check_usec == 0)
                return;
        delivery_foreach(a, &t->delivery) if (a->is_running) return;
        if (stamp_of(t, &owner) == t->stamp) {
                remember_owner(t, &owner);
                t->restore = RESTORE_NONE;
                t->restore_waits = 0;
        } else if (t->restore == RESTORE_DONE && delivery_status(&t->delivery) == ACTIONS_DONE) {
                back_off(t);
        } else if (t->restore != RESTORE_WAITING || clock_boottime_usec() >= t->restore_usec) {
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
