/* common/loop/loop.c: the one event loop: libevent underneath, a heap of timers behind one timerfd, calls from other threads. */
#include "common/loop/loop.h"

#include <errno.h>
#include <pthread.h>
#include <signal.h>
#include <stddef.h>
#include <stdlib.h>
#include <string.h>
#include <sys/eventfd.h>
#include <sys/time.h>
#include <sys/timerfd.h>
#include <time.h>
#include <unistd.h>

#include <event2/event.h>
#include <event2/event_struct.h>

#include "common/array.h"
#include "common/clock.h"
#include "common/sys/harden.h"
#include "common/log.h"
#include "common/loop/loop_calls.h"
#include "common/mem.h"

#define NOT_IN_HEAP   SIZE_MAX
#define CALLBACKS_MAX 256 /* before descriptors and timers are looked at again */

struct loop_timer {
        struct loop *loop;
        loop_fn fn;
        void *arg;
        uint64_t due_usec;
        uint64_t seq; /* of the arming: timers of one instant fire in the order in which they were armed */
        size_t pos;   /* in the heap, or NOT_IN_HEAP */
};

struct loop_watch {
        struct loop *loop;
        struct event ev;
        int fd;
        unsigned what;
        loop_fd_fn fn;
        void *arg;
};

struct loop {
        struct event_base *base;
        bool stop, in_deferred;

        struct loop_timer **heap;
        size_t heap_len, heap_cap;
        uint64_t seq;
        int timer_fd;
        uint64_t armed_usec; /* when timer_fd fires; USEC_NEVER: it does not */
        struct event timer_ev;
        bool has_due; /* a timer is due already: due_ev is on its way, and the kernel need not be asked */
        struct event due_ev;

        struct calls deferred;
        struct event deferred_ev; /* active while calls are deferred */

        int post_fd;
        struct event post_ev;
        pthread_mutex_t post_lock;
        struct calls posted; /* under post_lock */

        void (*on_turn)(uint64_t usec, void *arg); /* may be NULL */
        void *on_turn_arg;
        struct timeval turn; /* libevent's time of this turn: the same for all its callbacks */
        uint64_t turn_begin_usec, turn_end_usec;
};

/* --- how long a turn takes: from its first callback to the end of its last --- */

static void enter(struct loop *l)
{
        struct timeval turn;

        if (!l->on_turn || event_base_gettimeofday_cached(l->base, &turn) < 0 || !timercmp(&turn, &l->turn, !=))
                return;
        if (l->turn_end_usec > 0)
                l->on_turn(l->turn_end_usec - l->turn_begin_usec, l->on_turn_arg);
        l->turn = turn;
        l->turn_begin_usec = clock_monotonic_usec();
}

static void leave(struct loop *l)
{
        if (l->on_turn)
                l->turn_end_usec = clock_monotonic_usec();
}

/* --- the heap of timers --- */

static bool earlier(const struct loop_timer *a, const struct loop_timer *b)
{
        return a->due_usec != b->due_usec ? a->due_usec < b->due_usec : a->seq < b->seq;
}

static void heap_put(struct loop *l, size_t pos, struct loop_timer *t)
{
        l->heap[pos] = t;
        t->pos = pos;
}

static void heap_up(struct loop *l, size_t pos)
{
        struct loop_timer *t = l->heap[pos];

        while (pos > 0 && earlier(t, l->heap[(pos - 1) / 2])) {
                heap_put(l, pos, l->heap[(pos - 1) / 2]);
                pos = (pos - 1) / 2;
        }
        heap_put(l, pos, t);
}

static void heap_down(struct loop *l, size_t pos)
{
        struct loop_timer *t = l->heap[pos];

        for (size_t child = 2 * pos + 1; child < l->heap_len; child = 2 * pos + 1) {
                if (child + 1 < l->heap_len && earlier(l->heap[child + 1], l->heap[child]))
                        child++;
                if (!earlier(l->heap[child], t))
                        break;
                heap_put(l, pos, l->heap[child]);
                pos = child;
        }
        heap_put(l, pos, t);
}

