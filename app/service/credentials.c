/* app/service/credentials.c: libleasekeeper on our loop: what the agent's socket tells, as callbacks. */
#include "app/service/credentials.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "common/client/leasekeeper.h"
#include "common/clock.h"
#include "common/json/json_text.h"
#include "common/log.h"
#include "common/loop/loop.h"
#include "common/mem.h"

#define AGAIN_USEC    USEC_PER_SEC
#define EVENTS_A_TURN 64 /* the descriptor stays readable while there are more */

struct credentials {
        struct lk *lk;
        struct loop_watch *watch;
        struct loop_timer *again; /* after a lack of memory */
        const struct credentials_handler *handler;
        void *arg;
};

static void deliver(struct credentials *c, const struct lk_event *e)
{
        char error[160];
        cleanup_json json_t *data = e->data ? json_text_read_tree(e->data, e->data_len, error, sizeof(error)) : NULL;
        const struct credentials_version v = {
                .name = e->name,
                .version = e->version,
                .expires_usec = e->expires_at == LK_NEVER ? USEC_NEVER : (uint64_t)e->expires_at * USEC_PER_SEC,
                .stale = e->stale,
                .data = data,
                .again = e->again,
                .is_static = strcmp(e->kind, "static") == 0,
        };

        if (e->data && !data)
                log_warn("%s: version %llu cannot be read: %s; skipped", e->name, (unsigned long long)e->version,
                         error);
        else
                c->handler->on_version(&v, c->arg);
}

static void dispatch(struct credentials *c, const struct lk_event *e)
{
        switch (e->type) {
        case LK_SECRET:
        case LK_LEASE: deliver(c, e); break;
        case LK_LOST: c->handler->on_lost(e->name, e->reason, c->arg); break;
        case LK_UP:
        case LK_DOWN: c->handler->on_connection(e->type == LK_UP, e->reason, c->arg); break;
        case LK_SKIPPED: log_warn("agent: %s%s", e->reason, e->version ? "" : "; skipped"); break;
        }
}

static void take_events(struct credentials *c)
{
        struct lk_event event;
        int r = 1;

        for (int i = 0; i < EVENTS_A_TURN && r == 1; i++)
                if ((r = lk_next(c->lk, &event)) == 1)
                        dispatch(c, &event);
        if (r < 0) {
                log_warn("agent: %s; trying again in a second", strerror(-r));
                loop_timer_in(c->again, AGAIN_USEC);
        }
}

static void on_ready(int fd, unsigned what, void *arg)
{
        (void)fd;
        (void)what;
        take_events(arg);
}

static void on_again(void *arg)
{
        take_events(arg);
}

struct credentials *credentials_new(struct loop *loop, const char *socket_path, const char *consumer,
                                    const char *const *names, const struct credentials_handler *handler, void *arg)
{
        struct lk *lk = lk_open(socket_path, consumer, names);
        struct credentials *c;

        if (!lk) { /* the configuration was checked: no descriptors, or no memory */
                log_error("agent: watching %s: %s", socket_path, strerror(errno));
                exit(1);
        }
        c = mem_new(sizeof(*c));
        c->lk = lk;
        c->handler = handler;
        c->arg = arg;
        c->watch = loop_watch_new(loop, lk_fd(lk), LOOP_READ, on_ready, c);
        c->again = loop_timer_new(loop, on_again, c);
        return c;
}

struct credentials *credentials_free(struct credentials *c)
{
        if (!c)
                return NULL;
        loop_watch_free(c->watch);
        loop_timer_free(c->again);
        lk_close(c->lk);
        return mem_free(c);
}

void credentials_reread(struct credentials *c)
{
        lk_reread(c->lk);
}

void credentials_ack(struct credentials *c, const char *name, uint64_t version)
{
        (void)lk_ack(c->lk, name, version); /* it fails for a name that is not watched alone */
}

void credentials_keep(struct credentials *c, const char *name, uint64_t version)
{
        int r = lk_keep(c->lk, name, version);

        if (r < 0)
                log_warn("%s: cannot ask the agent to keep version %llu: %s", name, (unsigned long long)version,
                         strerror(-r));
}

void credentials_reject(struct credentials *c, const char *name, uint64_t version, const char *reason)
{
        (void)lk_reject(c->lk, name, version, reason); /* without memory: the caller repeats it anyway */
}
