/*
 * tests/sim/test_histories.c: runs the whole agent through random histories of reloads, restarts, rotations and failures.
 *
 * The test observes only files, program runs and Vault's leases, and checks two properties (LEASES.md, rules 3, 10 and 14):
 *
 * - Safety: a lease that a file or a program uses is never revoked, and never expires while it could be renewed.
 * - Cleanup: once all failures have ended, every file and program is up to date and no other lease is alive.
 *
 * SIM_SEEDS=3000 sets the number of histories. SIM_SEED=7 runs one, and SIM_TRACE=1 adds the agent's log.
 */
#include <errno.h>
#include <setjmp.h>
#include <signal.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/syscall.h>
#include <unistd.h>

#include <cmocka.h>

#include "agent/config/config_flags.h"
#include "agent/store/store.h"
#include "common/json/json.h"
#include "common/mem.h"
#include "tests/sim/history.h"
#include "tests/sim/world.h"
#include "tests/sim/world_runner.h"

#define SEEDS       30
#define STEPS       30
#define TEMPLATES   3
#define BLOCKS      2
#define OUTPUTS     (TEMPLATES + BLOCKS)
#define ACTIONS     2 /* per output */
#define PLAIN       3 /* Number of paths that are read. The next path takes another secret's user as a parameter. */
#define TEXT_MAX    64
#define LEASE_S     600
#define RECOVERY_S  70 /* After an outage, a renewal may be backing off for a tenth of the TTL. */
#define TOKEN_MAX_S 2400
#define REVOKE      "sys/leases/revoke"

/* A program is named by one letter. Each output has three of its own, and one failure hook. */
#define OWN_PROGRAM(output, n) ((char)('a' + 3 * (output) + (n)))
#define PAGER(output)          ((char)('A' + (output)))
#define SHARED_COMMAND         's'
#define CHILD                  'x' /* or 'y' */

static const char *const paths[] = {"database/creds/a", "database/creds/b", "database/creds/c", "ssh/creds/n"};
static const char *const file_names[OUTPUTS] = {"t0", "t1", "t2", "f0", "f1"};

enum action_kind { NO_ACTION, COMMAND, HOOK };

struct action_config {
        enum action_kind kind;
        char program;
};

/* A template (an env_template if the history has a child), or a secret block. */
struct output_config {
        bool exists;
        struct action_config action[ACTIONS]; /* Only the first can be a command. */
        bool has_pager;
        /* templates */
        unsigned names; /* one bit per path */
        bool is_nested; /* The first secret is a parameter of another. */
        unsigned gate;  /* When it reads its input file: 0: never, 1: first, 2: after one secret, 3: last. */
        unsigned wait_s;
        /* secret blocks */
        unsigned path;
        bool has_file;
};

struct setup {
        struct output_config output[OUTPUTS];
        char child; /* 0: there is no exec block */
        bool child_restarts;
};

struct content {
        unsigned serial; /* Counts the writes of all files. 0: no file has been written. */
        char text[TEXT_MAX];
};

/* What the program behind an action uses. */
struct action {
        struct action_config config;
        struct content applied; /* The file when the last successful run started; before that, the first file. */
        struct content running; /* The file when the current run started. */
        const void *run;
        bool was_interrupted; /* since the last successful run */
};

struct output {
        struct action action[ACTIONS];
        unsigned serial; /* of the last write */
        bool writes_fail;
        bool is_overwritten;
        unsigned overwrites;
        bool lacks_input;
};

static struct {
        struct setup edited, loaded; /* The configuration being prepared, and the one that the agent has. */
        struct output output[OUTPUTS];
        unsigned writes;
        const void *child_run;
        char child_env[TEMPLATES][TEXT_MAX];
        bool is_compat;
        double failing_s; /* when a program was first made to fail; 0: never */
        bool has_other_role;
        double outage_end_s;
        struct {
                unsigned blocks; /* One bit for each secret block that may have issued it. */
                bool is_removed; /* Its block was removed, so it is revoked even if it is in use (rule 14). */
        } lease[array_len(world.lease)];
        unsigned leases;
} h;

static bool is_block(unsigned o)
{
        return o >= TEMPLATES;
}

static bool has_file(const struct setup *s, unsigned o)
{
        return s->output[o].exists && (is_block(o) ? s->output[o].has_file : !s->child);
}

/* --- observing files and programs --- */

static struct content read_output(unsigned o)
{
        cleanup_free char *text = world_read(file_names[o]);
        struct content c = {.serial = h.output[o].serial};

