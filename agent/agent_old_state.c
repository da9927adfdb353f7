/* agent/agent_old_state.c: adopts the shared default directory of releases before 0.3.0, and converts the IDs of saved actions. */
#include "agent/agent_old_state.h"

#include <errno.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "agent/agent_origin.h"
#include "agent/config/config_method.h"
#include "agent/output/target.h"
#include "agent/render/render_config.h"
#include "agent/state/old_state.h"
#include "agent/state/state.h"
#include "agent/template/template.h"
#include "common/log.h"
#include "common/mem.h"
#include "common/parse.h"
#include "common/secret.h"

#define ROLE_ID_MAX 4096

/* --- whose is the old state? It names no configuration, so its content has to tell. --- */

static bool has_other_role_id(const struct config *c, const char *saved)
{
        for (size_t i = 0; saved && i < config_auth_settings(&c->auth); i++) {
                const char *path = config_auth_file(&c->auth, i);
                cleanup_secret struct secret *text = NULL;
                const char *found;

                if (!path || strcmp(c->auth.method->settings[i].name, "role_id_file_path") != 0 ||
                    secret_read_file(path, ROLE_ID_MAX, &text) < 0)
                        continue;
                found = strstr(secret_bytes(text), saved);
                return !found || parse_is_name(found + strlen(saved), 1);
        }
        return false;
}

/* Remove the saved secrets that a template asks for. Return: does it also ask for a path that it computes? */
static bool strike_template_secrets(const struct render_config *c, json_t *paths)
{
        struct template_findings findings = {0};
        struct template *t = render_parse(c, &findings);
        size_t len = 0;
        const struct template_call *calls = t ? template_calls(t, &len) : NULL;
        bool computes = false;

        for (size_t i = 0; i < len; i++) {
                const char *path = calls[i].literals[0], *function = calls[i].function;

                if (strcmp(function, "secret") != 0 && strcmp(function, "secrets") != 0 &&
                    strcmp(function, "pkiCert") != 0)
                        continue;
                computes = computes || !path;
                if (path) {
                        size_t start = strspn(path, "/"), end = strlen(path);
                        cleanup_free char *trimmed = NULL;

                        while (end > start && path[end - 1] == '/')
                                end--;
                        trimmed = mem_strndup(path + start, end - start);
                        json_object_del(paths, trimmed);
                }
        }
        template_findings_done(&findings);
        template_free(t);
        return computes;
}

/*
 * Every saved secret belongs to a block, or to a template that has been written, so adopting the state revokes no lease of another
 * configuration. Secrets may have been added since, but then at least one saved secret must show whose state it is.
 */
static bool uses_all_saved_secrets(const struct config *c, json_t *saved)
{
        const struct renders_config *templates = config_part(c, &render_part);
        cleanup_json json_t *paths = json_object();
        bool computes = false, has_additions = false, is_empty = json_object_size(saved) == 0;
        const char *name;
        json_t *identity;

        for (size_t i = 0; i < c->secrets_len; i++) {
                const char *text = json_str(saved, c->secrets[i].name);
                struct spec *spec = text ? spec_parse(text) : NULL;
                bool same = spec && spec->path && strcmp(spec->path, c->secrets[i].spec.path) == 0;

                spec_free(spec);
                if (text && !same)
                        return false;
                has_additions = has_additions || (!text && c->secrets[i].required);
                json_object_del(saved, c->secrets[i].name);
        }
        json_object_foreach (saved, name, identity) {
                struct spec *spec;

                if (parse_is_name(name, strlen(name))) /* a block that this configuration does not have */
                        return false;
                spec = spec_parse(json_string_value(identity));
                json_object_set_new(paths, spec->path ? spec->path : "", json_true());
                spec_free(spec);
        }
        for (size_t i = 0; i < templates->len; i++) {
                const struct render_config *t = &templates->items[i];

                if (t->required && !t->is_variable && !t->is_overruled && access(t->destination, F_OK) < 0)
                        has_additions = true;
                else
                        computes = strike_template_secrets(t, paths) || computes;
        }
        return (computes || json_object_size(paths) == 0) && !(has_additions && is_empty);
}

/* No two configurations write the same file, so a recorded file decides, even if the secrets were edited since. */
static bool belongs_to(const struct config *c, json_t *inventory)
{
        const json_t *files = json_object_get(inventory, "files");

        if (json_object_size(files) > 0)
                return origin_writes_one_of(c, files);
        return !has_other_role_id(c, json_str(inventory, "role")) &&
               uses_all_saved_secrets(c, json_object_get(inventory, "secrets"));
}

