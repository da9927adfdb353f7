/* agent/render/child_config.c: the exec block: the program that lives on the variables of env_template blocks. */
#include "agent/render/render_config.h"

#include <ctype.h>
#include <pwd.h>
#include <signal.h>
#include <string.h>

#include "agent/config/config_state_dir.h"
#include "common/clock.h"
#include "common/mem.h"
#include "common/name_map.h"
#include "common/parse.h"

#define KILL_AFTER_USEC (30 * USEC_PER_SEC)

void child_config_free_list(char **list)
{
        for (char **p = list; p && *p; p++)
                mem_free(*p);
        mem_free(list);
}

void child_config_read_command(struct config_reader *r, const struct hcl_node *value, void *field)
{
        char ***command = field;

        child_config_free_list(*command);
        *command = NULL;
        if (value->type != HCL_STRING) {
                config_read_list(r, value, command);
        } else if (value->text[strspn(value->text, " \t\n")]) {
                *command = mem_array(2, sizeof(char *));
                (*command)[0] = mem_strdup(value->text);
        }
        if (*command && (!**command || !***command)) {
                child_config_free_list(*command);
                *command = NULL;
        }
}

static void read_restarts(struct config_reader *r, const struct hcl_node *value, void *field)
{
        static const char *const words[] = {"never", "always"};

        *(bool *)field = config_read_choice(r, value, words, array_len(words)) == 1;
}

static void read_signal(struct config_reader *r, const struct hcl_node *value, void *field)
{
        cleanup_free char *name = mem_strdup(value->type == HCL_STRING ? value->text : "");
        int signo;

        for (char *p = name; r->compat && *p; p++)
                *p = (char)toupper((unsigned char)*p);
        signo = parse_signal(name);
        if (signo)
                *(int *)field = signo;
        else
                config_error(r, value, "\"%s\" is not a signal name; write it like \"SIGTERM\"", value->key);
}

#define AT(field) offsetof(struct child_config, field)
static const struct config_key keys[] = {
        {"command", CONFIG_KEY_BUILT, child_config_read_command, AT(command), NULL},
        {"restart_on_secret_changes", CONFIG_KEY_BUILT, read_restarts, AT(restarts), NULL},
        {"restart_stop_signal", CONFIG_KEY_BUILT, read_signal, AT(stop_signo), NULL},
        {"child_process_stdout", CONFIG_KEY_BUILT, config_read_string, AT(stdout_path), NULL},
        {"child_process_stderr", CONFIG_KEY_BUILT, config_read_string, AT(stderr_path), NULL},
        {"kill_after", CONFIG_KEY_BUILT, config_read_duration, AT(kill_usec), NULL},
        {"user", CONFIG_KEY_BUILT | CONFIG_RESTRICTS_TEMPLATE, config_read_user, AT(uid), "user owner uid run_as"},
        {"group", CONFIG_KEY_BUILT | CONFIG_RESTRICTS_TEMPLATE | CONFIG_KEY_MAY_BE_EMPTY, config_read_group, AT(gid),
         "group gid"},
};
static const struct config_schema schema = {keys, array_len(keys)};

static void read_body(struct config_reader *r, const char *label, const struct hcl_node *body, void *child)
{
        struct child_config *c = child;

        (void)label;
        if (c->where) {
                config_error(r, body, "\"exec\" appears twice; keep one block");
                return;
        }
        *c = (struct child_config){.restarts = true,
                                   .stop_signo = SIGTERM,
                                   .kill_usec = KILL_AFTER_USEC,
                                   .uid = (uid_t)-1,
                                   .gid = (gid_t)-1,
                                   .where = config_where(body)};
        if (!config_read_scope(r, CONFIG_RESTRICTS_TEMPLATE, body, &schema, "exec", c))
                r->closed_kinds |= CONFIG_RESTRICTS_TEMPLATE;
}

void child_config_read(struct config_reader *r, const struct hcl_node *value, void *config)
{
        struct renders_config *all = config_part(config, &render_part);

        config_each_body(r, value, false, NULL, read_body, &all->child);
}

/* --- what does not go together, as with Vault Agent --- */

static void check_variables(struct config_reader *r, const struct renders_config *all)
{
        cleanup_name_map struct name_map *names = name_map_new(all->len);

        for (size_t i = 0; i < all->len; i++) {
                const struct render_config *c = &all->items[i],
                                           *first = c->is_variable ? name_map_get(names, c->destination) : NULL;

                if (first)
                        config_error_at(r, c->where,
                                        "duplicate env_template \"%.100s\" (first defined at %s); remove one",
                                        c->destination, first->where);
                else if (c->is_variable)
                        name_map_put(names, c->destination, &all->items[i]);
        }
}

/* A user comes with a group of his own, where none is named. */
static void check_owner(struct config_reader *r, struct child_config *c)
{
        const struct passwd *pw = c->uid != (uid_t)-1 && r->depth == CONFIG_FULL ? getpwuid(c->uid) : NULL;

        if (c->uid == (uid_t)-1 && c->gid != (gid_t)-1)
                config_error_at(r, c->where, "exec: group requires user; add user = \"...\"");
        if (c->gid == (gid_t)-1 && pw)
                c->gid = pw->pw_gid;
        if (r->depth != CONFIG_FULL)
                return;
        if (c->uid == (uid_t)-1)
                config_hide_state_from_exec(r, c->where);
        else if (c->gid == (gid_t)-1)
                config_error_at(r, c->where, "exec: user %u has no primary group; add group = \"...\"",
                                (unsigned)c->uid);
}

static void check_child(struct config_reader *r, struct child_config *c)
{
        if (!c->command)
                config_error_at(r, c->where, "exec has no command; add command = [\"/path\", ...]");
        if (r->has_api_proxy)
                config_error_at(r, c->where, "exec and api_proxy cannot be combined; remove api_proxy");
        if (r->config->process.exit_after_auth)
                config_ignore_at(r, c->where, "exit_after_auth",
                                 "exit_after_auth is ignored: the agent exits when the exec program exits");
        if (c->stdout_path)
                config_note_output(r, c->stdout_path);
        if (c->stderr_path)
                config_note_output(r, c->stderr_path);
        check_owner(r, c);
}

void child_config_check(struct config_reader *r, struct renders_config *all)
{
        const struct render_config *file = NULL, *variable = NULL;

        for (size_t i = all->len; i-- > 0;)
                *(all->items[i].is_variable ? &variable : &file) = &all->items[i];
        r->config->process.has_child = all->child.where != NULL;
        if (all->child.where)
                check_child(r, &all->child);
        if (variable && !all->child.where)
                config_error_at(r, variable->where,
                                "env_template requires an exec block; add exec { command = [\"/path\", ...] }");
        if (all->child.where && !variable)
                config_error_at(
                        r, all->child.where,
                        "exec requires an env_template block; add env_template \"NAME\" { contents = \"...\" }");
        if (file && variable)
                config_error_at(r, file->where,
                                "template and env_template cannot be combined; run a separate agent for each");
        check_variables(r, all);
}
