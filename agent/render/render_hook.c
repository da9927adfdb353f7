/* agent/render/render_hook.c: the on_change and on_failure hooks of templates. */
#include "agent/output/hook.h"
#include "agent/render/render.h"
#include "common/mem.h"

struct render_listener { /* hooks outlive a reload, and a struct render and its destination do not */
        struct render *render;
        char *name;
};

static void on_done(void *arg)
{
        render_settle(((struct render_listener *)arg)->render);
}

static void configure(struct render *r)
{
        hooks_configure(r->hooks, &r->cfg->hooks);
        hooks_set_fatal(r->hooks, r->all->ctx.ends_once_current && r->required);
}

void render_hooks_new(struct render *r)
{
        if (r->cfg->hooks.len == 0)
                return;
        r->listener = mem_new(sizeof(*r->listener));
        *r->listener = (struct render_listener){.render = r, .name = mem_strdup(r->cfg->destination)};
        r->hooks = hooks_new(&r->all->ctx, r->listener->name, on_done, r->listener);
        configure(r);
}

void render_hooks_free(struct render *r)
{
        r->hooks = hooks_free(r->hooks);
        if (r->listener)
                mem_free(r->listener->name);
        r->listener = mem_free(r->listener);
}

void render_hooks_inherit(struct render *r, struct render *old)
{
        if (!r->hooks || !old->hooks)
                return;
        render_hooks_free(r);
        r->hooks = old->hooks;
        r->listener = old->listener;
        r->listener->render = r;
        r->version = old->version;
        r->hooks_due = old->hooks_due;
        old->hooks = NULL;
        old->listener = NULL;
        configure(r);
        if (!r->hooks_due) /* a new one stands for one that had not succeeded */
                hooks_changed(r->hooks, r->version);
}

void render_hooks_due(struct render *r)
{
        r->hooks_due = r->hooks != NULL;
}

void render_hooks_run(const struct renders *all)
{
        for (size_t i = 0; i < all->followed_len; i++) {
                struct render *r = all->followed[i];

                if (r->hooks_due)
                        hooks_changed(r->hooks, ++r->version);
                r->hooks_due = false;
        }
}

void render_on_failing(struct render *r)
{
        if (r->hooks && r->cfg)
                hooks_failing(r->hooks);
}
