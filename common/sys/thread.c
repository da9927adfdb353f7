/* common/sys/thread.c: threads beside the loop, started without signals, and waited for with an end. */
#include "common/sys/thread.h"

#include <pthread.h>
#include <signal.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "common/clock.h"
#include "common/log.h"
#include "common/mem.h"

struct thread {
        pthread_t id;
};

static bool is_any_left; /* the loop's thread alone uses it */

void thread_block_signals(sigset_t *ret_before)
{
        sigset_t all;

        sigfillset(&all);
        pthread_sigmask(SIG_SETMASK, &all, ret_before);
}

void thread_unblock_signals(const sigset_t *before)
{
        pthread_sigmask(SIG_SETMASK, before, NULL);
}

/* All signals are blocked in it: a handler that ran there would run beside the loop, and an ended system call would be its fault. */
int thread_start(const char *name, void *(*fn)(void *arg), void *arg, struct thread **ret_thread)
{
        struct thread *t = mem_new(sizeof(*t));
        sigset_t before;
        int r;

        thread_block_signals(&before);
        r = pthread_create(&t->id, NULL, fn, arg);
        thread_unblock_signals(&before);
        if (r) {
                mem_free(t);
                return -r;
        }
        pthread_setname_np(t->id, name);
        *ret_thread = t;
        return 0;
}

struct thread *thread_new(const char *name, void *(*fn)(void *arg), void *arg)
{
        struct thread *t = NULL;
        int r = thread_start(name, fn, arg, &t);

        if (r < 0) {
                log_error("thread %s cannot be started: %s", name, strerror(-r));
                exit(1);
        }
        return t;
}

bool thread_join(struct thread *t, uint64_t usec)
{
        uint64_t end_usec = usec == USEC_NEVER ? USEC_NEVER : clock_monotonic_usec() + usec;
        struct timespec end = {.tv_sec = (time_t)(end_usec / USEC_PER_SEC),
                               .tv_nsec = (long)(end_usec % USEC_PER_SEC) * 1000};
        bool has_ended;

        if (!t)
                return true;
        if (usec == USEC_NEVER)
                has_ended = pthread_join(t->id, NULL) == 0;
        else
                has_ended = pthread_clockjoin_np(t->id, NULL, CLOCK_MONOTONIC, &end) == 0;
        if (!has_ended) {
                pthread_detach(t->id);
                is_any_left = true;
        }
        mem_free(t);
        return has_ended;
}

bool thread_is_any_left(void)
{
        return is_any_left;
}