static void heap_remove(struct loop *l, struct loop_timer *t)
{
        size_t pos = t->pos;
        struct loop_timer *last = l->heap[--l->heap_len];

        t->pos = NOT_IN_HEAP;
        if (last == t)
                return;
        heap_put(l, pos, last);
        heap_up(l, pos);
        heap_down(l, last->pos);
}

static void heap_insert(struct loop *l, struct loop_timer *t)
{
        l->heap = array_grow(l->heap, l->heap_len, &l->heap_cap, sizeof(struct loop_timer *));
        heap_put(l, l->heap_len++, t);
        heap_up(l, t->pos);
}

/* Seen in the next turn, after descriptors were looked at. */
static void arm_now(struct loop *l)
{
        const struct timeval now = {0, 0};

        if (!l->has_due)
                event_add(&l->due_ev, &now);
        l->has_due = true;
}

/*
 * Asks the kernel for the head's time, but only where that comes before what was asked for already: a head that moved later
 * costs one early wake-up at most, instead of a system call at each move.
 */
static void arm(struct loop *l)
{
        uint64_t due = l->heap_len ? l->heap[0]->due_usec : USEC_NEVER;
        struct itimerspec when = {0};

        if (due >= l->armed_usec)
                return;
        if (due <= clock_boottime_usec()) {
                arm_now(l);
                return;
        }
        when.it_value.tv_sec = (time_t)(due / USEC_PER_SEC);
        when.it_value.tv_nsec = (long)(due % USEC_PER_SEC) * 1000;
        if (timerfd_settime(l->timer_fd, TFD_TIMER_ABSTIME, &when, NULL) < 0) {
                log_error("the loop's timer cannot be set: %s", strerror(errno));
                return;
        }
        l->armed_usec = due;
}

static void run_due(struct loop *l)
{
        uint64_t now = clock_boottime_usec();
        size_t most = l->heap_len;

        enter(l);
        /* At most as many as there were: a timer that arms itself for "now" must not keep descriptors waiting. */
        while (most-- > 0 && !l->stop && l->heap_len && l->heap[0]->due_usec <= now) {
                struct loop_timer *t = l->heap[0];

                heap_remove(l, t);
                t->fn(t->arg);
                if (clock_boottime_usec() >= now + LOOP_SLICE_USEC)
                        break;
        }
        arm(l);
        leave(l);
}

static void on_timer_fd(evutil_socket_t fd, short what, void *arg)
{
        struct loop *l = arg;
        uint64_t expirations;

        (void)what;
        if (read(fd, &expirations, sizeof(expirations)) < 0 && errno == EAGAIN)
                return;
        l->armed_usec = USEC_NEVER;
        run_due(l);
}

static void on_due(evutil_socket_t fd, short what, void *arg)
{
        struct loop *l = arg;

        (void)fd;
        (void)what;
        l->has_due = false;
        run_due(l);
}

struct loop_timer *loop_timer_new(struct loop *loop, loop_fn fn, void *arg)
{
        struct loop_timer *t = mem_new(sizeof(*t));

        *t = (struct loop_timer){.loop = loop, .fn = fn, .arg = arg, .pos = NOT_IN_HEAP};
        return t;
}

void loop_timer_at(struct loop_timer *t, uint64_t boottime_usec)
{
        struct loop *l = t->loop;

        if (boottime_usec == USEC_NEVER) {
                if (t->pos != NOT_IN_HEAP)
                        heap_remove(l, t);
                return;
        }
        t->due_usec = boottime_usec;
        t->seq = l->seq++;
        if (t->pos == NOT_IN_HEAP) {
                heap_insert(l, t);
        } else { /* Most timers are set to the time that they already have, and so stay in place. */
                heap_up(l, t->pos);
                heap_down(l, t->pos);
        }
        if (t->pos == 0)
                arm(l);
}

