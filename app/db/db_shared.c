/* app/db/db_shared.c: what the pool, its connector and its checkouts share, under one lock. */
#include "app/db/db_shared.h"

#include "app/db/db_login.h"
#include "app/db/db_place.h"
#include "common/loop/loop.h"
#include "common/mem.h"

struct db_shared *db_shared_new(struct loop *loop, void (*on_change)(void *arg), void *arg)
{
        struct db_shared *s = mem_new(sizeof(*s));
        pthread_condattr_t attr;

        pthread_mutex_init(&s->lock, NULL);
        pthread_condattr_init(&attr);
        pthread_condattr_setclock(&attr, CLOCK_MONOTONIC);
        pthread_cond_init(&s->cond, &attr);
        pthread_condattr_destroy(&attr);
        s->refs = 1;
        s->loop = loop;
        s->on_change = on_change;
        s->arg = arg;
        s->probe_backoff = DB_RETRY;
        return s;
}

void db_shared_ref(struct db_shared *s)
{
        pthread_mutex_lock(&s->lock);
        s->refs++;
        pthread_mutex_unlock(&s->lock);
}

void db_shared_unref(struct db_shared *s)
{
        bool is_last;

        pthread_mutex_lock(&s->lock);
        is_last = --s->refs == 0;
        pthread_mutex_unlock(&s->lock);
        if (!is_last)
                return;
        db_generation_unref(s->generation);
        db_login_unref(s->login);
        db_place_unref(s->place);
        pthread_cond_destroy(&s->cond);
        pthread_mutex_destroy(&s->lock);
        mem_free(s);
}

bool db_shared_outdated(struct db_shared *s, uint64_t offers)
{
        bool outdated;

        pthread_mutex_lock(&s->lock);
        outdated = s->stop || s->offers != offers;
        pthread_mutex_unlock(&s->lock);
        return outdated;
}

void db_shared_changed(struct db_shared *s)
{
        if (s->loop)
                loop_post(s->loop, s->on_change, s->arg);
}

bool db_shared_wants_probe(const struct db_shared *s)
{
        if (!s->login || !s->place)
                return false;
        return s->again || !s->generation || s->generation->login != s->login || s->generation->place != s->place;
}
