/* agent/proxy/proxy_sinks.c: programs wait for a sink to exist, so it appears only after the login, as with Vault Agent. */
#include "agent/proxy/proxy_sinks.h"

#include <string.h>

#include "agent/config/config.h"
#include "agent/login/auth.h"
#include "agent/proxy/proxy.h"
#include "common/clock.h"
#include "common/fs/fs.h"
#include "common/log.h"
#include "common/loop/loop.h"
#include "common/mem.h"

#define RETRY_USEC (2 * USEC_PER_SEC)

struct proxy_sinks {
        const struct proxy_context *ctx;
        struct loop_timer *timer;
        char *error;
};

static int write_sink(const struct config_sink *sink)
{
        const struct fs_owner owner = {.uid = sink->uid, .gid = sink->gid, .mode = sink->mode};
        const size_t len = strlen(CONFIG_PLACEHOLDER);
        bool is_same = false;
        int r;

        if (fs_is_device(sink->path) ||
            (fs_same_content(sink->path, CONFIG_PLACEHOLDER, len, &owner, &is_same) == 0 && is_same))
                return 0;
        r = fs_write_whole(sink->path, CONFIG_PLACEHOLDER, len, &owner);
        if (!fs_forbids_rename(r))
                return r;
        return fs_overwrite_via(sink->path, FS_TAKE_BACK, CONFIG_PLACEHOLDER, len, &owner) == 0 ? 0 : r;
}

void proxy_sinks_write(struct proxy_sinks *s)
{
        const struct config *c = s->ctx->config;
        cleanup_free char *before = s->error;

        s->error = NULL;
        for (size_t i = 0; auth_token(s->ctx->auth) && i < c->sinks_len; i++) {
                /* A link may lead to the login's file only since the configuration was read. */
                int r = config_auth_uses_file(&c->auth, c->sinks[i].path) ? 0 : write_sink(&c->sinks[i]);

                if (r < 0 && !s->error)
                        s->error = mem_printf("writing the sink %s failed: %s", c->sinks[i].path, fs_strerror(r));
        }
        if (s->error && (!before || strcmp(before, s->error) != 0))
                log_error("%s; retrying", s->error);
        if (s->error)
                loop_timer_in(s->timer, RETRY_USEC);
}

static void on_retry(void *arg)
{
        proxy_sinks_write(arg);
}

struct proxy_sinks *proxy_sinks_new(const struct proxy_context *ctx)
{
        struct proxy_sinks *s = mem_new(sizeof(*s));

        s->ctx = ctx;
        s->timer = loop_timer_new(ctx->loop, on_retry, s);
        return s;
}

struct proxy_sinks *proxy_sinks_free(struct proxy_sinks *s)
{
        if (!s)
                return NULL;
        loop_timer_free(s->timer);
        mem_free(s->error);
        return mem_free(s);
}

const char *proxy_sinks_error(const struct proxy_sinks *s)
{
        return s->error;
}
