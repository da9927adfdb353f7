/* agent/output/output_file.c: file and directory blocks: written whole, on memory, only when their content differs. */
#include "agent/output/output.h"

#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "agent/config/config.h"
#include "agent/format/format.h"
#include "agent/output/place.h"
#include "agent/output/target.h"
#include "agent/output/written.h"
#include "agent/store/health.h"
#include "agent/store/rights.h"
#include "agent/store/store.h"
#include "common/clock.h"
#include "common/fs/fs.h"
#include "common/log.h"
#include "common/loop/loop.h"
#include "common/mem.h"
#include "common/parse.h"
#include "common/secret.h"

struct block { /* one file or directory block */
        struct output_file *out;
        char *secret; /* its name: blocks are sorted by it */
        char *path;
        const struct config_output *cfg;
        off_t noted_at; /* in the list of written files, by this life of the agent or an earlier one; negative: nowhere */
        bool is_directory;
        bool due; /* a disk may take long, so it is written by on_turn() */
        struct target *target;
};

struct output_file {
        struct output_context ctx;
        struct block **blocks; /* sorted by their secrets' names, each one's in the order of the configuration */
        size_t len;
        size_t due_len, due_from; /* none before due_from is due */
        struct loop_timer *turn;
        size_t gaps; /* in the list of written files, at most */
};

/* --- writing --- */

static int write_block(const struct block *b, const struct store_version *v, char **ret_error)
{
        const struct config_output *cfg = b->cfg;
        const struct format_settings settings = {cfg->field, cfg->password_file};
        const struct place place = {cfg->path, {cfg->uid, cfg->gid, cfg->mode}, cfg->allow_disk};
        struct fs_file files[FORMAT_FILES_MAX];
        struct formatted text;
        int err = format_build(cfg->format, v->data, &settings, &text, ret_error);

        if (err < 0)
                return err;
        for (size_t i = 0; i < text.len; i++)
                files[i] = (struct fs_file){text.files[i].name, secret_bytes(text.files[i].text),
                                            secret_len(text.files[i].text)};
        err = place_write(&place, files, text.len, ret_error);
        formatted_done(&text);
        return err;
}

/* Logged once for a series of failures; health reports it as long as it lasts. */
static void fail(struct block *b, const struct store_version *v, int err, const char *error)
{
        if (target_fail(b->target, mem_printf("writing %s for version %" PRIu64 " failed: %s", b->path, v->number,
                                              error ? error : strerror(-err))))
                log_error("%s: %s: %s; the previous file is kept; retrying at least once a minute", b->cfg->where,
                          b->secret, target_trouble(b->target));
}

static void succeed(struct block *b, const struct store_version *v)
{
        if (target_succeed(b->target, v->number))
                log_info("%s: %s written after an earlier failure", b->secret, b->path);
}

static bool is_noted(const struct block *b)
{
        return b->noted_at >= 0;
}

static struct written_file file_of(const struct block *b)
{
        return (struct written_file){b->secret, b->path, b->is_directory, b->noted_at};
}

/* Where it fails they stay: they cost room, and nothing else. */
static void close_gaps(struct output_file *out)
{
        cleanup_free struct written_file *files = mem_array(out->len, sizeof(*files));
        size_t len = 0;

        out->gaps = 0;
        for (size_t i = 0; i < out->len; i++)
                if (is_noted(out->blocks[i]))
                        files[len++] = file_of(out->blocks[i]);
        if (written_replace(out->ctx.config->state_dir, files, len) < 0)
                return;
        for (size_t i = 0, k = 0; i < out->len; i++)
                if (is_noted(out->blocks[i]))
                        out->blocks[i]->noted_at = files[k++].at;
}

/* Before it is written: the next start must find it, also after a kill in between. */
static void note(struct block *b)
{
        const struct written_file file = file_of(b);

        if (is_noted(b) || !b->out->ctx.config->state_dir)
                return;
        b->noted_at = written_add(b->out->ctx.config->state_dir, &file);
        if (!is_noted(b))
                log_warn("%s: cannot record %s in state_dir; if its block is removed while the "
                         "agent is stopped, delete the file by hand",
                         b->secret, b->path);
}

