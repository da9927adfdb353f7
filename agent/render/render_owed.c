/* agent/render/render_owed.c: commands and hooks that have not succeeded since their file changed: a restart runs them. One file a template. */
#include <errno.h>
#include <string.h>
#include <unistd.h>

#include "agent/config/config.h"
#include "agent/output/hook.h"
#include "agent/render/render.h"
#include "common/digest.h"
#include "common/fs.h"
#include "common/json.h"
#include "common/log.h"
#include "common/loop.h"
#include "common/mem.h"
#include "common/name_map.h"

#define PREFIX   "owed-"
#define SUFFIX   ".json"
#define FILE_MAX ((size_t)64 << 10)

bool render_hooks_are_done(const struct render *r)
{
        return !r->hooks || (!r->hooks_due && hooks_are_done(r->hooks));
}

void render_settle(struct render *r)
{
        bool is_told = !r->owes_command && render_hooks_are_done(r);
        bool is_news = r->is_unknown && r->was_written && is_told;

        if (is_news)
                r->is_unknown = false;
        if (render_wants_settle(r->all->wants, &r->edges, is_told) || is_news)
                loop_timer_in(r->all->timer, 0);
}

/* new */
static char *path_of(const struct renders *all, const char *key)
{
        return mem_printf("%s/" PREFIX "%s" SUFFIX, all->ctx.config->state_dir, key);
}

/* {"destination","command","hooks"} */
static int write_owed(const struct render *r, const char *path, bool command, bool hooks)
{
        const struct fs_owner owner = {.uid = (uid_t)-1, .gid = (gid_t)-1, .mode = 0600};
        cleanup_json json_t *top =
                json_pack("{s:s, s:b, s:b}", "destination", r->cfg->destination, "command", command, "hooks", hooks);
        cleanup_free char *text = json_write(top, false);

        return fs_write_whole(path, text, strlen(text), &owner);
}

void render_owed_save(struct render *r, bool is_written)
{
        bool command = r->owes_command || (is_written && r->command);
        bool hooks = !render_hooks_are_done(r) || (is_written && r->hooks);
        cleanup_free char *path = NULL;
        char key[DIGEST_HEX_LEN + 1];
        int err = 0;

        if (!r->cfg || !r->all->ctx.config->state_dir ||
            (command == r->saved_command_owed && hooks == r->saved_hooks_owed))
                return;
        digest_hex(r->cfg->destination, key);
        path = path_of(r->all, key);
        if (command || hooks)
                err = write_owed(r, path, command, hooks);
        else if (unlink(path) < 0 && errno != ENOENT)
                err = -errno;
        if (err < 0) {
                log_warn("%s: %s; after a restart a template's command may be missing", path, strerror(-err));
                return;
        }
        r->saved_command_owed = command;
        r->saved_hooks_owed = hooks;
}

/* r: NULL where it left the configuration. */
static void owe(struct render *r, const json_t *saved)
{
        if (!r)
                return;
        r->saved_command_owed = json_flag(saved, "command");
        r->saved_hooks_owed = json_flag(saved, "hooks");
        if (r->saved_command_owed)
                r->owes_command = r->command_due = r->command != NULL;
        if (r->saved_hooks_owed)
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
        owe(r, top);
        if (!r)
                (void)unlink(path);
}

void render_owed_load(struct renders *all)
{
        cleanup_name_map struct name_map *by_destination = name_map_new(all->followed_len);
        const char *dir = all->ctx.config->state_dir;
        char **keys = dir ? fs_list_names(dir, PREFIX, SUFFIX) : NULL;

        for (size_t i = 0; i < all->followed_len; i++)
                name_map_put(by_destination, all->followed[i]->cfg->destination, all->followed[i]);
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
