/* agent/config/config_hook.c: on_change and on_failure blocks: what is run when there is another version, or none can be got. */
#include <string.h>
#include <unistd.h>

#include "agent/config/config_read.h"
#include "agent/runner/runner_unit.h"
#include "agent/config/config_walk.h"
#include "common/buf.h"
#include "common/clock.h"
#include "common/fs/fs.h"
#include "common/mem.h"
#include "common/parse.h"

#define AT(field) offsetof(struct config_hook, field)

static void read_signal(struct config_reader *r, const struct hcl_node *value, void *field)
{
        cleanup_free char *name = NULL;
        int *signo = field;

        config_read_string(r, value, &name);
        if (!name)
                return;
        *signo = parse_signal(name);
        if (*signo == 0)
                config_error(r, value, "unknown signal \"%.20s\"; write it like \"HUP\"", name);
}

static void read_action(struct config_reader *r, const struct hcl_node *value, void *field)
{
        int i = config_read_choice(r, value, runner_actions, runner_actions_len);

        if (i >= 0)
                *(const char **)field = runner_actions[i];
}

static const struct config_key change_keys[] = {
        {"exec", CONFIG_KEY_BUILT, config_read_list, AT(argv), NULL},
        {"timeout", CONFIG_KEY_BUILT, config_read_duration, AT(timeout_usec), NULL},
        {"signal", CONFIG_KEY_BUILT, read_signal, AT(signo), NULL},
        {"pid_file", CONFIG_KEY_BUILT, config_read_string, AT(pid_file), NULL},
        {"unit", CONFIG_KEY_BUILT, config_read_string, AT(unit), NULL},
        {"action", CONFIG_KEY_BUILT, read_action, AT(action), NULL},
};
static const struct config_schema change_schema = {change_keys, array_len(change_keys)};
static const struct config_schema failure_schema = {change_keys, 2}; /* exec, timeout */

static char *text_of(const struct config_hook *h)
{
        struct buf b = BUF_INIT;

        if (h->unit)
                buf_printf(&b, "%s of %s", h->action, h->unit);
        else if (h->pid_file)
                buf_printf(&b, "signal %s to %s", h->signo ? sigabbrev_np(h->signo) : "?", h->pid_file);
        for (char **arg = h->argv; arg && *arg; arg++)
                buf_printf(&b, "%s%s", b.len > 0 ? " " : "", *arg);
        return buf_take(&b);
}

static void check_exec(struct config_reader *r, const struct hcl_node *body, const char *title,
                       const struct config_hook *h)
{
        const struct hcl_node *at = config_member(body, "exec");
        const char *program = h->argv[0];

        if (!*program || (strchr(program, '/') && *program != '/'))
                config_error(r, at, "%s: exec begins with \"%.100s\"; use the program's absolute path", title, program);
        else if (*program == '/' && r->depth == CONFIG_FULL && access(program, X_OK) < 0)
                config_warn(r, at, "%s: %.100s does not exist or is not executable; correct the path", title, program);
}

static void check_pid_file(struct config_reader *r, const struct hcl_node *body, const struct config_hook *h)
{
        cleanup_free char *where = config_where(config_member(body, "pid_file"));

        (void)config_check_path(r, where, "pid_file", h->pid_file);
        config_walk_input(r, where, "pid_file", h->pid_file, FS_FOLLOW | FS_TRUST_OWNER);
}

/* Return: does it say one thing, and all of it? */
static bool is_whole(const struct config_hook *h)
{
        bool signals = h->signo || h->pid_file;

        if ((h->argv != NULL) + signals + (h->unit != NULL) != 1 || (h->action && !h->unit))
                return false;
        return !signals || (h->signo && h->pid_file);
}

static void read_hook(struct config_reader *r, const struct hcl_node *body, struct config_hooks *hooks, bool on_failure)
{
        struct config_hook h = {.on_failure = on_failure, .timeout_usec = 30 * USEC_PER_SEC};
        const char *title = on_failure ? "on_failure" : "on_change";
        size_t before = r->findings->len;

        config_read_members(r, body, on_failure ? &failure_schema : &change_schema, title, &h);
        if (h.timeout_usec < USEC_PER_SEC)
                config_error(r, config_member(body, "timeout"), "%s: timeout is less than 1s; raise it", title);
        if (!is_whole(&h) && r->findings->len == before)
                config_error(r, body, "%s must specify exactly one action; write %s", title,
                             on_failure ? "exec = [\"/path\", ...]"
                                        : "exec = [\"/path\", ...], or signal with pid_file, or unit");
        else if (h.argv)
                check_exec(r, body, title, &h);
        else if (h.pid_file)
                check_pid_file(r, body, &h);
        else if (h.unit && (!strchr(h.unit, '.') || !parse_is_printable(h.unit)))
                config_error(r, config_member(body, "unit"),
                             "%s: unit \"%.100s\" has no type suffix; write it like nginx.service", title, h.unit);
        h.has_default_action = h.unit && !h.action;
        if (h.has_default_action)
                h.action = runner_actions[0];
        h.text = text_of(&h);
        hooks->items = mem_resize(hooks->items, hooks->len + 1, sizeof(*hooks->items));
        hooks->items[hooks->len++] = h;
}

static void on_change(struct config_reader *r, const char *label, const struct hcl_node *body, void *hooks)
{
        (void)label;
        read_hook(r, body, hooks, false);
}

static void on_failure(struct config_reader *r, const char *label, const struct hcl_node *body, void *hooks)
{
        (void)label;
        read_hook(r, body, hooks, true);
}

void config_read_on_change(struct config_reader *r, const struct hcl_node *value, void *hooks)
{
        config_each_body(r, value, false, NULL, on_change, hooks);
}

void config_read_on_failure(struct config_reader *r, const struct hcl_node *value, void *hooks)
{
        config_each_body(r, value, false, NULL, on_failure, hooks);
}

void config_hooks_done(struct config_hooks *hooks)
{
        for (size_t i = 0; i < hooks->len; i++) {
                struct config_hook *h = &hooks->items[i];

                for (char **arg = h->argv; arg && *arg; arg++)
                        mem_free(*arg);
                mem_free(h->argv);
                mem_free(h->pid_file);
                mem_free(h->unit);
                mem_free(h->text);
        }
        mem_free(hooks->items);
}
