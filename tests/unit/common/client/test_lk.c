/* tests/unit/common/client/test_lk.c: the library as a program without a loop uses it, against the real socket. */
#include <errno.h>
#include <setjmp.h>
#include <signal.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <string.h>
#include <sys/time.h>
#include <unistd.h>

#include <cmocka.h>

#include "common/client/leasekeeper.h"
#include "common/client/lk_grace.h"
#include "common/mem.h"
#include "tests/unit/support/support_command.h"
#include "tests/unit/support/support_wait.h"

#define WAIT_MS (GIVE_UP_SEC * 1000)

static const char *shown(const struct lk_event *e, const char *member)
{
        const char *text = lk_text(e, member);

        return text ? text : "(none)";
}

static void print(const struct lk_event *e)
{
        static const char *const types[] = {"", "secret", "lease", "lost", "up", "down", "skipped"};

        printf("%s %s %s\n", types[e->type], e->name, e->reason);
        if (e->type == LK_SECRET)
                printf("%s %s %s %s\n", shown(e, "password"), shown(e, "port"), shown(e, "null"), shown(e, "nul"));
        fflush(stdout);
}

/* Says what comes until a secret is lost, and uses each version at once. */
static int follow(struct world *w, const char *name)
{
        struct lk *lk = lk_open(w->path, "job", (const char *const[]){name, NULL});
        struct lk_event e = {0};
        int r = lk ? 1 : -errno;

        while (r == 1 && e.type != LK_LOST) {
                r = lk_wait(lk, &e, WAIT_MS);
                if (r != 1)
                        printf("%s\n", strerror(-r));
                else
                        print(&e);
                if (r == 1 && e.type == LK_SECRET)
                        r = lk_ack(lk, e.name, e.version) == 0 ? 1 : 0;
        }
        lk_close(lk);
        return r == 1 ? 0 : 1;
}

static void a_program_without_a_loop_waits_for_events(void **state)
{
        struct world *w = *state;
        struct store_secret *s = world_add(w, "db", "database/creds/notes", getuid());
        struct run r;

        world_publish(w, "db", "{\"password\":\"p\\u00e4\",\"port\":3306,\"null\":null,\"nul\":\"a\\u0000b\"}", 60);
        begin(w, &r, follow, "db");
        wait_for_text(w, &r, "secret db \np\u00e4 3306 (none) (none)\n");
        while (w->acked == 0)
                world_turn(w);
        store_lose(w->store, s, LOSS_STOPPING, "agent stopping");
        finish(w, &r);
        assert_int_equal(r.code, 0);
        assert_non_null(strstr(buf_text(&r.text[0]), "up  \n"));
        assert_non_null(strstr(buf_text(&r.text[0]), "lost db agent stopping\n"));
        run_done(&r);
}

/* Keeps each version, and one that it was never given, until the secret is lost. Only that one is refused. */
static int keep_all(struct world *w, const char *name)
{
        struct lk *lk = lk_open(w->path, "job", (const char *const[]){name, NULL});
        struct lk_event e = {0};
        unsigned refusals = 0;
        bool is_ok = lk && lk_keep(lk, "other", 1) == -ENOENT && lk_keep(lk, name, 0) == -EINVAL &&
                     lk_keep(lk, name, 999) == 0;

        while (is_ok && e.type != LK_LOST) {
                is_ok = lk_wait(lk, &e, WAIT_MS) == 1 && (e.type != LK_SECRET || lk_keep(lk, name, e.version) == 0);
                if (e.type == LK_SKIPPED) {
                        refusals++;
                        is_ok = is_ok && e.version == 999 && strcmp(e.name, name) == 0 &&
                                strstr(e.reason, "refused to keep");
                }
        }
        lk_close(lk);
        return is_ok && refusals == 1 ? 0 : 1;
}

