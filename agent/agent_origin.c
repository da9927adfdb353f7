/* agent/agent_origin.c: keeps a configuration from cleaning up after another one that used the same state_dir. */
#include "agent/agent_origin.h"

#include <string.h>

#include "agent/render/render_config.h"
#include "agent/state/records.h"
#include "agent/state/state.h"
#include "common/log.h"
#include "common/mem.h"

bool origin_writes_one_of(const struct config *c, const json_t *files)
{
        const struct renders_config *templates = config_part(c, &render_part);

        for (size_t i = 0; i < templates->len; i++)
                if (json_object_get(files, templates->items[i].destination))
                        return true;
        for (size_t i = 0; i < c->secrets_len; i++)
                for (size_t j = 0; j < c->secrets[i].outputs_len; j++)
                        if (json_object_get(files, c->secrets[i].outputs[j].path))
                                return true;
        return false;
}

/* A variable that only one of them uses shows no more than an edit. */
static bool differs(const json_t *saved, json_t *origin)
{
        const char *key;
        json_t *digest;

        json_object_foreach (origin, key, digest) {
                const json_t *before = json_object_get(saved, key);

                if (before && !json_equal(before, digest))
                        return true;
        }
        return false;
}

/* A configuration that has only moved, or whose variable has changed, still writes some of its files. */
static bool is_another_configurations(const struct config *c, struct state *st)
{
        cleanup_json json_t *saved = state_load_origin(st), *files = NULL;

        if (!differs(saved, c->origin))
                return false;
        files = records_list_files(c->state_dir);
        return json_object_size(files) > 0 && !origin_writes_one_of(c, files);
}

static bool has_block_for(const struct config *c, struct state *st, const char *key)
{
        for (size_t i = 0; i < c->secrets_len; i++) {
                cleanup_free char *identity = NULL;
                cleanup_json json_t *saved = NULL;

                if (strcmp(c->secrets[i].name, key) != 0)
                        continue;
                if (state_load_secret(st, key, &saved) < 0 || !json_str(saved, "identity"))
                        return false;
                identity = spec_identity(&c->secrets[i].spec);
                return strcmp(json_str(saved, "identity"), identity) == 0;
        }
        return false;
}

static void forget_other_secrets(const struct config *c, struct state *st)
{
        cleanup_free char **keys = state_list_secrets(st);

        for (size_t i = 0; keys[i]; i++) {
                if (!has_block_for(c, st, keys[i]))
                        (void)state_remove_secret(st, keys[i]);
                mem_free(keys[i]);
        }
}

/* The login stays, because it may be this configuration's only one. The journal goes last, so an interrupted start repeats this. */
void origin_claim_state(const struct config *c, struct state *st)
{
        if (!c->state_dir)
                return;
        if (is_another_configurations(c, st)) {
                log_warn("%s was last used with other -config paths or variables, and for other files; those files and "
                         "their leases are left alone. Give each configuration its own state_dir, and delete the files "
                         "that are no longer needed",
                         c->state_dir);
                state_mark_inherited(st);
                forget_other_secrets(c, st);
                state_remove_proxy(st);
                (void)state_dir_remove(c->state_dir, STATE_JOURNAL_FILE);
        }
        state_save_origin(st, c->origin);
}
