/* agent/login/auth_watch.c: the kernel tells of most changes; a period is for file systems, and links to folders, where it does not. */
#include "agent/login/auth_watch.h"

#include "agent/config/config.h"
#include "agent/rules/instant.h"
#include "common/clock.h"
#include "common/fs/file_watch.h"
#include "common/mem.h"

#define PERIOD_LEAST (100 * USEC_PER_MSEC)

struct auth_watch {
        struct file_watch *files;
        struct loop_timer *timer;
        uint64_t period_usec;
        loop_fn fn;
        void *arg;
};

static void on_period(void *arg)
{
        struct auth_watch *w = arg;

        loop_timer_in(w->timer, w->period_usec);
        w->fn(w->arg);
}

struct auth_watch *auth_watch_new(struct loop *loop, const struct config_auth *config, loop_fn fn, void *arg)
{
        struct auth_watch *w = mem_new(sizeof(*w));
        size_t most = config_auth_settings(config), len = 0;
        cleanup_free const char **paths = mem_array(most + 1, sizeof(*paths));

        for (size_t i = 0; i < most; i++)
                if (config_auth_file(config, i))
                        paths[len++] = config_auth_file(config, i);
        w->fn = fn;
        w->arg = arg;
        w->files = file_watch_new(loop, paths, fn, arg);
        w->timer = loop_timer_new(loop, on_period, w);
        w->period_usec = config_auth_period_usec(config);
        if (w->period_usec > 0) {
                w->period_usec = usec_max(w->period_usec, PERIOD_LEAST);
                loop_timer_in(w->timer, w->period_usec);
        }
        return w;
}

struct auth_watch *auth_watch_free(struct auth_watch *w)
{
        if (!w)
                return NULL;
        file_watch_free(w->files);
        loop_timer_free(w->timer);
        return mem_free(w);
}
