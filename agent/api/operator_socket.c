/*
 * agent/api/operator_socket.c: opens and removes STATE_DIR/operator.sock. That directory is private and locked, so no other user
 * or agent can take the name, and it is writable in every sandbox in which the agent saves its state.
 */
#include "agent/api/operator_socket.h"

#include <string.h>

#include "agent/api/listener.h"
#include "agent/api/own_socket.h"
#include "agent/api/socket.h"
#include "common/http/server/http_server.h"
#include "common/log.h"
#include "common/loop/loop.h"
#include "common/mem.h"
#include "common/sys/unixsock.h"

struct operator_socket {
        struct output_socket *output;
        struct http_server *server; /* NULL if listening failed. */
        struct loop_timer *reopen;
        char *path;
        struct own_socket *file;
};

static bool has_listener_for_operators(const struct config *config)
{
        const struct listeners *all = config_part(config, &listener_part);

        for (size_t i = 0; i < all->len; i++)
                if (all->items[i].kind == &listener_unix && !all->items[i].metrics_only &&
                    !all->items[i].consumers_only)
                        return true;
        return false;
}

/* If the directory was deleted, the path may now be another agent's socket. */
static void stop_listening(struct operator_socket *s)
{
        own_socket_free(s->file);
        s->file = NULL;
        http_server_free(s->server);
        s->server = NULL;
}

static void start_listening(void *self)
{
        struct operator_socket *s = self;
        int fd, err;

        stop_listening(s);
        err = unixsock_listen(s->path, 0600, (gid_t)-1, SOCKET_BACKLOG, &fd);
        if (err < 0) {
                log_warn("cannot open the operators' socket %s: %s; to use the leasekeeper command, add a listener "
                         "\"unix\" block",
                         s->path, strerror(-err));
                return;
        }
        s->file = own_socket_new(s->path);
        s->server = socket_serve_operators(s->output, fd);
        log_info("the operators' socket is %s", s->path);
}

struct operator_socket *operator_socket_new(struct output_socket *o)
{
        const struct config *config = o->ctx.config;
        struct operator_socket *s;

        if (o->ctx.ends_once_current || !config->state_dir || has_listener_for_operators(config))
                return NULL;
        s = mem_new(sizeof(*s));
        s->output = o;
        s->path = mem_printf("%s/operator.sock", config->state_dir);
        s->reopen = loop_timer_new(o->ctx.loop, start_listening, s);
        start_listening(s);
        return s;
}

void operator_socket_reopen(struct operator_socket *s)
{
        loop_timer_in(s->reopen, 0);
}

void operator_socket_free(void *self)
{
        struct operator_socket *s = self;

        stop_listening(s);
        loop_timer_free(s->reopen);
        mem_free(s->path);
        mem_free(s);
}
