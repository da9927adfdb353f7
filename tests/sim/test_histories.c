/*
 * tests/sim/test_histories.c: random histories of the whole agent with templates, judged from outside: by what stands in the files, what
 * commands and hooks saw there, and Vault's books (docs/LEASES.md, rules 3, 10 and 14).
 */
#include <setjmp.h>
#include <signal.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/inotify.h>
#include <sys/syscall.h>
#include <unistd.h>

#include <cmocka.h>

#include "agent/rules/life.h"
#include "common/backoff.h"
#include "common/log.h"
#include "common/mem.h"
#include "tests/sim/world.h"
#include "tests/sim/world_runner.h"

#define SEEDS     30
#define STEPS     30
#define TEMPLATES 3
#define BLOCKS    2
#define PLAIN     3 /* so many paths are read; the one after them is asked with the login of another */
#define TEXT_MAX  64
#define PROGRAMS  "abcdefs" /* two for each template, and a command that they share */

static const char *const paths[] = {"database/creds/a", "database/creds/b", "database/creds/c", "ssh/creds/n"};

enum follower { NOBODY, COMMAND, HOOK };

struct template
{
        bool is_there;
        unsigned names; /* one bit a path */
        bool is_nested; /* the first of them is the argument of another */
        unsigned gate;  /* it reads its file inN: 0: not, 1: before it asks, 2: after the first secret, 3: after all */
        unsigned wait_s;
        enum follower follower;
        char program;
        unsigned era;        /* counts who followed it */
        char seen[TEXT_MAX]; /* in the file, by the last run that succeeded */
};

struct sight {                   /* of one run, at its beginning */
        unsigned era[TEMPLATES]; /* 0: that file is not for it */
        char text[TEMPLATES][TEXT_MAX];
};

static struct {
        uint64_t random;
        struct template template[TEMPLATES];
        bool lacks_file[TEMPLATES];
        const char *block[BLOCKS]; /* its path; NULL: it is not configured */
        struct {
                unsigned blocks; /* one bit for each that may have minted it */
                bool is_removed; /* rule 14: with its block */
                bool is_surplus; /* rule 3: it may be one of too many replaced ones, and left to its end */
        } lease[array_len(world.lease)];
        unsigned leases; /* so many are entered there */
        char steps[1 << 14], fault[256];
} h;

static unsigned draw(unsigned below)
{
        h.random = h.random * UINT64_C(6364136223846793005) + UINT64_C(1442695040888963407);
        return (unsigned)(h.random >> 33) % below;
}

#define append(buffer, ...) snprintf((buffer) + strlen(buffer), sizeof(buffer) - strlen(buffer), __VA_ARGS__)

__attribute__((format(printf, 1, 2))) static void note(const char *fmt, ...)
{
        char text[256];
        va_list ap;

        va_start(ap, fmt);
        vsnprintf(text, sizeof(text), fmt, ap);
        va_end(ap);
        append(h.steps, "%8.1f  %s\n", world.now_s, text);
        log_info("STEP at %.1f: %s", world.now_s, text);
}

/* The first counts. It may be found on the agent's stack, which no assertion can leave. */
#define fault(fmt, ...) (*h.fault ? 0 : append(h.fault, "%8.1f  " fmt, world.now_s, __VA_ARGS__))

/* --- who has which lease --- */

static void read_file(unsigned t, char ret[TEXT_MAX])
{
        cleanup_free char *name = mem_printf("t%u", t), *text = world_read(name);

        snprintf(ret, TEXT_MAX, "%s", text ? text : "");
}

static bool has(const char *text, unsigned lease)
{
        char user[16];

        snprintf(user, sizeof(user), "u%u;", lease + 1);
        return strstr(text, user) != NULL;
}

static void *on_begin(const struct program *p)
{
        struct sight *s = mem_new(sizeof(*s));

        for (unsigned t = 0; t < TEMPLATES; t++) {
                if (h.template[t].follower == NOBODY || p != &programs[(int)h.template[t].program])
                        continue;
                s->era[t] = h.template[t].era;
                read_file(t, s->text[t]);
        }
        return s;
}

static void on_end(const struct program *p, const void *seen)
{
        const struct sight *s = seen;

        for (unsigned t = 0; t < TEMPLATES; t++) {
                struct template *x = &h.template[t];
                char text[TEXT_MAX];

                if (p->exit_code != 0 || s->era[t] != x->era)
                        continue;
                read_file(t, text);
                memcpy(x->seen, s->text[t], TEXT_MAX);
                if (x->follower == HOOK && strcmp(text, x->seen) != 0) /* rule 3: that run does not count */
                        *x->seen = '\0';
        }
}