void loop_timer_in(struct loop_timer *t, uint64_t usec)
{
        uint64_t now = clock_boottime_usec();

        loop_timer_at(t, usec < USEC_NEVER - now ? now + usec : USEC_NEVER);
}

void loop_timer_cancel(struct loop_timer *t)
{
        loop_timer_at(t, USEC_NEVER);
}

uint64_t loop_timer_due(const struct loop_timer *t)
{
        return t->pos == NOT_IN_HEAP ? USEC_NEVER : t->due_usec;
}

struct loop_timer *loop_timer_free(struct loop_timer *t)
{
        if (!t)
                return NULL;
        loop_timer_cancel(t);
        return mem_free(t);
}

/* --- descriptors --- */

static void on_watch(evutil_socket_t fd, short what, void *arg)
{
        struct loop_watch *w = arg;
        struct loop *l = w->loop;

        enter(l);
        w->fn(fd, (what & EV_READ ? LOOP_READ : 0U) | (what & EV_WRITE ? LOOP_WRITE : 0U), w->arg); /* may free w */
        leave(l);
}

struct loop_watch *loop_watch_new(struct loop *loop, int fd, unsigned what, loop_fd_fn fn, void *arg)
{
        struct loop_watch *w = mem_new(sizeof(*w));

        w->loop = loop;
        w->fd = fd;
        w->fn = fn;
        w->arg = arg;
        loop_watch_set(w, what);
        return w;
}

void loop_watch_set(struct loop_watch *w, unsigned what)
{
        short events = (short)((what & LOOP_READ ? EV_READ : 0) | (what & LOOP_WRITE ? EV_WRITE : 0));

        if (what == w->what)
                return;
        if (w->what)
                event_del(&w->ev);
        w->what = what;
        if (!what)
                return;
        event_assign(&w->ev, w->loop->base, w->fd, (short)(events | EV_PERSIST), on_watch, w);
        if (event_add(&w->ev, NULL) < 0) {
                log_error("descriptor %d cannot be watched: %s", w->fd, strerror(errno));
                w->what = 0;
        }
}

struct loop_watch *loop_watch_free(struct loop_watch *w)
{
        if (!w)
                return NULL;
        loop_watch_set(w, 0);
        return mem_free(w);
}

/* --- calls --- */

void loop_defer(struct loop *loop, loop_fn fn, void *arg)
{
        bool first = calls_count(&loop->deferred) == 0 && !loop->in_deferred;

        calls_push(&loop->deferred, fn, arg);
        if (first)
                event_active(&loop->deferred_ev, EV_TIMEOUT, 1);
}

void loop_defer_cancel(struct loop *loop, loop_fn fn, void *arg)
{
        calls_cancel(&loop->deferred, fn, arg);
        pthread_mutex_lock(&loop->post_lock);
        calls_cancel(&loop->posted, fn, arg);
        pthread_mutex_unlock(&loop->post_lock);
}

void loop_post(struct loop *loop, loop_fn fn, void *arg)
{
        bool first;

        pthread_mutex_lock(&loop->post_lock);
        first = calls_count(&loop->posted) == 0;
        calls_push(&loop->posted, fn, arg);
        pthread_mutex_unlock(&loop->post_lock);
        if (first)
                while (eventfd_write(loop->post_fd, 1) < 0 && errno == EINTR)
                        ;
}

/* From here on they are deferred calls like any other, so that one queue holds what loop_defer_cancel() takes back. */
static void on_post_fd(evutil_socket_t fd, short what, void *arg)
{
        struct loop *l = arg;
        struct call call;
        eventfd_t value;

        (void)what;
        (void)eventfd_read(fd, &value);
        pthread_mutex_lock(&l->post_lock);
        while (calls_pop(&l->posted, &call))
                loop_defer(l, call.fn, call.arg);
        pthread_mutex_unlock(&l->post_lock);
}

