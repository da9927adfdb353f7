/* tests/unit/agent/output/test_output_hook.c: hooks run once for each version, in order, are tried again alone, and keep what programs use. */
#include <setjmp.h>
#include <signal.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include <cmocka.h>

#include "agent/config/config.h"
#include "agent/output/output.h"
#include "agent/output/target.h"
#include "agent/store/health.h"
#include "agent/store/holds.h"
#include "agent/store/store.h"
#include "common/buf.h"
#include "common/clock.h"
#include "common/fs/fs.h"
#include "common/loop/loop.h"
#include "common/mem.h"
#include "common/metrics/metrics.h"
#include "common/secret.h"
#include "tests/unit/support/support_wait.h"

#define HOOKS_MAX 4

struct world {
        char folder[64], *log, *broken;
        struct loop *loop;
        struct runner *runner;
        struct targets *targets;
        struct metrics *metrics;
        struct store *store;
        struct config config;
        struct config_secret secrets[2];
        struct config_hook hooks[2][HOOKS_MAX];
        char *texts[2][HOOKS_MAX], **argvs[2][HOOKS_MAX];
        struct store_secret *s[2];
        void *self;
};

static char names[2][8] = {"db", "tls"};

/* --- the scene --- */

static bool is_held(const struct world *w, uint64_t version)
{
        return holds_of(w->store, "db", version) != NULL;
}

static void start(struct world *w)
{
        struct output_context ctx = {.loop = w->loop,
                                     .store = w->store,
                                     .metrics = w->metrics,
                                     .config = &w->config,
                                     .runner = w->runner,
                                     .ends_once_current = true};

        ctx.targets = w->targets = targets_new(&ctx);
        assert_int_equal(output_hook.start(&ctx, &w->self), 0);
}

static void stop(struct world *w)
{
        output_hook.stop(w->self);
        targets_free(w->targets);
        w->self = NULL;
        w->metrics = metrics_free(w->metrics);
        w->metrics = metrics_new();
}

static int world_new(void **state)
{
        static bool set_up;
        struct world *w = mem_new(sizeof(*w));

        if (!set_up)
                json_setup();
        set_up = true;
        strcpy(w->folder, "/dev/shm/leasekeeper-test-XXXXXX");
        assert_non_null(mkdtemp(w->folder));
        w->log = mem_printf("%s/log", w->folder);
        w->broken = mem_printf("%s/broken", w->folder);
        w->runner = runner_new();
        w->loop = loop_new();
        runner_attach(w->runner, w->loop);
        w->metrics = metrics_new();
        w->store = store_new();
        w->config = (struct config){.secrets = w->secrets, .secrets_len = 2, .state_dir = w->folder};
        for (size_t i = 0; i < 2; i++) {
                w->secrets[i].name = w->secrets[i].spec.path = names[i];
                w->secrets[i].hooks.items = w->hooks[i];
                w->s[i] = store_add(w->store, &w->secrets[i], KIND_DYNAMIC, 1);
        }
        *state = w;
        return 0;
}

static void forget_hooks(struct world *w, size_t secret)
{
        for (size_t i = 0; i < w->secrets[secret].hooks.len; i++) {
                mem_free(w->argvs[secret][i]);
                mem_free(w->texts[secret][i]);
        }
        w->secrets[secret].hooks.len = 0;
}

static int world_free(void **state)
{
        struct world *w = *state;
        cleanup_free char *command = mem_printf("rm -r %s", w->folder);

        if (w->self)
                stop(w);
        runner_free(w->runner);
        store_free(w->store);
        metrics_free(w->metrics);
        loop_free(w->loop);
        forget_hooks(w, 0);
        forget_hooks(w, 1);
        mem_free(w->log);
        mem_free(w->broken);
        assert_int_equal(system(command), 0);
        mem_free(w);
        return 0;
}

/* Its shell text finds the log as $0 and the file that breaks hooks as $1. */
static void add_hook(struct world *w, size_t secret, const char *shell, bool on_failure)
{
        struct config_hooks *all = &w->secrets[secret].hooks;
        size_t i = all->len++;
        char **argv = mem_array(6, sizeof(char *));
        static char sh[] = "/bin/sh", c[] = "-c";

        w->texts[secret][i] = mem_strdup(shell);
        argv[0] = sh;
        argv[1] = c;
        argv[2] = w->texts[secret][i];
        argv[3] = w->log;
        argv[4] = w->broken;
        w->argvs[secret][i] = argv;
        all->items[i] = (struct config_hook){
                .on_failure = on_failure, .argv = argv, .timeout_usec = 30 * USEC_PER_SEC, .text = w->texts[secret][i]};
}

static uint64_t publish(struct world *w, size_t secret)
{
        struct store_version v = {.end_boot_usec = USEC_NEVER, .end_wall_usec = USEC_NEVER};

        v.data = secret_new_from("{}", 2);
        v.lease_id = mem_strdup("lease");
        store_publish(w->store, w->s[secret], &v);
        return store_last_number(w->s[secret]);
}