static unsigned live_at(const char *path)
{
        unsigned n = 0;

        for (unsigned i = 0; i < world.leases; i++)
                n += world_lease_lives(&world.lease[i]) && strcmp(world.lease[i].path, path) == 0;
        return n;
}

/* Enters the new leases, and what excuses the loss of one. */
static void keep_books(void)
{
        for (; h.leases < world.leases; h.leases++)
                for (unsigned b = 0; b < BLOCKS; b++)
                        if (h.block[b] && strcmp(h.block[b], world.lease[h.leases].path) == 0)
                                h.lease[h.leases].blocks |= 1U << b;
        for (unsigned i = 0; i < world.leases; i++)
                if (world_lease_lives(&world.lease[i]) && live_at(world.lease[i].path) > LIFE_REPLACED_MAX + 1)
                        h.lease[i].is_surplus = true;
}

static void must_be_unused(unsigned lease, const char *what)
{
        char text[TEXT_MAX];

        for (unsigned t = 0; t < TEMPLATES && !h.lease[lease].is_removed; t++) {
                read_file(t, text);
                if (has(text, lease))
                        fault("u%u %s, and stands in t%u", lease + 1, what, t);
                if (has(h.template[t].seen, lease))
                        fault("u%u %s, and the program of t%u has it", lease + 1, what, t);
        }
}

static void on_revoke(unsigned lease)
{
        keep_books();
        must_be_unused(lease, "is revoked");
}

static void pass(double seconds)
{
        double from_s = world.now_s;

        world_run_for(seconds);
        keep_books();
        for (unsigned i = 0; i < world.leases; i++) {
                const struct world_lease *l = &world.lease[i];

                if (l->revoked_s < 0 && l->end_s > from_s && l->end_s <= world.now_s && l->end_s < l->max_end_s - 1 &&
                    !h.lease[i].is_surplus)
                        must_be_unused(i, "was not renewed");
        }
}

/* --- the configuration --- */

/* new */
static char *text_of(unsigned t)
{
        const struct template *x = &h.template[t];
        cleanup_free char *gate = mem_printf("{{ file `%s/in%u` }}", world.dir, t);
        char text[1024] = "";
        bool is_first = true;

        append(text, "%s", x->gate == 1 ? gate : "");
        for (unsigned p = 0; p < PLAIN; p++) {
                if (!(x->names & 1U << p))
                        continue;
                append(text, "{{ with secret `%s` }}{{ .Data.username }};", paths[p]);
                if (is_first && x->is_nested)
                        append(text,
                               "{{ with secret `%s` (print `for=` .Data.username) }}{{ .Data.username }};{{ end }}",
                               paths[PLAIN]);
                append(text, "{{ end }}%s", is_first && x->gate == 2 ? gate : "");
                is_first = false;
        }
        return mem_printf("%s%s.", text, x->gate == 3 ? gate : "");
}

static void write_config(void)
{
        char all[8192] = "on_hup = \"reload\"\n";

        for (unsigned t = 0; t < TEMPLATES; t++) {
                const struct template *x = &h.template[t];
                cleanup_free char *text = text_of(t);

                if (!x->is_there)
                        continue;
                append(all, "template {\n destination = \"%s/t%u\"\n perms = \"0600\"\n contents = \"%s\"\n", world.dir,
                       t, text);
                if (x->follower != NOBODY)
                        append(all, x->follower == HOOK ? "on_change { exec = [\"%c\"] }\n" : "command = [\"%c\"]\n",
                               x->program);
                if (x->wait_s > 0)
                        append(all, "wait { min = \"%us\" }\n", x->wait_s);
                append(all, "}\n");
        }
        for (unsigned b = 0; b < BLOCKS; b++)
                if (h.block[b])
                        append(all, "secret \"b%u\" { path = \"%s\"  on_change { exec = [\"z\"] } }\n", b, h.block[b]);
        append(all, "secret \"kv\" { path = \"kv/a\"  file \"%s/kv\" { } }\n",
               world.dir); /* one without outputs is refused */
        world_config(all);
}

static void remove_file(const char *prefix, unsigned t)
{
        cleanup_free char *path = mem_printf("%s/%s%u", world.dir, prefix, t);

        (void)unlink(path);
}

static void set_follower(unsigned t, enum follower follower)
{
        struct template *x = &h.template[t];

        if (follower !=
            x->follower) { /* a command that is corrected tells the same program; a hook in its place, another */
                x->era++;
                *x->seen = '\0';
        }
        x->follower = follower;
        x->program = follower == COMMAND && draw(3) == 0 ? 's' : PROGRAMS[2 * t + draw(2)];
}

