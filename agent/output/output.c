/* agent/output/output.c: the table of outputs, and the calls to all of them. */
#include "agent/output/output.h"

#include <stddef.h>

#include "agent/config/config_part.h"
#include "agent/output/target.h"
#include "agent/state/records.h"
#include "common/mem.h"

/* They start in this order. The targets hear of a new version first, so files are written before the socket announces it. */
static const struct output_kind *const kinds[] = {&output_file, &output_template, &output_socket, &output_hook,
                                                  &output_confirm};

const size_t config_parts_len = array_len(kinds);

const struct config_part *config_part_at(size_t i)
{
        return kinds[i]->part;
}

struct outputs {
        void *selves[array_len(kinds)]; /* NULL: has not started */
        struct targets *targets;
};

struct outputs *outputs_stop(struct outputs *o)
{
        for (size_t i = array_len(kinds); o && i-- > 0;)
                if (o->selves[i])
                        kinds[i]->stop(o->selves[i]);
        if (o)
                targets_free(o->targets);
        return mem_free(o);
}

int outputs_start(const struct output_context *ctx, struct outputs **ret_outputs)
{
        struct outputs *o = mem_new(sizeof(*o));
        struct output_context own = *ctx;

        own.targets = o->targets = targets_new(ctx);
        records_set_guard(o->targets->records, ctx->check_state_dir, ctx->agent);
        records_set_converter(o->targets->records, ctx->convert_record, ctx->agent);
        for (size_t i = 0; i < array_len(kinds); i++) {
                int err = kinds[i]->start(&own, &o->selves[i]);

                if (err < 0) {
                        outputs_stop(o);
                        return err;
                }
        }
        handover_recover(o->targets);
        *ret_outputs = o;
        return 0;
}

void outputs_reconfigure(struct outputs *o, const struct config *config)
{
        for (size_t i = 0; o && i < array_len(kinds); i++)
                kinds[i]->reconfigure(o->selves[i], config);
}

int outputs_save(struct outputs *o)
{
        return o ? targets_save(o->targets) : 0;
}

void outputs_forget_saved(struct outputs *o)
{
        if (o)
                targets_forget_saved(o->targets);
        for (size_t i = 0; o && i < array_len(kinds); i++)
                if (kinds[i]->on_new_state_dir)
                        kinds[i]->on_new_state_dir(o->selves[i]);
}

bool outputs_are_current(const struct outputs *o)
{
        for (size_t i = 0; o && i < array_len(kinds); i++)
                if (kinds[i]->is_current && !kinds[i]->is_current(o->selves[i]))
                        return false;
        return true;
}

const char *outputs_required_error(const struct outputs *o)
{
        for (const struct target_group *g = o ? o->targets->groups : NULL; g; g = g->next)
                for (size_t i = 0; i < g->len; i++)
                        if (g->items[i]->is_required && g->items[i]->error)
                                return g->items[i]->error;
        return NULL;
}

bool outputs_await_first_write(const struct outputs *o)
{
        const struct target *t;

        for (const struct target_group *g = o ? o->targets->groups : NULL; g; g = g->next) {
                TAILQ_FOREACH (t, &g->queue, queue) {
                        if (t->has_file && t->is_required && t->delivery.state == DELIVERY_WAITING)
                                return true;
                }
        }
        return false;
}

void outputs_warn(const struct outputs *o, json_t *warnings)
{
        for (size_t i = 0; o && i < array_len(kinds); i++)
                if (kinds[i]->warn)
                        kinds[i]->warn(o->selves[i], warnings);
        if (o)
                restore_warn(o->targets, warnings);
}

void outputs_warn_of_files(const struct outputs *o, json_t *warnings)
{
        for (size_t i = 0; o && i < array_len(kinds); i++)
                if (kinds[i]->warn_of_files)
                        kinds[i]->warn_of_files(o->selves[i], warnings);
}

void outputs_unfinished(const struct outputs *o, json_t *list)
{
        if (o)
                targets_unfinished(o->targets, list);
        for (size_t i = 0; o && i < array_len(kinds); i++)
                if (kinds[i]->unfinished)
                        kinds[i]->unfinished(o->selves[i], list);
}

void outputs_troubles(const struct outputs *o, struct health *h)
{
        for (size_t i = 0; o && i < array_len(kinds); i++)
                if (kinds[i]->troubles)
                        kinds[i]->troubles(o->selves[i], h);
}

bool outputs_leave(const struct outputs *o)
{
        bool lives = false;

        for (size_t i = 0; o && i < array_len(kinds); i++)
                lives = (kinds[i]->leave && kinds[i]->leave(o->selves[i])) || lives;
        return lives;
}