        snprintf(c.text, sizeof(c.text), "%s", text && !h.output[o].is_overwritten ? text : "");
        return c;
}

static void on_written(unsigned o)
{
        struct output *out = &h.output[o];

        out->serial = ++h.writes;
        out->is_overwritten = false;
        for (unsigned a = 0; a < ACTIONS; a++)
                if (out->action[a].config.kind != NO_ACTION && out->action[a].applied.serial == 0)
                        out->action[a].applied = read_output(o);
}

/* The agent replaces a file by renaming. Intercepting that call shows every write and can make one fail. */
int renameat(int old_fd, const char *old_name, int new_fd, const char *new_name)
{
        unsigned o = 0;
        int r;

        while (o < OUTPUTS && strcmp(new_name, file_names[o]) != 0)
                o++;
        if (o < OUTPUTS && h.output[o].writes_fail) {
                errno = ENOSPC;
                return -1;
        }
        r = (int)syscall(SYS_renameat2, old_fd, old_name, new_fd, new_name, 0);
        if (r == 0 && o < OUTPUTS)
                on_written(o);
        return r;
}

static void *on_action_begin(const struct program *p)
{
        void *run = mem_new(1);

        for (unsigned o = 0; o < OUTPUTS; o++) {
                for (struct action *a = h.output[o].action; a < h.output[o].action + ACTIONS; a++) {
                        if (a->config.kind == NO_ACTION || p != &programs[(int)a->config.program])
                                continue;
                        a->run = run;
                        a->running = read_output(o);
                }
        }
        return run;
}

/* run NULL ends all runs. */
static void end_run(const void *run, bool succeeded)
{
        for (unsigned o = 0; o < OUTPUTS; o++) {
                for (struct action *a = h.output[o].action; a < h.output[o].action + ACTIONS; a++) {
                        if (run && a->run != run)
                                continue;
                        if (succeeded && a->running.serial > 0)
                                a->applied = a->running;
                        a->was_interrupted = !succeeded && (a->was_interrupted || (!run && a->run));
                        a->run = NULL;
                        a->running = (struct content){0};
                }
        }
        if (!run || run == h.child_run) {
                h.child_run = NULL;
                memset(h.child_env, 0, sizeof(h.child_env));
        }
}

static void on_program_end(const struct program *p, const void *run)
{
        end_run(run, p->exit_code == 0);
}

static void on_program_drop(const struct program *p, const void *run)
{
        (void)p;
        end_run(run, false);
}

static void *on_child_begin(const struct program *p)
{
        void *run = mem_new(1);

        if (h.child_run)
                fault("a second child was started");
        h.child_run = run;
        for (const char *const *entry = p->env; *entry; entry++)
                if (strncmp(*entry, "SIM_V", 5) == 0)
                        snprintf(h.child_env[(*entry)[5] - '0'], TEXT_MAX, "%s", *entry + strlen("SIM_V0="));
        return run;
}

/* --- safety --- */

/* The user of lease N is "uN", counted from 1. */
static bool contains(const char *text, unsigned lease)
{
        for (const char *user = strchr(text, 'u'); user; user = strchr(user + 1, 'u'))
                if (strtoul(user + 1, NULL, 10) == lease + 1)
                        return true;
        return false;
}

struct users {
        struct content file[OUTPUTS];
        char name[64];
};

static void users_read(struct users *ret)
{
        for (unsigned o = 0; o < OUTPUTS; o++)
                ret->file[o] = has_file(&h.loaded, o) ? read_output(o) : (struct content){0};
}

/* Returns a description of one user of the lease, or NULL. */
static const char *user_of(struct users *u, unsigned lease)
{
        *u->name = '\0';
        for (unsigned o = 0; o < OUTPUTS && !*u->name; o++) {
                if (contains(u->file[o].text, lease))
                        append(u->name, "file %s", file_names[o]);
                else if (!is_block(o) && contains(h.child_env[o], lease))
                        append(u->name, "the child");
                for (const struct action *a = h.output[o].action; a < h.output[o].action + ACTIONS && !*u->name; a++)
                        if (contains(a->applied.text, lease) || contains(a->running.text, lease))
                                append(u->name, "%s %c of %s", contains(a->applied.text, lease) ? "program" : "running",
                                       a->config.program, file_names[o]);
        }
        return *u->name ? u->name : NULL;
}

static bool lives_at(unsigned lease, unsigned path)
{
        return world_lease_lives(&world.lease[lease]) && strcmp(world.lease[lease].path, paths[path]) == 0;
}

