/* agent/api/output_socket.c: all that is asked through a listener: opened at the start, and closed at the end. */
#include <errno.h>
#include <unistd.h>

#include "agent/api/listener.h"
#include "agent/api/operator_socket.h"
#include "agent/api/socket.h"
#include "agent/api/socket_absent.h"
#include "agent/api/socket_audit.h"
#include "agent/api/socket_cut_off.h"
#include "agent/output/target.h"
#include "agent/store/health.h"
#include "common/http/server/http_server.h"
#include "common/loop/loop.h"
#include "common/mem.h"
#include "common/sys/sdnotify.h"

#define WATCHES_RECORD "watches"

struct socket_listener {
        const struct listener_kind *kind;
        void *self; /* NULL: nothing is left to close */
};

static const struct listener_kind for_operators = {.close = operator_socket_free};

/* The service manager keeps listening on the socket of a closed listener, so its clients would wait forever. */
struct closed_socket {
        int fd;
        struct loop_watch *watch;
};

static void disconnect_client(int fd, unsigned what, void *arg)
{
        const struct closed_socket *s = arg;
        int client = accept4(fd, NULL, NULL, SOCK_CLOEXEC);

        (void)what;
        if (client >= 0)
                close(client);
        else if (errno == EMFILE || errno == ENFILE) /* The socket stays readable, so the loop would spin. */
                loop_watch_set(s->watch, 0);
}

static void free_closed_socket(void *self)
{
        struct closed_socket *s = self;

        loop_watch_free(s->watch);
        close(s->fd);
        mem_free(s);
}

static void add_closed_socket(const struct sockaddr *addr, socklen_t len, void *arg)
{
        static const struct listener_kind kind = {.close = free_closed_socket};
        struct output_socket *o = arg;
        struct closed_socket *s;
        int fd;

        if (sdnotify_listen_socket(addr, len, &fd) < 0)
                return;
        s = mem_new(sizeof(*s));
        *s = (struct closed_socket){fd, loop_watch_new(o->ctx.loop, fd, LOOP_READ, disconnect_client, s)};
        o->listeners = mem_resize(o->listeners, o->listeners_len + 1, sizeof(*o->listeners));
        o->listeners[o->listeners_len++] = (struct socket_listener){&kind, s};
}

static void on_change(struct store_secret *s, enum store_change change, void *arg)
{
        struct output_socket *o = arg;

        socket_watch_on_change(o->watch, s, change);
        if (store_is_removed(s))
                socket_audit_forget(o->audit, s);
}

static void load_watches(struct output_socket *o)
{
        struct targets *targets = o->ctx.targets;
        cleanup_json json_t *record = targets ? target_claim_record(targets, WATCHES_RECORD, &o->watches_digest) : NULL;

        o->cut_off = socket_cut_off_new(record);
        o->absent = socket_absent_new(record);
}

static void save_watches(struct output_socket *o)
{
        cleanup_json json_t *record = json_object();
        bool has_ended = socket_cut_off_pack(o->cut_off, record), has_absent = socket_absent_pack(o->absent, record);

        if (o->ctx.targets)
                target_put_record(o->ctx.targets, WATCHES_RECORD, has_ended || has_absent ? record : NULL,
                                  &o->watches_digest);
}

static void socket_stop(void *self)
{
        struct output_socket *o = self;

        store_unsubscribe(o->ctx.store, on_change, o);
        socket_watch_end(o->watch);
        if (store_nth(o->ctx.store, 0)) /* A revoking stop has removed every secret, and must leave the state empty. */
                save_watches(o);
        http_server_free(o->server);
        http_server_free(o->metrics_server);
        for (size_t i = 0; i < o->listeners_len; i++)
                if (o->listeners[i].self)
                        o->listeners[i].kind->close(o->listeners[i].self);
        mem_free(o->listeners);
        socket_watch_free(o->watch);
        socket_cut_off_free(o->cut_off);
        socket_absent_free(o->absent);
        socket_metrics_free(o->metrics);
        socket_audit_free(o->audit);
        mem_free(o);
}

static int socket_start(const struct output_context *ctx, void **ret_self)
{
        const struct listeners *all = config_part(ctx->config, &listener_part);
        struct output_socket *o = mem_new(sizeof(*o));
        int err = 0;

        o->ctx = *ctx;
        o->audit = socket_audit_new(ctx);
        load_watches(o);
        o->watch = socket_watch_new(ctx, o->audit, o->cut_off, o->absent);
        TAILQ_INIT(&o->reports);
        o->metrics = socket_metrics_new(ctx);
        store_subscribe(ctx->store, on_change, o);
        o->listeners = mem_array(all->len + 1, sizeof(*o->listeners));
        for (size_t i = 0; i < all->len && err == 0; i++) {
                const struct listener *l = &all->items[i];

                o->listeners[i].kind = l->kind;
                err = l->kind->open(o, l, &o->listeners[i].self);
                o->listeners_len++;
        }
        if (err < 0) {
                socket_stop(o);
                return err;
        }
        o->listeners[o->listeners_len++] = (struct socket_listener){&for_operators, operator_socket_new(o)};
        o->open_len = all->len;
        o->started_degraded = ctx->config->closed_reason != NULL;
        if (o->started_degraded)
                sdnotify_each_unused_socket(add_closed_socket, o);
        *ret_self = o;
        return 0;
}

/* The rights of streams that are open were looked at with STORE_RIGHTS; here only who is an operator changes. */
static void socket_reconfigure(void *self, const struct config *config)
{
        struct output_socket *o = self;

        o->ctx.config = config;
        socket_watch_resume(o->watch);
        save_watches(o);
        for (size_t i = 0; i < o->listeners_len; i++)
                if (o->listeners[i].kind->reconfigure)
                        o->listeners[i].kind->reconfigure(o->listeners[i].self);
}

static void socket_on_new_state_dir(void *self)
{
        struct output_socket *o = self;

        o->watches_digest = 0;
        for (size_t i = 0; i < o->listeners_len; i++)
                if (o->listeners[i].kind == &for_operators && o->listeners[i].self)
                        operator_socket_reopen(o->listeners[i].self);
}

static void socket_troubles(void *self, struct health *h)
{
        const struct output_socket *o = self;
        const struct listeners *all = config_part(o->ctx.config, &listener_part);

        if (o->started_degraded && all->len > o->open_len)
                health_of_agent(h, "listener", "still closed", "a reload cannot open it; restart the agent");
        socket_cut_off_troubles(o->cut_off, h);
        for (size_t i = 0; i < o->listeners_len; i++)
                if (o->listeners[i].kind->troubles)
                        o->listeners[i].kind->troubles(o->listeners[i].self, h);
}

static void socket_unfinished(void *self, json_t *list)
{
        const struct output_socket *o = self;
        cleanup_json json_t *refused = socket_cut_off_unfinished(o->cut_off, list);

        socket_absent_unfinished(o->absent, refused, list);
}

const struct output_kind output_socket = {
        .part = &listener_part,
        .start = socket_start,
        .reconfigure = socket_reconfigure,
        .troubles = socket_troubles,
        .unfinished = socket_unfinished,
        .on_new_state_dir = socket_on_new_state_dir,
        .stop = socket_stop,
};