static void drop_note(const struct output_file *out, const struct written_file *file)
{
        int err = file->at >= 0 ? written_drop(out->ctx.config->state_dir, file) : 0;

        if (err < 0)
                log_warn("%s: cannot remove the record of %s from state_dir: %s; the next start may "
                         "delete any file at that path",
                         file->secret, file->path, strerror(-err));
}

static void forget(struct block *b)
{
        const struct written_file file = file_of(b);

        if (!is_noted(b))
                return;
        b->noted_at = -1;
        drop_note(b->out, &file);
        if (++b->out->gaps >= b->out->len)
                close_gaps(b->out);
}

/* A version made for other parameters goes to no new file, and to none that more users can read than before. */
static const struct store_version *version_for(const struct block *b, const struct store_secret *s)
{
        const struct store_version *v = store_current(s);

        return v && (!v->before || rights_cover_file(v->before, b->cfg)) ? v : NULL;
}

static void write_current(struct block *b, struct store_secret *s)
{
        const struct store_version *v = version_for(b, s);
        cleanup_free char *error = NULL;
        bool was_noted = is_noted(b);
        int err;

        if (!v || target_version(b->target) == v->number)
                return;
        /* A reader may open the file the moment it is there, so it counts as given before. */
        (void)store_give(b->out->ctx.store, s, geteuid(), NULL);
        note(b);
        err = write_block(b, v, &error);
        if (err >= 0) {
                succeed(b, v);
                return;
        }
        if (!was_noted) /* what lies there is not ours, as it was before */
                forget(b);
        fail(b, v, err, error);
}

/* --- when --- */

static void set_due(struct block *b, bool due)
{
        struct output_file *out = b->out;

        if (b->due == due)
                return;
        b->due = due;
        out->due_len += due;
        out->due_len -= !due;
        if (!due)
                return;
        out->due_from = 0;
        loop_timer_in(out->turn, 0);
}

/* What lies in memory is written before the next output tells of the version. */
static void update(struct block *b, struct store_secret *s)
{
        if (b->cfg->allow_disk)
                set_due(b, true);
        else
                write_current(b, s);
}

static void on_turn(void *arg)
{
        struct output_file *out = arg;
        uint64_t end = clock_monotonic_usec() + LOOP_SLICE_USEC;

        for (size_t i = out->due_from; i < out->len && out->due_len > 0 && clock_monotonic_usec() < end; i++) {
                struct block *b = out->blocks[i];
                struct store_secret *s = b->due ? store_find(out->ctx.store, b->secret) : NULL;

                out->due_from = i + 1;
                set_due(b, false);
                if (s)
                        write_current(b, s);
        }
        if (out->due_len > 0)
                loop_timer_in(out->turn, 0);
}

static void on_retry(void *arg)
{
        struct block *b = arg;
        struct store_secret *s = store_find(b->out->ctx.store, b->secret);

        if (s)
                update(b, s);
}

static void remove_file(const char *secret, const char *path, bool is_directory)
{
        int err = place_remove(path, is_directory);

        if (err < 0)
                log_error("%s: removing %s failed: %s; remove it by hand", secret, path, strerror(-err));
        else
                log_info("%s: removed %s", secret, path);
}

/* Only what was written: another file may lie where a block has a path. */
static void unlink_block(struct block *b)
{
        if (is_noted(b) || target_version(b->target))
                remove_file(b->secret, b->path, b->is_directory);
        target_stop(b->target);
        set_due(b, false);
        forget(b);
}

/* --- which blocks there are --- */

static struct block *block_new(struct output_file *out, const struct config_secret *secret,
                               const struct config_output *cfg)
{
        struct block *b = mem_new(sizeof(*b));

        b->out = out;
        b->secret = mem_strdup(secret->name);
        b->path = mem_strdup(cfg->path);
        b->is_directory = cfg->is_directory;
        b->cfg = cfg;
        b->noted_at = -1;
        b->target = target_new(out->ctx.loop, on_retry, b);
        return b;
}

static void block_free(struct block *b)
{
        target_free(b->target);
        mem_free(b->secret);
        mem_free(b->path);
        mem_free(b);
}

