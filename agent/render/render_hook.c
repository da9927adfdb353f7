/* agent/render/render_hook.c: the on_change and on_failure hooks of templates. */
#include "agent/output/hook.h"
#include "agent/render/render.h"

static void on_done(void *arg)
{
        struct render *r = arg;

        render_settle(r);
        render_owed_save(r, false);
}

struct hooks *render_hooks_new(struct render *r)
{
        struct output_context ctx = r->all->ctx;
        struct hooks *h;

        if (r->cfg->hooks.len == 0)
                return NULL;
        ctx.ends_once_current = ctx.ends_once_current && r->required; /* else their failure ends nothing */
        h = hooks_new(&ctx, r->cfg->destination, on_done, r);
        hooks_configure(h, &r->cfg->hooks);
        return h;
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