static unsigned live_at(unsigned path)
{
        unsigned n = 0;

        for (unsigned i = 0; i < world.leases; i++)
                n += lives_at(i, path);
        return n;
}

static void record_leases(void)
{
        for (; h.leases < world.leases; h.leases++)
                for (unsigned o = TEMPLATES; o < OUTPUTS; o++)
                        if (h.loaded.output[o].exists &&
                            strcmp(paths[h.loaded.output[o].path], world.lease[h.leases].path) == 0)
                                h.lease[h.leases].blocks |= 1U << o;
}

static void require_unused(unsigned lease, const char *event)
{
        struct users users;

        users_read(&users);
        if (!h.lease[lease].is_removed && user_of(&users, lease))
                fault("u%u %s while %s uses it", lease + 1, event, users.name);
}

static bool is_outage(void)
{
        return world.away || world.sealed;
}

static bool can_renew(void)
{
        return !is_outage() && world.now_s > h.outage_end_s + RECOVERY_S;
}

/*
 * Returns when the lease expires unless the agent renews it or its token, or FOREVER_S if no renewal is expected.
 * A token that has been replaced is not renewed (rule 6).
 */
static double renewal_deadline_s(const struct world_lease *l)
{
        const struct world_token *t = &world.token[l->token - 1];

        if (!world_lease_lives(l))
                return FOREVER_S;
        if (t->end_s < l->end_s)
                return t->end_s < t->max_end_s - 1 && l->token == world.tokens ? t->end_s : FOREVER_S;
        return l->end_s < l->max_end_s - 1 ? l->end_s : FOREVER_S;
}

/* Vault reports whole seconds, so the agent may take a lease for expired slightly early and revoke it. */
static void on_revoke(unsigned lease)
{
        const struct world_lease *l = &world.lease[lease];
        bool is_expiring = l->end_s < world.now_s + 2 || world.token[l->token - 1].end_s < world.now_s + 2;

        record_leases();
        if (!is_expiring || (can_renew() && renewal_deadline_s(l) < FOREVER_S))
                require_unused(lease, "is revoked");
}

/* Lets time pass, and stops just before each expiry to see whether the lease is in use. */
static void pass(double seconds)
{
        const double margin_s = 0.01, end_s = world.now_s + seconds;

        do {
                double next_s = end_s < world.now_s + LEASE_S / 4.0 ? end_s : world.now_s + LEASE_S / 4.0;

                for (unsigned i = 0; i < world.leases; i++) {
                        double check_s = renewal_deadline_s(&world.lease[i]) - margin_s;

                        if (check_s > world.now_s + margin_s / 2 && check_s < next_s)
                                next_s = check_s;
                }
                world_run_for(next_s - world.now_s);
                record_leases();
                for (unsigned i = 0; i < world.leases && can_renew(); i++)
                        if (renewal_deadline_s(&world.lease[i]) < world.now_s + 2 * margin_s)
                                require_unused(i, "expires");
        } while (world.now_s < end_s - 1e-6);
}

/* --- the configuration --- */

static char *template_text_new(unsigned t)
{
        const struct output_config *c = &h.edited.output[t];
        cleanup_free char *gate = mem_printf("{{ file `%s/in%u` }}", world.dir, t);
        char text[1024] = "";
        bool is_first = true;

        append(text, "%s", c->gate == 1 ? gate : "");
        for (unsigned p = 0; p < PLAIN; p++) {
                if (!(c->names & 1U << p))
                        continue;
                append(text, "{{ with secret `%s` }}{{ .Data.username }};", paths[p]);
                if (is_first && c->is_nested)
                        append(text,
                               "{{ with secret `%s` (print `for=` .Data.username) }}{{ .Data.username }};{{ end }}",
                               paths[PLAIN]);
                append(text, "{{ end }}%s", is_first && c->gate == 2 ? gate : "");
                is_first = false;
        }
        return mem_printf("%s%s.", text, c->gate == 3 ? gate : "");
}

