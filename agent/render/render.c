/* agent/render/render.c: a template is rendered when what it needs is another, each by itself. */
#include "agent/render/render.h"

#include <stdlib.h>
#include <string.h>

#include "agent/config/config.h"
#include "agent/render/child.h"
#include "agent/render/render_file.h"
#include "agent/render/render_world.h"
#include "agent/rules/instant.h"
#include "common/clock.h"
#include "common/fs/file_watch.h"
#include "common/log.h"
#include "common/loop/loop.h"
#include "common/mem.h"
#include "common/parse.h"
#include "common/secret.h"

/* --- what is due --- */

void render_set_due(struct render *r)
{
        struct renders *all = r->all;

        if (r->due || !r->cfg || all->is_ending)
                return;
        if (all->due_len == all->due_cap) {
                all->due_cap = all->due_cap ? 2 * all->due_cap : 16;
                all->due = mem_resize(all->due, all->due_cap, sizeof(struct render *));
        }
        r->due = true;
        all->due[all->due_len++] = r;
        loop_timer_in(all->timer, 0);
}

/* `wait` is for files that somebody uses already. */
void render_on_changed(struct render *r)
{
        uint64_t now = clock_boottime_usec();

        if (!r->cfg || !r->wait || !r->complete || r->all->ctx.ends_once_current) {
                render_set_due(r);
                return;
        }
        if (r->latest_usec == 0)
                r->latest_usec = now + r->cfg->latest_usec;
        loop_timer_at(r->wait, usec_min(now + r->cfg->quiet_usec, r->latest_usec));
}

static void on_file(void *arg)
{
        render_on_changed(arg);
}

/* --- one template --- */

static void fail(struct render *r, char *trouble)
{
        r->complete = false;
        if (!target_fail(r->target, trouble))
                return;
        log_error("template %s: %s; the previous output is kept; retrying at least once a minute", r->cfg->destination,
                  trouble);
        render_on_failing(r);
}

static void write_output(struct render *r, const struct secret *output)
{
        const struct render_config *c = r->cfg;
        const struct render_file f = {.path = c->destination,
                                      .owner = {c->uid, c->gid, c->mode},
                                      .create_folders = c->create_folders,
                                      .backup = c->backup};
        char *error = NULL;
        int err;

        render_owed_save(r, true);
        if (c->is_overruled)
                err = secret_len(output) > 0 ? 0 : RENDER_FILE_SAME;
        else
                err = render_file_write(&f, secret_bytes(output), secret_len(output), &error);
        if (err < 0) {
                render_owed_save(r, false);
                fail(r,
                     mem_printf("%s: writing %s failed: %s", c->name, c->destination, error ? error : strerror(-err)));
                mem_free(error);
                return;
        }
        r->complete = true;
        if (target_succeed(r->target, 1))
                log_info("template %s rendered after an earlier failure", c->destination);
        else if (err != RENDER_FILE_SAME)
                log_info("template %s rendered", c->destination);
        if (err != RENDER_FILE_SAME) {
                render_command_due(r);
                render_hooks_due(r);
        }
        r->was_written = true;
        render_wants_written(r->all->wants, r->edges);
        render_settle(r);
}

static void set_variable(struct render *r, const struct secret *output)
{
        char *error = NULL;

        if (child_set_variable(r, output, &error) < 0) {
                fail(r, error);
                return;
        }
        r->complete = true;
        if (target_succeed(r->target, 1))
                log_info("env_template %s rendered after an earlier failure", r->cfg->destination);
}

static bool same_files(char *const *a, char *const *b)
{
        while (a && b && *a && *b && strcmp(*a, *b) == 0)
                a++, b++;
        return (!a || !*a) && (!b || !*b);
}

static void before_read(struct render *r, const char *path)
{
        if (!r->watch)
                r->watch = file_watch_new(r->all->ctx.loop, (const char *const[]){NULL}, on_file, r);
        if (r->watch)
                file_watch_add(r->watch, path);
}

/* From now on only what this pass has read. */
static void watch_files(struct render *r, struct render_pass *p)
{
        struct file_watch *wider = r->watch;
        char **old = r->files;

        if (same_files(r->files, p->files))
                return;
        r->files = p->files;
        p->files = old;
        r->watch = r->files ? file_watch_new(r->all->ctx.loop, (const char *const *)r->files, on_file, r) : NULL;
        file_watch_free(wider); /* last: the kernel's queue of changes goes with the last watch */
}

void render_now(struct render *r)
{
        struct renders *all = r->all;
        struct render_pass p = {.store = all->ctx.store,
                                .wants = all->wants,
                                .render = r,
                                .cfg = r->cfg,
                                .state_dir = all->ctx.config->state_dir,
                                .swept = all->swept,
                                .edges = &r->edges,
                                .before_read = before_read,
                                .number = ++all->passes};
        struct secret *output = NULL;
        char *error = NULL;
        int err = render_pass_run(&p, &output, &error);

        if (err != TEMPLATE_INCOMPLETE)
                r->waits_usec = 0;
        else if (r->waits_usec == 0)
                r->waits_usec = clock_boottime_usec();
        watch_files(r, &p);
        render_pass_done(&p);
        render_wants_keep(all->wants, &r->edges, p.number);
        if (err < 0) {
                fail(r, error);
        } else if (err == TEMPLATE_INCOMPLETE) { /* what it waits for tells when it is there */
                target_stop(r->target);
                r->complete = false;
        } else if (r->cfg->is_variable) {
                set_variable(r, output);
        } else {
                write_output(r, output);
        }
        secret_free(output);
}
