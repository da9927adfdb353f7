/*
 * agent/render/render_owed.c: what a restart must know of a template: commands and hooks that have not succeeded since its file changed,
 * and the secrets whose leases the file or a program has. One file for each template that has any.
 */
#include <errno.h>
#include <string.h>
#include <unistd.h>

#include "agent/config/config.h"
#include "agent/output/hook.h"
#include "agent/render/render.h"
#include "agent/store/store.h"
#include "common/digest.h"
#include "common/fs/fs.h"
#include "common/json/json.h"
#include "common/log.h"
#include "common/loop/loop.h"
#include "common/mem.h"
#include "common/name_map.h"

#define PREFIX   "owed-"
#define SUFFIX   ".json"
#define FILE_MAX ((size_t)4 << 20)

bool render_hooks_are_done(const struct render *r)
{
        return !r->hooks || (!r->hooks_due && hooks_are_done(r->hooks));
}

void render_settle(struct render *r)
{
        bool is_told = !r->owes_command && render_hooks_are_done(r);
        bool is_news = r->earlier && r->was_written && is_told;

        if (is_news) {
                json_decref(r->earlier);
                r->earlier = NULL;
                r->all->earlier_told = false;
        }
        if (render_wants_settle(r->all->wants, &r->edges, is_told) || is_news)
                loop_timer_in(r->all->timer, 0);
        render_owed_save(r, false);
}

void render_owed_tell(struct renders *all)
{
        void *arg;
        const struct store_control *control = store_control(all->ctx.store, &arg);
        json_t *names;

        if (all->earlier_told || !control->keep_saved)
                return;
        all->earlier_told = true;
        names = json_object();
        for (size_t i = 0; i < all->len; i++)
                if (all->items[i]->earlier)
                        json_object_update(names, all->items[i]->earlier);
        control->keep_saved(names, arg);
}

/* new */
static char *path_of(const struct renders *all, const char *key)
{
        return mem_printf("%s/" PREFIX "%s" SUFFIX, all->ctx.config->state_dir, key);
}

/* New: {"format","destination","command","hooks","leases"}; NULL: there is nothing to know. */
static json_t *pack(const struct render *r, bool is_written)
{
        bool command = r->owes_command || (is_written && r->command);
        bool hooks = !render_hooks_are_done(r) || (is_written && r->hooks);
        cleanup_json json_t *leases = r->earlier ? json_copy(r->earlier) : json_object();

        render_wants_name_leased(r->edges, is_written, leases);
        if (!command && !hooks && json_object_size(leases) == 0)
                return NULL;
        return json_pack("{s:i, s:s, s:b, s:b, s:O}", "format", OUTPUT_RECORD_FORMAT, "destination",
                         r->cfg->destination, "command", command, "hooks", hooks, "leases", leases);
}

/* top NULL: the file is removed. */
static int write_owed(const char *path, const json_t *top)
{
        const struct fs_owner owner = {.uid = (uid_t)-1, .gid = (gid_t)-1, .mode = 0600};
        cleanup_free char *text = top ? json_write(top, false) : NULL;

        if (!text)
                return unlink(path) < 0 && errno != ENOENT ? -errno : 0;
        return fs_write_whole(path, text, strlen(text), &owner);
}

void render_owed_save(struct render *r, bool is_written)
{
        cleanup_json json_t *top = NULL;
        cleanup_free char *path = NULL;
        char key[DIGEST_HEX_LEN + 1];
        int err;

        if (!r->cfg || !r->all->ctx.config->state_dir)
                return;
        top = pack(r, is_written);
        if (top == r->saved || json_equal(top, r->saved))
                return;
        digest_hex(r->cfg->destination, key);
        path = path_of(r->all, key);
        err = write_owed(path, top);
        if (err < 0) {
                log_warn("%s: %s; after a restart, a template's command may be skipped or its lease revoked early",
                         path, strerror(-err));
                return;
        }
        json_decref(r->saved);
        r->saved = json_incref(top);
}

static void owe(struct render *r, json_t *saved)
{
        json_t *leases = json_object_get(saved, "leases");

        json_decref(r->saved); /* of a copy under another name */
        json_decref(r->earlier);
        r->saved = json_incref(saved);
        r->earlier = json_object_size(leases) > 0 ? json_incref(leases) : NULL;
        if (json_flag(saved, "command"))
                r->owes_command = r->command_due = r->command != NULL;
        if (json_flag(saved, "hooks"))
                r->hooks_due = r->hooks != NULL;
}

static void load_one(const struct name_map *by_destination, const char *path)
{
        const char *destination;
        cleanup_free char *text = NULL;
        cleanup_json json_t *top = NULL;
        struct render *r;
        char unused[1];
        size_t len;

        if (fs_read_whole(path, FILE_MAX, &text, &len) == 0)
                top = json_read(text, len, unused, 0);
        destination = json_str(top, "destination");
        r = destination ? name_map_get(by_destination, destination) : NULL;
        if (r)
                owe(r, top);
        else
                (void)unlink(path);
}

void render_owed_load(struct renders *all)
{
        cleanup_name_map struct name_map *by_destination = name_map_new(all->len);
        const char *dir = all->ctx.config->state_dir;
        char **keys = dir ? fs_list_names(dir, PREFIX, SUFFIX) : NULL;

        for (size_t i = 0; i < all->len; i++)
                name_map_put(by_destination, all->items[i]->cfg->destination, all->items[i]);
        for (size_t i = 0; keys && keys[i]; i++) {
                cleanup_free char *path = path_of(all, keys[i]);

                load_one(by_destination, path);
                mem_free(keys[i]);
        }
        mem_free(keys);
}

void render_owed_forget(struct renders *all, const char *destination)
{
        cleanup_free char *path = NULL;
        char key[DIGEST_HEX_LEN + 1];

        if (!all->ctx.config->state_dir)
                return;
        digest_hex(destination, key);
        path = path_of(all, key);
        (void)unlink(path);
}