static size_t first_of(const struct output_file *out, const char *secret)
{
        size_t from = 0, to = out->len;

        while (from < to) {
                size_t middle = from + (to - from) / 2;

                if (strcmp(out->blocks[middle]->secret, secret) < 0)
                        from = middle + 1;
                else
                        to = middle;
        }
        return from;
}

static struct block *find_block(const struct output_file *out, const char *secret, const char *path, bool is_directory)
{
        for (size_t i = first_of(out, secret); i < out->len && strcmp(out->blocks[i]->secret, secret) == 0; i++) {
                if (strcmp(out->blocks[i]->path, path) == 0 && out->blocks[i]->is_directory == is_directory)
                        return out->blocks[i];
        }
        return NULL;
}

static bool same_text(const char *a, const char *b)
{
        return strcmp(a ? a : "", b ? b : "") == 0;
}

static bool same_cfg(const struct config_output *a, const struct config_output *b)
{
        return a->format == b->format && same_text(a->field, b->field) &&
               same_text(a->password_file, b->password_file) && a->uid == b->uid && a->gid == b->gid &&
               a->mode == b->mode;
}

static int compare_blocks(const void *a, const void *b)
{
        const struct block *x = *(struct block *const *)a, *y = *(struct block *const *)b;
        int order = strcmp(x->secret, y->secret);

        return order ? order : (x->cfg > y->cfg) - (x->cfg < y->cfg); /* of one list in the configuration */
}

static size_t count_blocks(const struct config *config)
{
        size_t n = 0;

        for (size_t i = 0; i < config->secrets_len; i++)
                n += config->secrets[i].outputs_len;
        return n;
}

/* Blocks that left the configuration: their files are removed. Those of a removed secret are gone already. */
static void drop_blocks(struct output_file *out)
{
        size_t kept = 0;

        for (size_t i = 0; i < out->len; i++)
                if (!out->blocks[i]->cfg)
                        unlink_block(out->blocks[i]); /* which looks for its neighbours in the list */
        for (size_t i = 0; i < out->len; i++) {
                struct block *b = out->blocks[i];

                if (b->cfg)
                        out->blocks[kept++] = b;
                else
                        block_free(b);
        }
        out->len = kept;
}

/* Finds or makes the block of each configured file; one that left the configuration keeps cfg NULL. Not sorted afterwards. */
static void match_blocks(struct output_file *out, const struct config *config)
{
        size_t added = 0;

        out->blocks = mem_resize(out->blocks, out->len + count_blocks(config) + 1, sizeof(struct block *));
        for (size_t i = 0; i < config->secrets_len; i++) {
                const struct config_secret *secret = &config->secrets[i];

                for (size_t k = 0; k < secret->outputs_len; k++) {
                        const struct config_output *cfg = &secret->outputs[k];
                        struct block *b = find_block(out, secret->name, cfg->path, cfg->is_directory);

                        if (b)
                                b->cfg = cfg;
                        else
                                out->blocks[out->len + added++] = block_new(out, secret, cfg);
                }
        }
        out->len += added;
}

static void sort_blocks(struct output_file *out)
{
        if (out->len > 0)
                qsort(out->blocks, out->len, sizeof(struct block *), compare_blocks);
        out->due_from = 0;
}

static void update_all(struct output_file *out)
{
        for (size_t i = 0; i < out->len; i++) {
                struct store_secret *s = store_find(out->ctx.store, out->blocks[i]->secret);

                if (s)
                        update(out->blocks[i], s);
        }
}

static void on_change(struct store_secret *s, enum store_change change, void *arg)
{
        struct output_file *out = arg;
        bool gone = change == STORE_LOST && (store_is_removed(s) || store_is_stopping(s) || store_is_deleted(s));

        if (change != STORE_NEW && !gone)
                return;
        for (size_t i = first_of(out, store_name(s)); i < out->len; i++) {
                struct block *b = out->blocks[i];

                if (strcmp(b->secret, store_name(s)) != 0)
                        break;
                if (gone)
                        unlink_block(b);
                else
                        update(b, s);
        }
}

/* --- life --- */

struct leftovers {
        struct output_file *out;
        json_t *swept; /* for place_sweep() */
};

