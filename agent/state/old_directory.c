/* agent/state/old_directory.c: inspects and empties the default directory of 0.1.0 and 0.2.0, which all configurations shared. */
#include "agent/state/old_state.h"

#include <sys/stat.h>
#include <unistd.h>

#include "agent/state/state.h"
#include "common/fs/fs.h"
#include "common/mem.h"

typedef void (*note_fn)(json_t *inventory, const char *key, const json_t *top);

static void note_each(const char *dir, const char *prefix, note_fn note, json_t *inventory)
{
        char **keys = fs_list_names(dir, prefix, ".json");

        for (size_t i = 0; keys[i]; i++) {
                cleanup_free char *path = mem_printf("%s/%s%s.json", dir, prefix, keys[i]);
                cleanup_json json_t *top = state_dir_read_json(path);

                note(inventory, keys[i], top);
                mem_free(keys[i]);
        }
        mem_free((void *)keys);
}

static void note_file(json_t *inventory, const char *path)
{
        if (path && path[0] == '/')
                json_object_set_new(json_object_get(inventory, "files"), path, json_true());
}

static void note_template(json_t *inventory, const char *key, const json_t *top)
{
        (void)key;
        note_file(inventory, json_str(top, "destination"));
}

/* A secret without "identity" has no current version. 0.1.0 saved no "name" and no "rights". */
static void note_secret(json_t *inventory, const char *key, const json_t *top)
{
        const json_t *content = json_object_get(top, "content");
        const json_t *files = json_object_get(json_object_get(content, "rights"), "files");
        const char *name = json_str(content, "name"), *spec = json_str(content, "identity");

        if (spec)
                json_object_set_new(json_object_get(inventory, "secrets"), name ? name : key, json_string(spec));
        for (size_t i = 0; i < json_array_size(files); i++)
                note_file(inventory, json_str(json_array_get(files, i), "path"));
}

json_t *old_state_inventory(const char *dir, const char *identity)
{
        cleanup_free char *path = mem_printf("%s/" STATE_TOKENS_FILE, dir);
        cleanup_json json_t *tokens = NULL;
        const char *saved;
        json_t *inventory;
        struct stat st;

        if (lstat(dir, &st) < 0 || !S_ISDIR(st.st_mode) || st.st_uid != geteuid())
                return NULL;
        tokens = state_dir_read_json(path);
        saved = json_str(tokens, "identity");
        if (!saved || !state_identity_fits(saved, identity))
                return NULL;
        /* Only 0.3.0 and later save a fingerprint. Such a directory is in use by the configuration that it belongs to. */
        if (json_str(json_object_get(tokens, "content"), "fingerprint"))
                return NULL;
        inventory = json_pack("{s:{}, s:{}, s:s?}", "secrets", "files", "role",
                              json_str(json_object_get(tokens, "content"), "role"));
        note_each(dir, STATE_SECRET_PREFIX, note_secret, inventory);
        note_each(dir, OLD_TEMPLATE_PREFIX, note_template, inventory);
        return inventory;
}

int old_state_move(struct state *from, struct state *to)
{
        char **keys = state_list_secrets(from);
        json_t *content;
        int r = state_load_tokens(from, &content) == 0 ? state_save_tokens(to, content) : 0;

        for (size_t i = 0; keys[i]; i++) {
                if (r == 0 && state_load_secret(from, keys[i], &content) == 0)
                        r = state_save_secret(to, keys[i], content, NULL);
                mem_free(keys[i]);
        }
        mem_free(keys);
        return r < 0 ? r : state_remove_all(from);
}