static char *block_text_new(unsigned o)
{
        const struct output_config *c = &h.edited.output[o];
        cleanup_free char *contents = is_block(o) ? NULL : template_text_new(o);
        char text[2048] = "";

        if (!is_block(o) && h.edited.child)
                return mem_printf("env_template \"SIM_V%u\" { contents = \"%s\" }\n", o, contents);
        if (is_block(o))
                append(text, "secret \"b%u\" {\n path = \"%s\"\n", o - TEMPLATES, paths[c->path]);
        else
                append(text, "template {\n destination = \"%s/%s\"\n perms = \"0600\"\n contents = \"%s\"\n", world.dir,
                       file_names[o], contents);
        if (is_block(o) && history_delay_s() > 0)
                append(text, "deliver_after = %u\n", history_delay_s());
        if (c->has_file)
                append(text, "file \"%s/%s\" { format = \"raw\"  field = \"username\" }\n", world.dir, file_names[o]);
        for (const struct action_config *a = c->action; a < c->action + ACTIONS; a++)
                if (a->kind != NO_ACTION)
                        append(text, a->kind == HOOK ? "on_change { exec = [\"%c\"] }\n" : "command = [\"%c\"]\n",
                               a->program);
        if (c->has_pager)
                append(text, "on_failure { exec = [\"%c\"] }\n", PAGER(o));
        if (c->wait_s > 0)
                append(text, "wait { min = \"%us\" }\n", c->wait_s);
        return mem_printf("%s}\n", text);
}

static void write_config(void)
{
        char all[8192] = "on_hup = \"reload\"\n";

        for (unsigned o = 0; o < OUTPUTS; o++) {
                cleanup_free char *text = h.edited.output[o].exists ? block_text_new(o) : NULL;

                append(all, "%s", text ? text : "");
        }
        if (h.edited.child)
                append(all, "exec {\n command = [\"%c\"]\n restart_on_secret_changes = \"%s\"\n}\n", h.edited.child,
                       h.edited.child_restarts ? "always" : "never");
        /* A configuration without any output is refused. */
        append(all, "secret \"kv\" { path = \"kv/a\"  file \"%s/kv\" { } }\n", world.dir);
        world_config(all);
}

static int find_action(const struct output_config *c, const struct action_config *wanted)
{
        for (int a = 0; a < ACTIONS; a++)
                if (c->action[a].kind == wanted->kind && c->action[a].program == wanted->program)
                        return a;
        return -1;
}

/* A new action notifies the program that a removed one did, whatever their kinds. Otherwise its program has the current file. */
static void load_actions(unsigned o)
{
        const struct output_config *before = &h.loaded.output[o], *after = &h.edited.output[o];
        struct output *out = &h.output[o], old = *out;
        struct content inherited = read_output(o);

        for (unsigned a = 0; a < ACTIONS; a++)
                if (before->action[a].kind != NO_ACTION && find_action(after, &before->action[a]) < 0 &&
                    old.action[a].applied.serial <= inherited.serial)
                        inherited = old.action[a].applied;
        for (unsigned a = 0; a < ACTIONS; a++) {
                int kept = find_action(before, &after->action[a]);

                if (after->action[a].kind == NO_ACTION)
                        out->action[a] = (struct action){0};
                else if (kept >= 0)
                        out->action[a] = old.action[kept];
                else
                        out->action[a] = (struct action){.config = after->action[a], .applied = inherited};
        }
}

/* Call this just before the agent reads the configuration. */
static void load_config(void)
{
        record_leases();
        for (unsigned o = 0; o < OUTPUTS; o++) {
                load_actions(o);
                if (h.edited.output[o].exists || !h.loaded.output[o].exists)
                        continue;
                h.output[o].serial = 0;
                if (!is_block(o))
                        remove_file(file_names[o]);
                for (unsigned i = 0; i < world.leases; i++)
                        h.lease[i].is_removed |= (h.lease[i].blocks & 1U << o) != 0;
        }
        h.loaded = h.edited;
        write_config();
}

static void edit_actions(unsigned o)
{
        struct output_config *c = &h.edited.output[o];
        struct action_config *first = &c->action[0];

        if (!is_block(o) && h.edited.child)
                return;
        if (is_block(o))
                first->kind = c->has_file && draw(3) == 0 ? NO_ACTION : HOOK;
        else
                first->kind = draw(3) ? COMMAND + draw(2) : NO_ACTION;
        first->program = first->kind == COMMAND && draw(3) == 0 ? SHARED_COMMAND : OWN_PROGRAM(o, draw(2));
        c->action[1] = (struct action_config){.kind = draw(4) ? NO_ACTION : HOOK, .program = OWN_PROGRAM(o, 2)};
        c->has_pager = draw(2);
}