bool agent_old_state_is_ours(const struct config *c, const char *identity)
{
        cleanup_json json_t *inventory = NULL;

        if (!c->old_state_dir || c->outer_state_dir || (c->state_dir && access(c->state_dir, F_OK) == 0))
                return false;
        inventory = old_state_inventory(c->old_state_dir, identity);
        if (!inventory)
                return false;
        if (belongs_to(c, inventory))
                return true;
        log_warn("the state in %s seems to belong to another configuration and is left alone; if it is this one's, set "
                 "state_dir to that directory",
                 c->old_state_dir);
        return false;
}

int agent_old_state_adopt(const struct config *c, const char *identity, struct state *old, struct state **ret_state)
{
        int r = 0;

        if (!c->state_dir) {
                r = state_open(NULL, identity, ret_state);
                if (r == 0)
                        r = old_state_move(old, *ret_state);
        } else if (rename(c->old_state_dir, c->state_dir) < 0) {
                r = -errno;
        }
        state_free(old);
        if (r < 0) {
                log_error("moving the state out of %s failed: %s; set state_dir", c->old_state_dir, strerror(-r));
                return r;
        }
        log_info("moved the state from %s to %s", c->old_state_dir, c->state_dir ? c->state_dir : "memory");
        return 0;
}

/* --- the IDs of actions --- */

/* Return: borrowed: the rest of the text; NULL if it does not have the prefix. */
static const char *after(const char *text, const char *prefix)
{
        return strncmp(text, prefix, strlen(prefix)) == 0 ? text + strlen(prefix) : NULL;
}

/* Today's IDs begin with "unit:", "signal:", or a length and a colon. This check spares the search of a large configuration. */
static bool has_old_id(const json_t *actions)
{
        for (size_t i = 0; i < json_array_size(actions); i++) {
                const char *id = json_str(json_array_get(actions, i), "id");

                if (id && id[strspn(id, "0123456789")] != ':' && !after(id, "unit:") && !after(id, "signal:"))
                        return true;
        }
        return false;
}

/* Return: the index of the first such action; the size of the array if there is none. */
static size_t find_action(const json_t *actions, enum action_role role, const char *id)
{
        for (size_t i = 0; i < json_array_size(actions); i++) {
                const json_t *action = json_array_get(actions, i);
                const char *saved_id = json_str(action, "id");
                uint64_t saved_role;

                if (saved_id && strcmp(saved_id, id) == 0 && json_u64(action, "role", &saved_role) &&
                    saved_role == role)
                        return i;
        }
        return json_array_size(actions);
}

static void set_id(json_t *action, const char *id)
{
        json_object_set_new(action, "id", json_string_nocheck(id));
}

/* Releases up to 0.3.0 saved only that a template's command was pending. */
static void convert_command(json_t *actions, char *const *command)
{
        json_t *action = json_array_get(actions, find_action(actions, ACTION_COMMAND, OLD_UNNAMED_ACTION));
        cleanup_free char *id = command ? action_id(command) : NULL;

        if (action && id)
                set_id(action, id);
}

/* Releases up to 0.4.0 saved a hook under the text that is shown for it. Those up to 0.3.0 saved a template's hooks as one. */
static void convert_hooks(json_t *actions, const struct config_hooks *hooks)
{
        size_t unnamed_index = find_action(actions, ACTION_HOOK, OLD_UNNAMED_ACTION);
        json_t *unnamed = json_array_get(actions, unnamed_index);
        bool is_split = false;

        for (size_t i = 0; i < hooks->len; i++) {
                const struct config_hook *hook = &hooks->items[i];
                cleanup_free char *id = NULL;
                json_t *action;

                if (hook->on_failure)
                        continue;
                action = json_array_get(actions, find_action(actions, ACTION_HOOK, hook->text));
                if (!action && unnamed) {
                        action = json_copy(unnamed);
                        json_array_append_new(actions, action);
                        is_split = true;
                }
                id = hook_id(hook);
                if (action)
                        set_id(action, id);
        }
        if (is_split)
                json_array_remove(actions, unnamed_index);
}

static void convert_secret(const struct config *c, const char *name, json_t *actions)
{
        for (size_t i = 0; i < c->secrets_len; i++)
                if (strcmp(c->secrets[i].name, name) == 0)
                        convert_hooks(actions, &c->secrets[i].hooks);
}

/* If several templates have the destination, the last one writes it. */
static void convert_template(const struct config *c, const char *destination, json_t *actions)
{
        const struct renders_config *templates = config_part(c, &render_part);

        for (size_t i = templates->len; i-- > 0;) {
                if (strcmp(templates->items[i].destination, destination) != 0)
                        continue;
                convert_command(actions, templates->items[i].command);
                convert_hooks(actions, &templates->items[i].hooks);
                return;
        }
}

void agent_old_state_convert_record(const struct config *c, const char *key, json_t *record)
{
        const char *name = after(key, "secret:"), *destination = after(key, "template:");
        json_t *actions = json_object_get(record, "actions");

        if (!has_old_id(actions))
                return;
        if (name)
                convert_secret(c, name, actions);
        else if (destination)
                convert_template(c, destination, actions);
}