static void on_look(void *arg)
{
        loop_stop(arg);
}

static void run_for(struct world *w, uint64_t usec)
{
        struct loop_timer *look = loop_timer_new(w->loop, on_look, w->loop);

        loop_timer_in(look, usec);
        loop_run(w->loop);
        loop_timer_free(look);
}

static void run_until_done(struct world *w)
{
        uint64_t end = clock_boottime_usec() + 60 * USEC_PER_SEC;

        do {
                assert_true(clock_boottime_usec() < end);
                run_for(w, 10 * USEC_PER_MSEC);
        } while (!output_hook.is_current(w->self));
}

static void run_until_trouble(struct world *w, struct health *ret_health)
{
        uint64_t end = clock_boottime_usec() + 60 * USEC_PER_SEC;

        *ret_health = (struct health){.tells_all = true};
        while (health_is_empty(ret_health)) {
                assert_true(clock_boottime_usec() < end);
                run_for(w, 10 * USEC_PER_MSEC);
                output_hook.troubles(w->self, ret_health);
        }
}

static void assert_log(const struct world *w, const char *expected)
{
        cleanup_free char *text = NULL;
        size_t len;

        if (fs_read_whole(w->log, 65536, &text, &len) < 0)
                text = mem_strdup("");
        assert_string_equal(text, expected);
}

static void break_hooks(const struct world *w, bool broken)
{
        FILE *f = broken ? fopen(w->broken, "w") : NULL;

        if (f)
                fclose(f);
        else
                unlink(w->broken);
}

#define SAY(what)     "echo " what " >>$0"
#define SAY_VERSION   "echo $LEASEKEEPER_NAME $LEASEKEEPER_VERSION >>$0"
#define UNLESS_BROKEN "test ! -e $1 && " SAY_VERSION

/* --- the tests --- */

static void each_version_in_order_equal_ones_once(void **state)
{
        struct world *w = *state;

        add_hook(w, 0, "sleep 0.2; " SAY("first"), false);
        add_hook(w, 0, SAY_VERSION, false);
        add_hook(w, 0, SAY_VERSION, false);
        add_hook(w, 0, SAY("failure"), true);
        start(w);
        publish(w, 0);
        run_until_done(w);
        assert_log(w, "first\ndb 1\n");
        publish(w, 0);
        run_until_done(w);
        assert_log(w, "first\ndb 1\nfirst\ndb 2\n");
}

/* Two certificates that come at once are one reload of the server that has both. */
static void one_signal_for_several_secrets(void **state)
{
        struct world *w = *state;
        cleanup_free char *file = mem_printf("%s/pid", w->folder);
        cleanup_free char *command =
                mem_printf("sh -c 'trap \"echo HUP >>%s\" HUP; echo $$ >%s; while test -e %s; do "
                           "sleep 0.05; done' >/dev/null 2>&1 & while ! test -s %s; do sleep 0.01; done",
                           w->log, file, file, file);
        char text[] = "signal HUP";
        struct stat st;

        assert_int_equal(system(command), 0);
        for (size_t i = 0; i < 2; i++) {
                w->secrets[i].hooks.len = 1;
                w->hooks[i][0] = (struct config_hook){
                        .pid_file = file, .signo = SIGHUP, .timeout_usec = 30 * USEC_PER_SEC, .text = text};
        }
        start(w);
        publish(w, 0);
        publish(w, 1);
        run_until_done(w);
        for (uint64_t end = give_up_time(); (stat(w->log, &st) < 0 || st.st_size == 0) && !has_given_up(end);)
                run_for(w, 10 * USEC_PER_MSEC);
        run_for(w, 300 * USEC_PER_MSEC); /* there is no second one */
        assert_log(w, "HUP\n");
        unlink(file);
}

static void an_adopted_version_has_no_hook_but_an_owed_one(void **state)
{
        struct world *w = *state;
        struct health h;

        publish(w, 0); /* by an agent that knew of no hook */
        add_hook(w, 0, UNLESS_BROKEN, false);
        start(w);
        run_until_done(w);
        assert_log(w, "");

        publish(w, 0);
        run_until_done(w);
        stop(w);
        start(w);
        run_until_done(w);
        assert_log(w, "db 2\n");

        break_hooks(w, true);
        publish(w, 0);
        run_until_trouble(w, &h);
        health_done(&h);
        stop(w);
        break_hooks(w, false);
        start(w);
        assert_true(is_held(w, 2)); /* what the program uses still */
        run_until_done(w);
        assert_log(w, "db 2\ndb 3\n");
}

/* A kill between the first version and its hook. */
static void the_first_version_is_owed_its_hook(void **state)
{
        struct world *w = *state;

        add_hook(w, 0, SAY_VERSION, false);
        start(w);
        publish(w, 0);
        stop(w);
        start(w);
        run_until_done(w);
        assert_log(w, "db 1\n");
}

static void assert_up(struct world *w, const char *line)
{
        cleanup_buf struct buf b = BUF_INIT;

        metrics_write(w->metrics, &b);
        assert_non_null(strstr(buf_text(&b), line));
}