static void note_output(unsigned o)
{
        static const char *const gates[] = {"", ", input first", ", input second", ", input last"};
        const struct output_config *c = &h.edited.output[o];
        char text[160] = "";

        if (is_block(o))
                append(text, "block of %s%s", paths[c->path], c->has_file ? "" : " without a file");
        else
                append(text, "names %s%s%s%s%s, wait %u", c->names & 1 ? "a" : "", c->names & 2 ? "b" : "",
                       c->names & 4 ? "c" : "", c->is_nested ? ", nested" : "", gates[c->gate], c->wait_s);
        for (const struct action_config *a = c->action; a < c->action + ACTIONS; a++)
                if (a->kind != NO_ACTION)
                        append(text, ", %s %c", a->kind == HOOK ? "hook" : "command", a->program);
        note("  %s: %s%s", file_names[o], c->exists ? text : "removed", c->has_pager ? ", on_failure" : "");
}

static void edit_template(unsigned t)
{
        struct output_config *c = &h.edited.output[t];
        bool is_new = !c->exists;
        unsigned what = draw(8);

        c->exists = true;
        if (is_new || what < 3) {
                c->names = draw(1 << PLAIN);
                c->is_nested = draw(4) == 0;
                c->gate = draw(2) ? draw(4) : 0;
        }
        if (is_new || (what >= 3 && what <= 5))
                edit_actions(t);
        if ((is_new || what == 6) && !h.edited.child)
                c->wait_s = draw(3) ? 0 : 5 + 45 * draw(2);
        if (!is_new && what == 7 && (t > 0 || !h.edited.child)) /* An exec block needs one variable. */
                *c = (struct output_config){0};
        note_output(t);
}

static void edit_block(unsigned o)
{
        struct output_config *c = &h.edited.output[o];
        bool is_new = !c->exists;
        unsigned what = draw(4);

        c->exists = true;
        if (is_new)
                c->has_file = h.loaded.output[o].exists ? h.loaded.output[o].has_file : draw(4) > 0;
        if (is_new || what == 0)
                c->path = draw(PLAIN);
        if (is_new || what == 1 || what == 2)
                edit_actions(o);
        if (!is_new && what == 3)
                *c = (struct output_config){0};
        note_output(o);
}

static void edit_child(void)
{
        h.edited.child = (char)(CHILD + draw(2));
        h.edited.child_restarts = draw(4) > 0;
        note("  exec %c, restart %s", h.edited.child, h.edited.child_restarts ? "always" : "never");
}

static void edit_config(void)
{
        if (h.edited.child && draw(5) == 0)
                edit_child();
        else if (draw(3) == 0)
                edit_block(TEMPLATES + draw(BLOCKS));
        else
                edit_template(draw(TEMPLATES));
}

/* --- the steps of a history --- */

static void set_input(unsigned t, bool exists)
{
        cleanup_free char *name = mem_printf("in%u", t);

        h.output[t].lacks_input = !exists;
        if (exists)
                world_file(name, "-");
        else
                remove_file(name);
}

static void step_input(void)
{
        unsigned t = draw(TEMPLATES);

        note("the input file of t%u is %s", t, h.output[t].lacks_input ? "back" : "deleted");
        set_input(t, h.output[t].lacks_input);
}

static bool is_block_without_hooks(const struct setup *c, unsigned o)
{
        return is_block(o) && has_file(c, o) && c->output[o].action[0].kind == NO_ACTION &&
               c->output[o].action[1].kind == NO_ACTION;
}

static void step_reload(void)
{
        const struct setup before = h.loaded;

        note("reload");
        for (unsigned n = draw(3); n > 0; n--)
                edit_config();
        load_config();
        world_signal(SIGHUP);
        /* A reload retries a failed write before it adds a block's first hook, which then waits for the next version. */
        for (unsigned o = 0; o < OUTPUTS; o++)
                for (unsigned a = 0; a < ACTIONS && is_block_without_hooks(&before, o) && has_file(&h.loaded, o); a++)
                        if (h.loaded.output[o].action[a].kind == HOOK)
                                h.output[o].action[a].applied = read_output(o);
}

/* The agent does not repeat an action that two stops have interrupted, because the action may be their cause. */
static bool would_interrupt_again(void)
{
        for (unsigned o = 0; o < OUTPUTS; o++)
                for (const struct action *a = h.output[o].action; a < h.output[o].action + ACTIONS; a++)
                        if (a->run && a->was_interrupted)
                                return true;
        return false;
}

static void step_restart(void)
{
        if (would_interrupt_again())
                return;
        note("kill");
        world_kill();
        end_run(NULL, false);
        if (draw(2))
                step_input();
        pass(draw(20));
        note("start");
        if (draw(3) == 0)
                edit_config();
        load_config();
        world_start();
}