static void each_version_is_kept_and_the_requests_are_repeated_after_a_reconnect(void **state)
{
        struct world *w = *state;
        struct store_secret *s = world_add(w, "db", "database/creds/notes", getuid());
        uint64_t versions[2], until_usec[2];
        struct run r;

        begin(w, &r, keep_all, "db");
        for (size_t i = 0; i < 2; i++) {
                world_publish(w, "db", "{}", 60);
                versions[i] = store_current(s)->number;
                while ((until_usec[i] = store_kept_until(s, versions[i])) == 0)
                        world_turn(w);
        }
        world_stop(w);
        world_start(w);
        while (store_kept_until(s, versions[0]) == until_usec[0] || store_kept_until(s, versions[1]) == until_usec[1])
                world_turn(w);
        store_lose(w->store, s, LOSS_STOPPING, "agent stopping");
        finish(w, &r);
        assert_int_equal(r.code, 0);
        run_done(&r);
}

/* Runs the agent and the handle in turn, until the handle has an event of that type. */
static struct lk_event next_of_type(struct world *w, struct lk *lk, enum lk_event_type type)
{
        uint64_t end = give_up_time();
        struct lk_event e;

        while (lk_next(lk, &e) != 1 || e.type != type) {
                assert_false(has_given_up(end));
                world_turn(w);
        }
        return e;
}

static void stranded_report_is_not_withdrawn_by_an_earlier_ack(void **state)
{
        struct world *w = *state;
        struct store_secret *s = world_add(w, "db", "database/creds/notes", getuid());
        struct lk *lk = lk_open(w->path, "job", (const char *const[]){"db", NULL});
        uint64_t version;

        world_publish(w, "db", "{}", 60);
        version = next_of_type(w, lk, LK_SECRET).version;
        assert_int_equal(lk_ack(lk, "db", version), 0);
        lk_report_lag(lk, "db", version, LK_STRANDED);
        assert_int_equal(lk_keep(lk, "db", version + 1), 0); /* This is sent last, and refused. */
        next_of_type(w, lk, LK_SKIPPED);
        assert_int_equal(w->acked, 1);
        assert_non_null(store_find_unready(s, STORE_STRANDED, GIVE_UP_USEC, NULL));
        lk_close(lk);
}

static void adoption_ends_a_stranded_report_and_acknowledges_nothing(void **state)
{
        struct world *w = *state;
        struct store_secret *s = world_add(w, "db", "database/creds/notes", getuid());
        struct lk *lk = lk_open(w->path, "job", (const char *const[]){"db", NULL});
        uint64_t version;

        world_publish(w, "db", "{}", 60);
        version = next_of_type(w, lk, LK_SECRET).version;
        lk_report_lag(lk, "db", version, LK_STRANDED);
        lk_report_adopted(lk, "db", version);
        assert_int_equal(lk_keep(lk, "db", version + 1), 0); /* This is sent last, and refused. */
        next_of_type(w, lk, LK_SKIPPED);
        assert_int_equal(w->rejected, 1);
        assert_null(store_find_unready(s, STORE_STRANDED, GIVE_UP_USEC, NULL));
        assert_int_equal(w->acked, 0);

        assert_int_equal(lk_ack(lk, "db", version), 0);
        assert_int_equal(lk_keep(lk, "db", version + 2), 0);
        next_of_type(w, lk, LK_SKIPPED);
        assert_int_equal(w->acked, 1);
        lk_close(lk);
}

/* Returns whether the agent accepts a watch of 256 names of that length, from a consumer with the longest ID. */
static bool accepts_256_names(struct world *w, int name_len)
{
        static char names[256][65];
        const char *list[257] = {0};
        char consumer[65];
        struct lk *lk;
        bool fits;

        (void)snprintf(consumer, sizeof(consumer), "%064d", 0);
        for (int i = 0; i < 256; i++) {
                (void)snprintf(names[i], sizeof(names[i]), "%0*d", name_len, i);
                list[i] = names[i];
        }
        lk = lk_open(w->path, consumer, list);
        assert_non_null(lk);
        /* The secrets do not exist, so a request that fits gets another refusal. */
        fits = strstr(next_of_type(w, lk, LK_DOWN).reason, "HTTP status 403") != NULL;
        lk_close(lk);
        return fits;
}