/*
 * A secret or a block that left the configuration while the agent was down leaves its file behind. Removed first and forgotten then:
 * a kill in between removes nothing that is written again.
 */
static void on_written_before(const struct written_file *file, void *arg)
{
        const struct leftovers *left = arg;
        struct block *b = find_block(left->out, file->secret, file->path, file->is_directory);

        if (b && !is_noted(b)) {
                b->noted_at = file->at;
                return;
        }
        if (!b) {
                place_sweep(left->swept, file->path);
                remove_file(file->secret, file->path, file->is_directory);
        }
        drop_note(left->out, file);
}

static void remove_leftovers(struct output_file *out)
{
        const char *state_dir = out->ctx.config->state_dir;
        cleanup_json json_t *swept = json_object();

        for (size_t i = 0; i < out->len; i++)
                place_sweep(swept, out->blocks[i]->path);
        if (!state_dir)
                return;
        written_load(state_dir, on_written_before, &(struct leftovers){out, swept});
        close_gaps(out);
}

static int file_start(const struct output_context *ctx, void **ret_self)
{
        struct output_file *out = mem_new(sizeof(*out));

        out->ctx = *ctx;
        out->turn = loop_timer_new(ctx->loop, on_turn, out);
        match_blocks(out, ctx->config);
        sort_blocks(out);
        remove_leftovers(out);
        store_subscribe(ctx->store, on_change, out);
        update_all(out);
        *ret_self = out;
        return 0;
}

static void file_reconfigure(void *self, const struct config *config)
{
        struct output_file *out = self;
        cleanup_free struct config_output *before = mem_array(out->len ? out->len : 1, sizeof(*before));
        size_t len = out->len;

        /* The old configuration is alive until this returns: what it said is compared with what the new one says. */
        cleanup_free struct block **old = mem_array(len ? len : 1, sizeof(struct block *));

        for (size_t i = 0; i < len; i++) {
                old[i] = out->blocks[i];
                before[i] = *out->blocks[i]->cfg;
                out->blocks[i]->cfg = NULL;
        }
        out->ctx.config = config;
        match_blocks(out, config);
        for (size_t i = 0; i < len; i++) {
                if (old[i]->cfg && !same_cfg(old[i]->cfg, &before[i]))
                        target_outdate(old[i]->target);
        }
        sort_blocks(out);
        drop_blocks(out);
        update_all(out);
}

/* A secret that is not required holds nobody back, nor do its files. */
static bool file_is_current(void *self)
{
        struct output_file *out = self;

        if (out->due_len > 0)
                return false;
        for (size_t i = 0; i < out->len; i++) {
                struct store_secret *s = store_find(out->ctx.store, out->blocks[i]->secret);
                const struct store_version *v = s ? store_current(s) : NULL;

                if (v && store_config(s)->required && target_version(out->blocks[i]->target) != v->number)
                        return false;
        }
        return true;
}

static bool file_has_written(void *self, const struct store_secret *s)
{
        const struct output_file *out = self;
        const struct store_version *v = store_current(s);

        for (size_t i = first_of(out, store_name(s)); i < out->len; i++) {
                if (strcmp(out->blocks[i]->secret, store_name(s)) != 0)
                        break;
                if (v && target_version(out->blocks[i]->target) != v->number)
                        return false;
        }
        return true;
}

static void file_troubles(void *self, struct health *h)
{
        const struct output_file *out = self;

        for (size_t i = 0; i < out->len; i++) {
                const struct block *b = out->blocks[i];
                struct store_secret *s = target_trouble(b->target) ? store_find(out->ctx.store, b->secret) : NULL;

                if (s)
                        health_of_secret(h, store_config(s), "not written to its file", target_trouble(b->target));
        }
}

static void file_stop(void *self)
{
        struct output_file *out = self;

        store_unsubscribe(out->ctx.store, on_change, out);
        for (size_t i = 0; i < out->len; i++)
                block_free(out->blocks[i]);
        mem_free(out->blocks);
        loop_timer_free(out->turn);
        mem_free(out);
}

const struct output_kind output_file = {
        .start = file_start,
        .reconfigure = file_reconfigure,
        .is_current = file_is_current,
        .has_written = file_has_written,
        .troubles = file_troubles,
        .stop = file_stop,
};