static void step_rotate(void)
{
        unsigned which = draw(PLAIN + 3);

        note("rotate %s", which < PLAIN ? paths[which] : "all");
        if (which < PLAIN)
                (void)world_rotate(paths[which]);
        else
                world_signal(SIGUSR1);
}

/* A program that hangs is killed after 30 s and has failed. */
static void step_program(void)
{
        static const struct program ways[] = {{0}, {.takes_s = 20}, {.exit_code = 1}, {.takes_s = 30, .exit_code = 1}};
        const struct program *way = &ways[draw(array_len(ways))];
        unsigned o = draw(OUTPUTS);
        const struct action_config *a = &h.loaded.output[o].action[draw(4) == 0];
        char name = (char)(a->kind == NO_ACTION || draw(5) == 0 ? PAGER(o) : a->program);

        programs[(int)name].takes_s = way->takes_s;
        programs[(int)name].exit_code = way->exit_code;
        if (way->exit_code != 0 && h.failing_s == 0)
                h.failing_s = world.now_s;
        note("program %c takes %u s and %s", name, way->takes_s, way->exit_code ? "fails" : "succeeds");
}

static void step_path(void)
{
        struct world_path *p = world_at(paths[draw(array_len(paths))]);

        p->status = p->status ? 0 : draw(2) ? 500 : 400;
        note("%s responds with %d", p->path, p->status ? p->status : 200);
}

static void step_revocation(void)
{
        struct world_path *p = world_at(REVOKE);

        p->status = p->status ? 0 : draw(2) ? 403 : 500;
        note("%s responds with %d", p->path, p->status ? p->status : 204);
}

static void step_writes(void)
{
        unsigned o = draw(OUTPUTS);

        h.output[o].writes_fail = !h.output[o].writes_fail;
        note("writes to %s %s", file_names[o], h.output[o].writes_fail ? "fail" : "succeed");
}

static void step_damage(void)
{
        unsigned o = draw(OUTPUTS);
        bool overwrites = draw(2);

        if (!has_file(&h.loaded, o) || h.output[o].serial == 0)
                return;
        /* The change would count as the program's own. A block's hooks also cover the templates that use its secret. */
        for (unsigned other = 0; other < OUTPUTS; other++) {
                bool covers =
                        is_block(other) && !is_block(o) && h.loaded.output[o].names & 1U << h.loaded.output[other].path;

                for (unsigned a = 0; a < ACTIONS && (other == o || covers); a++)
                        if (h.output[other].action[a].run)
                                return;
        }
        note("%s is %s", file_names[o], overwrites ? "overwritten" : "deleted");
        remove_file(file_names[o]);
        if (overwrites)
                world_file(file_names[o], "?");
        h.output[o].is_overwritten = overwrites;
        h.output[o].overwrites += overwrites;
}

static void step_token(void)
{
        if (draw(3) == 0) {
                note("an operator revokes all tokens");
                world_revoke_tokens();
                return;
        }
        h.has_other_role = !h.has_other_role;
        note("the role ID changes; reload");
        world_file("role-id", h.has_other_role ? "other" : "role");
        world_signal(SIGHUP);
}

static void end_outage(void)
{
        note("Vault is back");
        world.away = world.sealed = false;
        h.outage_end_s = world.now_s;
}

static void step_outage(void)
{
        if (is_outage())
                return;
        world.sealed = draw(2);
        world.away = !world.sealed;
        note("Vault is %s", world.sealed ? "sealed" : "unreachable");
}

static void step(void)
{
        static void (*const steps[])(void) = {step_input,   step_reload,     step_reload,  step_reload,  step_reload,
                                              step_restart, step_restart,    step_rotate,  step_rotate,  step_rotate,
                                              step_rotate,  step_program,    step_program, step_program, step_path,
                                              step_writes,  step_revocation, step_damage,  step_token,   step_outage};
        static const double pauses_s[] = {0.007, 1, 1, 10, 10, 40, 100, 400};

        if (is_outage() && draw(2))
                end_outage();
        else
                steps[draw(array_len(steps))]();
        pass(pauses_s[draw(array_len(pauses_s))]);
}

/* --- cleanup --- */

