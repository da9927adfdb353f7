/* agent/agent_state.c: opens the state directory, and adopts the shared default of releases before 0.3.0. */
#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "agent/agent_origin.h"
#include "agent/agent_parts.h"
#include "agent/config/config_method.h"
#include "agent/config/swap.h"
#include "agent/render/render_config.h"
#include "agent/state/state.h"
#include "agent/template/template.h"
#include "common/fs/fs.h"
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

/* --- opening --- */

static int refuse_later_format(const char *dir)
{
        uint64_t format = 0;
        cleanup_free char *later = dir ? state_find_later_format(dir, &format) : NULL;

        if (later) {
                log_error("%s has state format %" PRIu64 ", but leasekeeperd " LEASEKEEPER_VERSION " reads format %d; "
                          "nothing was changed. Install the later version again, or move the agent's files out of %s "
                          "to start with a new "
                          "login",
                          later, format, STATE_FORMAT, dir);
                return -EPROTONOSUPPORT;
        }
        return 0;
}

/* Return: r. */
static int log_failure(const char *dir, int r)
{
        struct stat st;

        if (r == -EWOULDBLOCK)
                log_error("%s: another leasekeeperd is using this state directory; give this one its own state_dir",
                          dir);
        else if (r == -EPERM && stat(dir, &st) == 0 && st.st_uid != geteuid())
                log_error("%s belongs to user %u; start the agent as that user, change the owner of the directory, or "
                          "set another state_dir",
                          dir, (unsigned)st.st_uid);
        else if (r == -STATE_IS_OPEN)
                log_error("%s: other users can write to it, and it holds other files; set state_dir to a directory of "
                          "the agent's own",
                          dir);
        else
                log_error("%s: %s", dir, fs_strerror(r));
        return r;
}

static int open_dir(const char *dir, const char *identity, struct state **ret_state)
{
        int r = refuse_later_format(dir);

        if (r < 0)
                return r;
        r = state_open(dir, identity, ret_state);
        return r < 0 ? log_failure(dir, r) : 0;
}

static int open_subdirectory(const struct config *c, const char *identity, struct state **ret_state)
{
        int r = refuse_later_format(c->outer_state_dir);

        if (r == 0)
                r = open_dir(c->state_dir, identity, ret_state);
        if (r < 0)
                return r;
        r = state_move_down(*ret_state, c->outer_state_dir);
        if (r > 0)
                log_info("moved the state from %s to %s", c->outer_state_dir, c->state_dir);
        return r < 0 ? log_failure(c->outer_state_dir, r) : 0;
}

/* Return: 0, with the old state locked in *ret_old if this configuration is to adopt it; -errno, logged. */
static int claim_old_default(const struct config *c, const char *identity, struct state **ret_old)
{
        cleanup_json json_t *inventory = NULL;

        if (!c->old_state_dir || c->outer_state_dir || (c->state_dir && access(c->state_dir, F_OK) == 0))
                return 0;
        inventory = state_inventory(c->old_state_dir, identity);
        if (!inventory)
                return 0;
        if (belongs_to(c, inventory))
                return open_dir(c->old_state_dir, identity, ret_old);
        log_warn("the state in %s seems to belong to another configuration and is left alone; if it is this one's, set "
                 "state_dir to that directory",
                 c->old_state_dir);
        return 0;
}

static int adopt_old_default(struct agent *a, const char *identity, struct state *old)
{
        const struct config *c = a->config;
        int r = 0;

        if (!c->state_dir) {
                r = open_dir(NULL, identity, &a->state);
                if (r == 0)
                        r = state_move(old, a->state);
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

int agent_open_state(struct agent *a)
{
        cleanup_free char *identity = config_vault_identity(a->config), *warning = NULL;
        struct state *old = NULL;
        int r = claim_old_default(a->config, identity, &old);

        if (r == 0 && old)
                r = adopt_old_default(a, identity, old);
        if (r == 0 && a->config->outer_state_dir)
                r = open_subdirectory(a->config, identity, &a->state);
        else if (r == 0 && !a->state)
                r = open_dir(a->config->state_dir, identity, &a->state);
        if (r < 0)
                return r;
        if (a->config->hides_state_from_exec)
                state_keep_secrets_in_memory(a->state);
        origin_claim_state(a->config, a->state);
        warning = swap_warning(a->config->state_dir);
        if (warning)
                log_warn("%s", warning);
        return 0;
}