static void names_of_25_characters_fit_256_times(void **state)
{
        assert_true(accepts_256_names(*state, 25));
        assert_false(accepts_256_names(*state, 26));
}

static void on_alarm(int signo)
{
        (void)signo;
}

/* Neither the end of the time nor a signal is an event. */
static void a_wait_ends_without_an_event_too(void **state)
{
        const struct sigaction wake = {.sa_handler = on_alarm};
        const struct itimerval soon = {.it_value.tv_usec = 20000, .it_interval.tv_usec = 20000}, never = {0};
        struct lk *lk = lk_open("/none/such", "job", (const char *const[]){"db", NULL});
        struct lk_event e;

        (void)state;
        assert_non_null(lk);
        assert_int_equal(lk_wait(lk, &e, WAIT_MS), 1);
        assert_int_equal(e.type, LK_DOWN);
        assert_non_null(strstr(e.reason, "No such file"));
        assert_null(lk_text(&e, "password"));
        assert_int_equal(lk_wait(lk, &e, 0), 0);
        assert_int_equal(lk_wait(lk, &e, 5), 0);
        assert_int_equal(sigaction(SIGALRM, &wake, NULL), 0);
        assert_int_equal(setitimer(ITIMER_REAL, &soon, NULL), 0);
        assert_int_equal(lk_wait(lk, &e, -1), -EINTR);
        assert_int_equal(setitimer(ITIMER_REAL, &never, NULL), 0);
        lk_close(lk);
}

static void wrong_arguments_open_nothing(void **state)
{
        static char long_path[200], long_name[66];
        static const struct {
                const char *socket, *consumer, *name;
                int error;
        } cases[] = {
                {NULL, "job", "db", EINVAL}, {"", "job", "db", EINVAL},        {"/s", NULL, "db", EINVAL},
                {"/s", "", "db", EINVAL},    {"/s", "a b", "db", EINVAL},      {"/s", "job", "a/b", EINVAL},
                {"/s", "job", NULL, EINVAL}, {"/s", "job", long_name, EINVAL}, {long_path, "job", "db", ENAMETOOLONG},
        };
        const char *many[258];

        (void)state;
        memset(long_path, 'a', sizeof(long_path) - 1);
        memset(long_name, 'a', sizeof(long_name) - 1);
        for (size_t i = 0; i < array_len(cases); i++) {
                errno = 0;
                assert_null(lk_open(cases[i].socket, cases[i].consumer, (const char *const[]){cases[i].name, NULL}));
                assert_int_equal(errno, cases[i].error);
        }
        for (size_t i = 0; i < array_len(many); i++)
                many[i] = i < 257 ? "db" : NULL;
        assert_null(lk_open("/s", "job", many));
        assert_int_equal(errno, EINVAL);
        lk_close(NULL);
}

int main(void)
{
        const struct CMUnitTest tests[] = {
                cmocka_unit_test_setup_teardown(a_program_without_a_loop_waits_for_events, world_new, world_free),
                cmocka_unit_test_setup_teardown(each_version_is_kept_and_the_requests_are_repeated_after_a_reconnect,
                                                world_new, world_free),
                cmocka_unit_test_setup_teardown(adoption_ends_a_stranded_report_and_acknowledges_nothing, world_new,
                                                world_free),
                cmocka_unit_test_setup_teardown(stranded_report_is_not_withdrawn_by_an_earlier_ack, world_new,
                                                world_free),
                cmocka_unit_test_setup_teardown(names_of_25_characters_fit_256_times, world_new, world_free),
                cmocka_unit_test(a_wait_ends_without_an_event_too),
                cmocka_unit_test(wrong_arguments_open_nothing),
        };

        return cmocka_run_group_tests_name("lk", tests, NULL, NULL);
}
