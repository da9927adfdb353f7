/* common/tally.h: how much of a shared resource each user, or each named party, has. */
#ifndef COMMON_TALLY_H
#define COMMON_TALLY_H

#include <stddef.h>
#include <sys/queue.h>
#include <sys/types.h>

struct tally {
        size_t used; /* The caller counts. */
        LIST_ENTRY(tally) link;
        unsigned refs;
        uid_t uid;
        char name[];
};

LIST_HEAD(tallies, tally); /* A zeroed list is empty. */

struct tally *tally_ref(struct tallies *all, uid_t uid, const char *name); /* Finds or creates it. */
struct tally *tally_unref(struct tally *t);                                /* Takes and returns NULL. */
size_t tally_used(const struct tallies *all, uid_t uid, const char *name);

#endif