static void change_template(unsigned t)
{
        static const char *const followers[] = {"nobody", "command", "hook"};
        static const char *const gates[] = {"", ", file first", ", file second", ", file last"};
        struct template *x = &h.template[t];
        bool is_new = !x->is_there;
        unsigned what = draw(8);

        x->is_there = true;
        if (is_new || what < 4) {
                x->names = draw(1 << PLAIN);
                x->is_nested = draw(4) == 0;
                x->gate = draw(2) ? draw(4) : 0;
        }
        if (is_new || what == 4 || what == 5)
                set_follower(t, draw(2) ? COMMAND : draw(3));
        if (is_new || what == 6)
                x->wait_s = draw(3) ? 0 : 5 + 45 * draw(2);
        if (!is_new && what == 7) {
                set_follower(t, NOBODY);
                x->is_there = false;
                remove_file("t", t);
                note("  t%u is removed", t);
                return;
        }
        note("  t%u names %s%s%s%s%s, wait %u, %s %c", t, x->names & 1 ? "a" : "", x->names & 2 ? "b" : "",
             x->names & 4 ? "c" : "", x->is_nested ? ", nested" : "", gates[x->gate], x->wait_s, followers[x->follower],
             x->program);
}

static void change_block(unsigned b)
{
        h.block[b] = h.block[b] && draw(3) ? NULL : paths[draw(PLAIN)];
        for (unsigned i = 0; i < world.leases && !h.block[b]; i++)
                if (h.lease[i].blocks & 1U << b)
                        h.lease[i].is_removed = true;
        note("  block b%u: %s", b, h.block[b] ? h.block[b] : "removed");
}

static void change_config(void)
{
        if (draw(4) == 0)
                change_block(draw(BLOCKS));
        else
                change_template(draw(TEMPLATES));
        write_config();
}

/* --- the steps --- */

static void set_file(unsigned t, bool is_there)
{
        cleanup_free char *name = mem_printf("in%u", t);

        h.lacks_file[t] = !is_there;
        if (is_there)
                world_file(name, "-");
        else
                remove_file("in", t);
}

static void step_file(void)
{
        unsigned t = draw(TEMPLATES);

        note("the file that t%u reads %s", t, h.lacks_file[t] ? "is back" : "goes");
        set_file(t, h.lacks_file[t]);
}

static void step_reload(void)
{
        note("reload");
        for (unsigned n = draw(3); n > 0; n--)
                change_config();
        world_signal(SIGHUP);
}

static void step_restart(void)
{
        note("kill");
        world_kill();
        if (draw(2))
                step_file();
        if (draw(3) == 0)
                change_config();
        pass(draw(20));
        note("start");
        world_start();
}

static void step_rotate(void)
{
        unsigned which = draw(PLAIN + 2);

        note("rotate %s", which < PLAIN ? paths[which] : "all");
        if (which < PLAIN)
                (void)world_rotate(paths[which]);
        else
                world_signal(SIGUSR1);
}

/* One that hangs is ended after 30 s, and has failed. */
static void step_program(void)
{
        static const struct program ways[] = {{0}, {.takes_s = 20}, {.exit_code = 1}, {.takes_s = 30, .exit_code = 1}};
        char name = h.template[draw(TEMPLATES)].program;
        const struct program *way = &ways[draw(array_len(ways))];

        programs[(int)name].takes_s = way->takes_s;
        programs[(int)name].exit_code = way->exit_code;
        note("program %c takes %u s and %s", name, way->takes_s, way->exit_code ? "fails" : "succeeds");
}

static void step_vault(void)
{
        struct world_path *p = world_at(paths[draw(array_len(paths))]);

        p->status = p->status ? 0 : draw(2) ? 500 : 400;
        note("%s answers %d", p->path, p->status ? p->status : 200);
}

static void step(void)
{
        static void (*const steps[])(void) = {step_file,   step_reload, step_reload,  step_reload,  step_restart,
                                              step_rotate, step_rotate, step_program, step_program, step_vault};
        static const double pauses_s[] = {0.007, 1, 1, 10, 10, 40, 100, 400};

        steps[draw(array_len(steps))]();
        pass(pauses_s[draw(array_len(pauses_s))]);
}

/* --- when it is over --- */

static void heal(void)
{
        double rest_s = 900 + (world.max_s < 1e9 ? world.max_s : 0);

        note("all is well");
        for (unsigned t = 0; t < TEMPLATES; t++)
                if (h.lacks_file[t])
                        set_file(t, true);
        for (const char *name = PROGRAMS; *name; name++)
                programs[(int)*name].takes_s = programs[(int)*name].exit_code = 0;
        for (unsigned p = 0; p < array_len(paths); p++)
                world_at(paths[p])->status = 0;
        world.max_s = 1e9;
        pass(rest_s);
}