/* Failure hooks may go on failing, because they must not keep any lease alive. */
static void end_failures(void)
{
        /* This covers the longest back-off, the expiry of a lease that was not revoked, and every maximum TTL. */
        double settle_s = 900 + LEASE_S + (world.token_max_s < FOREVER_S ? world.token_max_s : 0) +
                          (world.max_s < FOREVER_S ? world.max_s : 0);

        /* In compatibility mode, a command waits three times as long as it has been failing. */
        if (h.is_compat && h.failing_s > 0)
                settle_s = later(settle_s, 3 * (world.now_s - h.failing_s) + LEASE_S);
        note("all failures end");
        if (is_outage())
                end_outage();
        for (unsigned o = 0; o < OUTPUTS; o++) {
                h.output[o].writes_fail = false;
                if (h.output[o].lacks_input)
                        set_input(o, true);
                programs[(int)PAGER(o)].takes_s = 0;
        }
        for (int name = 'a'; name <= 'z'; name++)
                programs[name].takes_s = programs[name].exit_code = 0;
        for (unsigned p = 0; p < array_len(paths); p++)
                world_at(paths[p])->status = 0;
        world_at(REVOKE)->status = 0;
        world.max_s = world.token_max_s = FOREVER_S;
        if (h.edited.child && !h.edited.child_restarts) {
                h.edited.child = h.edited.child == CHILD ? CHILD + 1 : CHILD;
                h.edited.child_restarts = true;
                load_config();
                world_signal(SIGHUP);
        }
        pass(settle_s);
}

/* Returns the bit of the path that is a parameter of the output's nested secret, or 0. */
static unsigned nested_of(const struct output_config *c)
{
        return c->is_nested ? c->names & -c->names : 0;
}

/* Repeated overwrites that follow the actions look like a program's own edits, which stay (CONFIGURATION.md, "Repeated changes"). */
static bool is_left_alone(unsigned o)
{
        void *arg;
        const struct api_control *control = world_control(&arg);
        cleanup_json json_t *status = NULL;
        cleanup_free char *warning = mem_printf("/%s is edited after each run", file_names[o]);
        const json_t *warnings;

        if (!h.output[o].is_overwritten || h.output[o].overwrites < 2)
                return false;
        status = control->status(0, arg);
        warnings = json_object_get(status, "warnings");
        for (size_t i = 0; i < json_array_size(warnings); i++)
                if (strstr(json_string_value(json_array_get(warnings, i)), warning))
                        return true;
        return false;
}

static void check_output(unsigned o)
{
        const struct output_config *c = &h.loaded.output[o];
        const struct content file = read_output(o);
        const char *text = has_file(&h.loaded, o) ? file.text : h.child_env[o];
        unsigned expected = is_block(o) ? 1U << c->path : c->names | (nested_of(c) ? 1U << PLAIN : 0), found = 0;

        if (is_left_alone(o))
                return;
        for (unsigned i = 0; i < world.leases; i++)
                for (unsigned p = 0; p < array_len(paths); p++)
                        found |= contains(text, i) && lives_at(i, p) ? 1U << p : 0;
        if (!*text || found != expected)
                fault("%s does not contain a valid lease of each of its secrets: \"%s\"", file_names[o], text);
        /* A program that ran while the file was damaged has read nothing, and a restore need not run it again. */
        for (const struct action *a = h.output[o].action; a < h.output[o].action + ACTIONS; a++)
                if (*a->applied.text && strcmp(a->applied.text, text) != 0)
                        fault("%s contains \"%s\", but program %c has \"%s\"", file_names[o], text, a->config.program,
                              a->applied.text);
}

/* Checks the outputs, and the leases of the first paths_len paths. */
static void check_paths(unsigned paths_len)
{
        unsigned names = 0, nested = 0, blocks[array_len(paths)] = {0};

        for (unsigned o = 0; o < OUTPUTS; o++) {
                const struct output_config *c = &h.loaded.output[o];

                if (c->exists && (!is_block(o) || c->has_file))
                        check_output(o);
                else if (*read_output(o).text)
                        fault("%s is not configured, but exists", file_names[o]);
                names |= c->names;
                nested |= nested_of(c);
                blocks[c->path] += c->exists && is_block(o);
        }
        for (unsigned p = 0; p < paths_len; p++) {
                unsigned needed = p == PLAIN ? (unsigned)__builtin_popcount(nested) : blocks[p];

                if (needed == 0 && names & 1U << p)
                        needed = 1;
                if (live_at(p) != needed)
                        fault("%u leases of %s are alive, but %u are needed", live_at(p), paths[p], needed);
        }
}

static void check_settled(void)
{
        check_paths(array_len(paths));
}

static unsigned count_runs(void)
{
        unsigned n = 0;

        for (int name = 'a'; name <= 'z'; name++)
                n += programs[name].runs;
        return n;
}

