/* common/loop/watchdog.c: tells the service manager that the loop turns, for as long as it does. */
#include "common/loop/watchdog.h"

#include <stdint.h>

#include "common/loop/loop.h"
#include "common/mem.h"
#include "common/sys/sdnotify.h"

struct watchdog {
        struct loop *loop;
        struct loop_timer *timer;
};

static void feed(void *arg)
{
        struct watchdog *w = arg;

        sdnotify_watchdog();
        loop_timer_in(w->timer, sdnotify_watchdog_usec() / 2);
}

static void on_due(void *arg)
{
        struct watchdog *w = arg;

        loop_defer(w->loop, feed, w);
}

struct watchdog *watchdog_new(struct loop *loop)
{
        struct watchdog *w = mem_new(sizeof(*w));

        w->loop = loop;
        w->timer = loop_timer_new(loop, on_due, w);
        if (sdnotify_watchdog_usec() > 0)
                feed(w);
        return w;
}

struct watchdog *watchdog_free(struct watchdog *w)
{
        if (!w)
                return NULL;
        loop_defer_cancel(w->loop, feed, w);
        loop_timer_free(w->timer);
        return mem_free(w);
}