/*
 * An event of libevent's like any other: it stands in the queue of what is to be called, behind this turn's callbacks, and is
 * reached however many of those there are. What is deferred meanwhile gets the next turn, after descriptors were looked at.
 */
static void on_deferred(evutil_socket_t fd, short what, void *arg)
{
        const struct timeval now = {0, 0};
        struct loop *l = arg;
        struct call call;

        (void)fd;
        (void)what;
        enter(l);
        l->in_deferred = true;
        for (size_t n = calls_count(&l->deferred); n > 0 && !l->stop && calls_pop(&l->deferred, &call); n--)
                if (call.fn)
                        call.fn(call.arg);
        l->in_deferred = false;
        if (calls_count(&l->deferred) > 0)
                event_add(&l->deferred_ev, &now);
        leave(l);
}

/* --- the loop --- */

static struct event_base *make_base(void)
{
        static bool hooked;
        struct event_config *config;
        struct event_base *base;

        if (!hooked) {
                event_set_mem_functions(wipe_malloc, wipe_realloc,
                                        wipe_free); /* what is sent and received stands in its buffers */
                hooked = true;
        }
        config = event_config_new();
        if (!config)
                return NULL;
        event_config_set_flag(config, EVENT_BASE_FLAG_IGNORE_ENV);
        /* Callbacks that make others active at once do not keep descriptors and timers waiting for long. */
        event_config_set_max_dispatch_interval(config, NULL, CALLBACKS_MAX, 0);
        base = event_base_new_with_config(config);
        event_config_free(config);
        return base;
}

struct loop *loop_new(void)
{
        struct loop *l = mem_new(sizeof(*l));

        signal(SIGPIPE, SIG_IGN);
        l->armed_usec = USEC_NEVER;
        l->base = make_base();
        l->timer_fd = timerfd_create(CLOCK_BOOTTIME, TFD_NONBLOCK | TFD_CLOEXEC);
        l->post_fd = eventfd(0, EFD_NONBLOCK | EFD_CLOEXEC);
        if (!l->base || l->timer_fd < 0 || l->post_fd < 0) {
                log_error("the event loop cannot be created: %s", strerror(errno));
                exit(EXIT_FAILURE);
        }
        pthread_mutex_init(&l->post_lock, NULL);
        event_assign(&l->timer_ev, l->base, l->timer_fd, EV_READ | EV_PERSIST, on_timer_fd, l);
        event_assign(&l->post_ev, l->base, l->post_fd, EV_READ | EV_PERSIST, on_post_fd, l);
        evtimer_assign(&l->due_ev, l->base, on_due, l);
        evtimer_assign(&l->deferred_ev, l->base, on_deferred, l);
        if (event_add(&l->timer_ev, NULL) < 0 || event_add(&l->post_ev, NULL) < 0) {
                log_error("the event loop cannot be created: %s", strerror(errno));
                exit(EXIT_FAILURE);
        }
        return l;
}

struct loop *loop_free(struct loop *loop)
{
        if (!loop)
                return NULL;
        event_del(&loop->timer_ev);
        event_del(&loop->due_ev);
        event_del(&loop->post_ev);
        event_del(&loop->deferred_ev);
        event_base_free(loop->base);
        close(loop->timer_fd);
        close(loop->post_fd);
        pthread_mutex_destroy(&loop->post_lock);
        mem_free(loop->heap);
        mem_free(loop->deferred.items);
        mem_free(loop->posted.items);
        return mem_free(loop);
}

int loop_run(struct loop *loop)
{
        loop->stop = false;
        if (event_base_loop(loop->base, 0) < 0)
                return errno ? -errno : -EIO;
        return 0;
}

void loop_on_turn(struct loop *loop, void (*fn)(uint64_t usec, void *arg), void *arg)
{
        loop->on_turn = fn;
        loop->on_turn_arg = arg;
}

void loop_stop(struct loop *loop)
{
        loop->stop = true;
        event_base_loopbreak(loop->base);
}
