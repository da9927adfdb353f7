/* agent/store/consumers.c: the named readers of all secrets, by user: who is known, who is there, who was silent for longest. */
#include "agent/store/consumers.h"

#include <errno.h>
#include <stdint.h>
#include <stdio.h>
#include <string.h>

#include "common/clock.h"
#include "common/mem.h"

#define RECONNECT_USEC (15 * USEC_PER_SEC)  /* The libraries reconnect within 5 s. */
#define SILENCE_USEC   (600 * USEC_PER_SEC) /* A consumer without a connection may be polling. */

struct consumer {
        uid_t uid;
        unsigned holds; /* one for each secret that has it as a reader, one for each open stream */
        unsigned open;  /* streams */
        uint64_t heard; /* in which turn of the registry it was last there */
        /* Without an open stream, the consumer counts as running until this time. */
        uint64_t present_usec;
        const char *id; /* the end of name */
        char name[];    /* "UID/ID" */
};

struct consumers_of_uid {
        uid_t uid;
        unsigned len;
        struct consumer **items; /* Sorted by ID. */
};

struct consumers {
        struct consumers_of_uid **uids;
        size_t uids_len, len;
        unsigned per_user; /* 0: no limit */
        uint64_t turn;     /* counts who came: an order, not a time */
};

struct consumers *consumers_new(void)
{
        return mem_new(sizeof(struct consumers));
}

struct consumers *consumers_free(struct consumers *c)
{
        if (!c)
                return NULL;
        for (size_t i = 0; i < c->uids_len; i++) {
                for (unsigned k = 0; k < c->uids[i]->len; k++)
                        mem_free(c->uids[i]->items[k]);
                mem_free(c->uids[i]->items);
                mem_free(c->uids[i]);
        }
        mem_free(c->uids);
        return mem_free(c);
}

void consumers_limit(struct consumers *c, unsigned per_user)
{
        c->per_user = per_user;
}

size_t consumers_len(const struct consumers *c)
{
        return c->len;
}

static struct consumers_of_uid *find_uid(const struct consumers *c, uid_t uid)
{
        for (size_t i = 0; i < c->uids_len; i++) {
                if (c->uids[i]->uid == uid)
                        return c->uids[i];
        }
        return NULL;
}

/* Return: the index that the ID has, or would have if it were added. */
static unsigned index_of(const struct consumers_of_uid *u, const char *id)
{
        unsigned low = 0, high = u->len;

        while (low < high) {
                unsigned middle = low + (high - low) / 2;

                if (strcmp(u->items[middle]->id, id) < 0)
                        low = middle + 1;
                else
                        high = middle;
        }
        return low;
}

struct consumer *consumers_find(const struct consumers *c, uid_t uid, const char *id)
{
        const struct consumers_of_uid *u = find_uid(c, uid);
        unsigned at = u ? index_of(u, id) : 0;

        return u && at < u->len && strcmp(u->items[at]->id, id) == 0 ? u->items[at] : NULL;
}

void consumers_hear(struct consumers *c, struct consumer *who)
{
        who->heard = ++c->turn;
        who->present_usec = clock_boottime_usec() + SILENCE_USEC;
}

int consumers_hold(struct consumers *c, uid_t uid, const char *id, struct consumer **ret_consumer)
{
        struct consumer *who = consumers_find(c, uid, id);
        size_t name_size = sizeof("4294967295/") + strlen(id);
        struct consumers_of_uid *u;
        unsigned at;

        if (who) {
                who->holds++;
                consumers_hear(c, who);
                *ret_consumer = who;
                return 0;
        }
        u = find_uid(c, uid);
        if (!u) {
                u = mem_new(sizeof(*u));
                u->uid = uid;
                c->uids = mem_resize(c->uids, c->uids_len + 1, sizeof(*c->uids));
                c->uids[c->uids_len++] = u;
        }
        if (c->per_user > 0 && u->len >= c->per_user)
                return -ENOSPC;
        who = mem_new(sizeof(*who) + name_size);
        who->uid = uid;
        who->holds = 1;
        consumers_hear(c, who);
        snprintf(who->name, name_size, "%u/%s", (unsigned)uid, id);
        who->id = strchr(who->name, '/') + 1;
        u->items = mem_resize(u->items, u->len + 1, sizeof(struct consumer *));
        at = index_of(u, id);
        memmove(&u->items[at + 1], &u->items[at], (u->len - at) * sizeof(struct consumer *));
        u->items[at] = who;
        u->len++;
        c->len++;
        *ret_consumer = who;
        return 0;
}

static void drop_uid(struct consumers *c, const struct consumers_of_uid *u)
{
        for (size_t i = 0; i < c->uids_len; i++) {
                if (c->uids[i] != u)
                        continue;
                mem_free(u->items);
                mem_free(c->uids[i]);
                c->uids[i] = c->uids[--c->uids_len];
                return;
        }
}

void consumers_release(struct consumers *c, struct consumer *who)
{
        struct consumers_of_uid *u;
        unsigned at;

        if (!who || --who->holds > 0)
                return;
        u = find_uid(c, who->uid);
        at = index_of(u, who->id);
        u->len--;
        memmove(&u->items[at], &u->items[at + 1], (u->len - at) * sizeof(struct consumer *));
        c->len--;
        if (u->len == 0)
                drop_uid(c, u);
        mem_free(who);
}

int consumers_open(struct consumers *c, uid_t uid, const char *id, struct consumer **ret_consumer)
{
        int err = consumers_hold(c, uid, id, ret_consumer);

        if (err == 0)
                (*ret_consumer)->open++;
        return err;
}

void consumers_close(struct consumers *c, struct consumer *who)
{
        if (!who)
                return;
        who->open--;
        who->present_usec = clock_boottime_usec() + RECONNECT_USEC;
        consumers_release(c, who);
}

struct consumer *consumers_silent(const struct consumers *c, uid_t uid)
{
        const struct consumers_of_uid *u = find_uid(c, uid);
        struct consumer *silent = NULL;

        for (unsigned i = 0; u && i < u->len; i++) {
                if (u->items[i]->open == 0 && (!silent || u->items[i]->heard < silent->heard))
                        silent = u->items[i];
        }
        return silent;
}

bool consumer_is_connected(const struct consumer *who)
{
        return who->open > 0;
}

bool consumer_is_present(const struct consumer *who)
{
        return who->open > 0 || clock_boottime_usec() < who->present_usec;
}

uid_t consumer_uid(const struct consumer *who)
{
        return who->uid;
}

const char *consumer_id(const struct consumer *who)
{
        return who->id;
}

const char *consumer_name(const struct consumer *who)
{
        return who->name;
}