/* By now every lease can be renewed indefinitely, so nothing may change. */
static void check_idle(void)
{
        unsigned leases = world.leases, runs = count_runs();

        pass(2 * LEASE_S);
        if (world.leases != leases || count_runs() != runs)
                fault("%u leases were issued and %u programs ran without a reason", world.leases - leases,
                      count_runs() - runs);
        check_settled();
}

static bool has_nested_secret_with_unknown_reader(void)
{
        for (const struct output_config *c = h.loaded.output; c < h.loaded.output + TEMPLATES; c++)
                if (nested_of(c) && c->action[0].kind == NO_ACTION && c->action[1].kind == NO_ACTION)
                        return true;
        return false;
}

/*
 * The wait is too short for any lease to expire, so the replaced ones must have been revoked. But a nested secret's new lease may
 * reach a file before its parameter rotates too. Nobody asked to revoke that lease, so without an action it is left to expire.
 */
static void check_rotation(void)
{
        note("rotate all");
        world_signal(SIGUSR1);
        pass(LEASE_S / 2.0);
        if (has_nested_secret_with_unknown_reader()) {
                check_paths(PLAIN);
                pass(LEASE_S);
        }
        check_settled();
}

static void check_restart(void)
{
        unsigned leases = world.leases, runs = count_runs() + (h.loaded.child != 0);

        note("kill and start");
        world_kill();
        end_run(NULL, false);
        world_start();
        pass(100);
        if (world.leases != leases || count_runs() != runs)
                fault("a restart issued %u leases and repeated %u runs", world.leases - leases, count_runs() - runs);
        check_settled();
}

/* --- one history --- */

static void begin(void)
{
        h.is_compat = draw(2);
        config_flags_set(&(struct config_flags){.compat = h.is_compat});
        note("%s mode", h.is_compat ? "compatibility" : "native");
        world.lease_s = LEASE_S;
        world.max_s = draw(3) ? FOREVER_S : 2 * LEASE_S;
        world.token_s = draw(2) ? 3600 : 900;
        world.token_max_s = world.token_s < TOKEN_MAX_S && draw(2) ? TOKEN_MAX_S : FOREVER_S;
        world.other_role_id = "other";
        world.on_revoke = on_revoke;
        note("leases: TTL %.0f s, at most %.0f s; tokens: TTL %.0f s, at most %.0f s", world.lease_s, world.max_s,
             world.token_s, world.token_max_s);
        for (int name = 'a'; name <= 'z'; name++)
                programs[name] = (struct program){.on_begin = name < CHILD ? on_action_begin : on_child_begin,
                                                  .on_end = on_program_end,
                                                  .on_drop = on_program_drop,
                                                  .stop_s = name == CHILD ? 25 : 0};
        if (draw(4) == 0)
                edit_child();
        for (unsigned t = 0; t < TEMPLATES; t++) {
                set_input(t, true);
                edit_template(t);
        }
        for (unsigned o = TEMPLATES; o < OUTPUTS; o++)
                if (draw(2))
                        edit_block(o);
        load_config();
        while (draw(3) == 0) /* Some actions fail from their first run. */
                step_program();
        world_start();
        pass(1);
}

enum outcome { HAS_WRITES, HAS_NO_WRITES = 10, HAS_FAULT }; /* A sanitizer exits with 1. */

static int play(void)
{
        static void (*const ending[])(void) = {end_failures, check_settled, check_idle, check_rotation, check_restart};

        begin();
        for (unsigned i = 0; i < STEPS + array_len(ending) && !has_fault(); i++) {
                if (!world.running)
                        fault("the agent exited with status %d", world.exit_code);
                else if (i < STEPS)
                        step();
                else
                        ending[i - STEPS]();
        }
        return has_fault() ? HAS_FAULT : h.writes > 0 ? HAS_WRITES : HAS_NO_WRITES;
}

static void rule_3_what_is_in_use_lives_and_nothing_else(void **state)
{
        unsigned first, last, failed = 0, with_writes = 0;

        history_seeds(SEEDS, &first, &last);
        for (unsigned seed = first; seed <= last; seed++) {
                int outcome = history_play(seed, play);

                failed += outcome != HAS_WRITES && outcome != HAS_NO_WRITES;
                with_writes += outcome == HAS_WRITES;
        }
        assert_int_equal(failed, 0);
        /* Check that renameat() above still sees the agent's writes. A single history may have no files. */
        assert_true(with_writes > 0 || last - first < 10);
        (void)state;
}

int main(void)
{
        const struct CMUnitTest tests[] = {cmocka_unit_test(rule_3_what_is_in_use_lives_and_nothing_else)};

        return cmocka_run_group_tests(tests, NULL, NULL);
}