static void a_failing_hook_is_tried_again_and_keeps_the_version_before(void **state)
{
        struct world *w = *state;
        cleanup_json json_t *reasons = NULL;
        struct health h;

        add_hook(w, 0, SAY("other"), false);
        add_hook(w, 0, UNLESS_BROKEN " || { echo the reason; exit 4; }", false);
        start(w);
        publish(w, 0);
        run_until_done(w);
        assert_true(is_held(w, 1));

        break_hooks(w, true);
        publish(w, 0);
        run_until_trouble(w, &h);
        assert_true(is_held(w, 1));
        assert_true(is_held(w, 2)); /* by the other hook's program */
        reasons = health_reasons(&h);
        assert_int_equal(json_array_size(reasons), 1);
        assert_non_null(strstr(json_string_value(json_array_get(reasons, 0)), "exit code 4; the log has its output"));
        assert_up(w, "leasekeeper_hook_up{name=\"db\",kind=\"on_change\",index=\"0\"} 1");
        assert_up(w, "leasekeeper_hook_up{name=\"db\",kind=\"on_change\",index=\"1\"} 0");

        break_hooks(w, false);
        run_until_done(w);
        assert_false(is_held(w, 1));
        assert_true(is_held(w, 2));
        assert_log(w, "other\ndb 1\nother\ndb 2\n"); /* the other one was not run again */
        assert_up(w, "leasekeeper_hook_up{name=\"db\",kind=\"on_change\",index=\"1\"} 1");
        health_done(&h);
}

static void a_corrected_hook_does_what_the_failing_one_owed(void **state)
{
        struct world *w = *state;
        struct config next = w->config;
        struct config_secret secrets[2] = {w->secrets[0], w->secrets[1]};
        char sh[] = "/bin/sh", c[] = "-c", text[] = SAY_VERSION, *argv[] = {sh, c, text, w->log, NULL};
        struct config_hook corrected[1];
        struct health h;

        add_hook(w, 0, "exit 1", false);
        start(w);
        publish(w, 0);
        run_until_trouble(w, &h);
        health_done(&h);
        assert_false(output_hook.is_current(w->self));

        corrected[0] = w->hooks[0][0];
        corrected[0].argv = argv;
        corrected[0].text = text;
        secrets[0].hooks = (struct config_hooks){corrected, 1};
        next.secrets = secrets;
        output_hook.reconfigure(w->self, &next);
        run_until_done(w);
        assert_log(w, "db 1\n");
        output_hook.reconfigure(w->self, &next);
        run_until_done(w);
        assert_log(w, "db 1\n");
        output_hook.reconfigure(w->self, &w->config); /* now one is new that nobody waits for */
        run_until_done(w);
        assert_log(w, "db 1\n");
}

static void on_failure_runs_when_it_begins_to_fail(void **state)
{
        struct world *w = *state;

        add_hook(w, 0, SAY("change"), false);
        add_hook(w, 0, SAY_VERSION, true);
        start(w);
        store_tell_failing(w->store, w->s[0]);
        run_until_done(w);
        assert_log(w, "db 0\n");
        publish(w, 0);
        run_until_done(w);
        store_tell_failing(w->store, w->s[0]);
        run_until_done(w);
        assert_log(w, "db 0\nchange\ndb 1\n");
}

static void nothing_is_left_of_a_removed_secret(void **state)
{
        struct world *w = *state;
        cleanup_free char *file = mem_printf("%s/outputs.jsonl", w->folder);

        add_hook(w, 0, "sleep 1000", false);
        start(w);
        publish(w, 0);
        for (uint64_t end = give_up_time(); access(file, F_OK) < 0 && !has_given_up(end);)
                run_for(w, 10 * USEC_PER_MSEC);
        assert_int_equal(access(file, F_OK), 0);
        store_remove(w->store, w->s[0]);
        assert_int_not_equal(access(file, F_OK), 0);
        assert_true(output_hook.is_current(w->self));
        w->config.secrets++;
        w->config.secrets_len--;
        output_hook.reconfigure(w->self, &w->config);
        run_for(w, 50 * USEC_PER_MSEC);
}

#define IN_WORLD(test) cmocka_unit_test_setup_teardown(test, world_new, world_free)

int main(void)
{
        const struct CMUnitTest tests[] = {
                IN_WORLD(each_version_in_order_equal_ones_once),
                IN_WORLD(one_signal_for_several_secrets),
                IN_WORLD(an_adopted_version_has_no_hook_but_an_owed_one),
                IN_WORLD(the_first_version_is_owed_its_hook),
                IN_WORLD(a_failing_hook_is_tried_again_and_keeps_the_version_before),
                IN_WORLD(a_corrected_hook_does_what_the_failing_one_owed),
                IN_WORLD(on_failure_runs_when_it_begins_to_fail),
                IN_WORLD(nothing_is_left_of_a_removed_secret),
        };

        return cmocka_run_group_tests(tests, NULL, NULL);
}
