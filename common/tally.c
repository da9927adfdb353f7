/* common/tally.c: counters that exist only while they are referenced, so that their list stays short. */
#include "common/tally.h"

#include <string.h>

#include "common/mem.h"

static struct tally *find(const struct tallies *all, uid_t uid, const char *name)
{
        struct tally *t = LIST_FIRST(all);

        while (t && (t->uid != uid || strcmp(t->name, name) != 0))
                t = LIST_NEXT(t, link);
        return t;
}

struct tally *tally_ref(struct tallies *all, uid_t uid, const char *name)
{
        struct tally *t = find(all, uid, name);

        if (!t) {
                t = mem_new(sizeof(*t) + strlen(name) + 1);
                t->uid = uid;
                memcpy(t->name, name, strlen(name) + 1);
                LIST_INSERT_HEAD(all, t, link);
        }
        t->refs++;
        return t;
}

struct tally *tally_unref(struct tally *t)
{
        if (!t || --t->refs > 0)
                return NULL;
        LIST_REMOVE(t, link);
        return mem_free(t);
}

size_t tally_used(const struct tallies *all, uid_t uid, const char *name)
{
        const struct tally *t = find(all, uid, name);

        return t ? t->used : 0;
}