/* Return: one bit for each path that is the argument of a nested secret. */
static unsigned judge_template(unsigned t)
{
        const struct template *x = &h.template[t];
        unsigned nested = x->is_nested ? x->names & -x->names : 0, found = 0;
        char text[TEXT_MAX];

        read_file(t, text);
        for (unsigned i = 0; i < world.leases; i++)
                for (unsigned p = 0; p < array_len(paths); p++)
                        if (has(text, i) && world_lease_lives(&world.lease[i]) &&
                            strcmp(world.lease[i].path, paths[p]) == 0)
                                found |= 1U << p;
        if (!*text || found != (x->names | (nested ? 1U << PLAIN : 0)))
                fault("t%u has not the living leases that it names: \"%s\"", t, text);
        if (*x->seen && strcmp(x->seen, text) != 0)
                fault("t%u has \"%s\", and its program \"%s\"", t, text, x->seen);
        return nested;
}

static void judge_leases(void)
{
        unsigned names = 0, nested = 0;

        for (unsigned t = 0; t < TEMPLATES; t++) {
                names |= h.template[t].is_there ? h.template[t].names : 0;
                nested |= h.template[t].is_there ? judge_template(t) : 0;
        }
        for (unsigned p = 0; p < array_len(paths); p++) {
                unsigned needed = p == PLAIN ? (unsigned)__builtin_popcount(nested) : 0;

                for (unsigned b = 0; b < BLOCKS; b++)
                        needed += h.block[b] == paths[p];
                if (needed == 0 && names & 1U << p)
                        needed = 1;
                if (live_at(paths[p]) != needed)
                        fault("%u leases of %s live, and %u are needed", live_at(paths[p]), paths[p], needed);
        }
}

static unsigned all_runs(void)
{
        unsigned n = 0;

        for (const char *name = PROGRAMS; *name; name++)
                n += programs[(int)*name].runs;
        return n;
}

/* By now each lease can be renewed for ever. */
static void judge_calm(void)
{
        unsigned leases = world.leases, runs = all_runs();

        judge_leases();
        pass(2 * world.lease_s);
        if (world.leases != leases || all_runs() != runs)
                fault("%u mints and %u runs for nothing", world.leases - leases, all_runs() - runs);
        judge_leases();
}

/* --- one history --- */

static int inotify_fd;

/* One serves all lives of the agent: the kernel takes longer to close it than a history takes. */
int inotify_init1(int flags)
{
        char stale[4096];

        (void)flags;
        while (read(inotify_fd, stale, sizeof(stale)) > 0)
                continue;
        return dup(inotify_fd);
}

static void begin(unsigned seed)
{
        memset(&h, 0, sizeof(h));
        memset(programs, 0, sizeof(programs));
        world.random = h.random = seed * UINT64_C(0x9e3779b97f4a7c15);
        while (world.random == h.random) /* uses up what it has in store from the seed before */
                (void)backoff_random();
        world.lease_s = 600;
        world.max_s = draw(3) ? 1e9 : 1200;
        world.on_revoke = on_revoke;
        note("leases of %.0f s, at most %.0f s", world.lease_s, world.max_s);
        for (const char *name = PROGRAMS; *name; name++)
                programs[(int)*name] = (struct program){.on_begin = on_begin, .on_end = on_end};
        for (unsigned t = 0; t < TEMPLATES; t++) {
                h.template[t].era = 1;
                set_file(t, true);
                change_template(t);
        }
        write_config();
        world_start();
        pass(1);
}

static bool history_holds(unsigned seed)
{
        world_setup(NULL);
        begin(seed);
        for (unsigned i = 0; i < STEPS && !*h.fault && world.running; i++)
                step();
        if (!world.running)
                fault("the agent has ended with %d", world.exit_code);
        if (!*h.fault) {
                heal();
                judge_calm();
        }
        world_teardown(NULL);
        if (*h.fault)
                fprintf(stderr, "%s%s: SIM_SEED=%u\n", h.steps, h.fault, seed);
        return !*h.fault;
}

/* SIM_SEED=7 runs that seed alone, SIM_SEEDS=500 tries as many. */
static void rule_3_what_is_in_use_lives_and_nothing_else(void **state)
{
        const char *one = getenv("SIM_SEED"), *many = getenv("SIM_SEEDS");
        unsigned first = one ? (unsigned)atoi(one) : 1, last = many ? (unsigned)atoi(many) : one ? first : SEEDS;
        unsigned failed = 0;

        inotify_fd = (int)syscall(SYS_inotify_init1, IN_NONBLOCK | IN_CLOEXEC);
        assert_true(inotify_fd >= 0);
        for (unsigned seed = first; seed <= last; seed++)
                failed += !history_holds(seed);
        assert_int_equal(failed, 0);
        (void)state;
}

int main(void)
{
        const struct CMUnitTest tests[] = {cmocka_unit_test(rule_3_what_is_in_use_lives_and_nothing_else)};

        return cmocka_run_group_tests(tests, NULL, NULL);
}
