/* agent/output/target.c: what is kept up to date, and tried again after a failure. */
#include "agent/output/target.h"

#include <stddef.h>

#include "common/backoff.h"
#include "common/loop/loop.h"
#include "common/mem.h"
#include "common/parse.h"

#define RETRY_BASE_USEC (1 * USEC_PER_SEC)
#define RETRY_CAP_USEC  (60 * USEC_PER_SEC)

struct failure {
        char *trouble;
        struct loop_timer *retry;
        struct backoff backoff;
};

struct target {
        struct loop *loop;
        void (*again)(void *arg);
        void *arg;
        uint64_t version;
        struct failure *failure; /* NULL: the last try succeeded, or there was none */
};

static void forget_failure(struct target *t)
{
        if (!t->failure)
                return;
        loop_timer_free(t->failure->retry);
        mem_free(t->failure->trouble);
        t->failure = mem_free(t->failure);
}

struct target *target_new(struct loop *loop, void (*again)(void *arg), void *arg)
{
        struct target *t = mem_new(sizeof(*t));

        t->loop = loop;
        t->again = again;
        t->arg = arg;
        return t;
}

struct target *target_free(struct target *t)
{
        if (!t)
                return NULL;
        forget_failure(t);
        return mem_free(t);
}

uint64_t target_version(const struct target *t)
{
        return t->version;
}

const char *target_trouble(const struct target *t)
{
        return t->failure ? t->failure->trouble : NULL;
}

bool target_succeed(struct target *t, uint64_t version)
{
        bool had_failed = t->failure != NULL;

        forget_failure(t);
        t->version = version;
        return had_failed;
}

bool target_fail(struct target *t, char *trouble)
{
        struct failure *f = t->failure;
        bool is_first = !f;

        if (is_first) {
                t->failure = f = mem_new(sizeof(*f));
                f->retry = loop_timer_new(t->loop, t->again, t->arg);
                f->backoff = (struct backoff){.base_usec = RETRY_BASE_USEC, .cap_usec = RETRY_CAP_USEC};
        }
        loop_timer_in(f->retry, backoff_next(&f->backoff, backoff_random()));
        mem_free(f->trouble);
        f->trouble = trouble;
        return is_first;
}

void target_outdate(struct target *t)
{
        t->version = 0;
}

void target_stop(struct target *t)
{
        forget_failure(t);
        t->version = 0;
}
