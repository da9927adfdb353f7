/* tests/unit/common/client/test_lk_fork.c: what leasekeeper.h(3) allows a parent and a child to do with a handle. */
#include <poll.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <string.h>
#include <sys/wait.h>
#include <unistd.h>

#include <cmocka.h>

#include "common/client/leasekeeper.h"
#include "tests/unit/support/support_command.h"
#include "tests/unit/support/support_wait.h"

/* --- the programs, which run in processes of their own and report on stdout --- */

static void require(bool condition)
{
        if (!condition)
                _exit(1);
}

static void report(const char *who, const char *what)
{
        printf("%s %s\n", who, what);
        require(fflush(stdout) == 0);
}

static struct lk *open_handle(const struct world *w, const char *consumer)
{
        struct lk *lk = lk_open(w->path, consumer, (const char *const[]){"db", NULL});

        require(lk != NULL);
        return lk;
}

/* Reports the next version. A reconnect would deliver a missed version too, so it is a failure unless the agent restarts. */
static uint64_t receive(struct lk *lk, const char *who, bool may_reconnect)
{
        struct lk_event e;

        do {
                require(lk_wait(lk, &e, GIVE_UP_SEC * 1000) == 1);
                require(may_reconnect || e.type != LK_DOWN);
        } while (e.type != LK_SECRET);
        report(who, lk_text(&e, "password"));
        return e.version;
}

/* A socket that stays in the epoll set after its end keeps lk_fd() readable for ever. */
static bool becomes_idle(struct lk *lk)
{
        struct pollfd p = {.fd = lk_fd(lk), .events = POLLIN};
        struct lk_event e;

        for (int i = 0; i < 1000; i++) {
                if (lk_next(lk, &e) == 0 && poll(&p, 1, 0) == 0)
                        return lk_wait(lk, &e, 1) >= 0;
        }
        return false;
}

/* If the other process removed a socket from the shared epoll set, versions would still arrive, but up to 50 s late. */
static void report_ready(const struct lk *lk, const char *who, unsigned sockets)
{
        char text[256];
        unsigned polled = 0;
        FILE *info;

        (void)snprintf(text, sizeof(text), "/proc/self/fdinfo/%d", lk_fd(lk));
        info = fopen(text, "re");
        require(info != NULL);
        while (fgets(text, sizeof(text), info))
                polled += strncmp(text, "tfd:", 4) == 0;
        (void)fclose(info);
        report(who, polled == sockets + 1 ? "ready" : "ready, but deaf"); /* The other descriptor is the timer. */
}

/* Returns a handle with both of its connections open: the watch, and an acknowledgement. */
static struct lk *open_busy_handle(const struct world *w)
{
        struct lk *lk = open_handle(w, "parent");
        struct lk_event e;

        require(lk_ack(lk, "db", receive(lk, "parent", false)) == 0);
        require(lk_next(lk, &e) == 0);
        return lk;
}

static int follow(struct lk *lk, const char *who, unsigned sockets)
{
        report_ready(lk, who, sockets);
        receive(lk, who, false);
        receive(lk, who, true);
        report(who, becomes_idle(lk) ? "done: idle" : "done: spinning");
        lk_close(lk);
        return 0;
}

static void wait_for_eof(int pipe_fds[2])
{
        char byte;

        close(pipe_fds[1]);
        require(read(pipe_fds[0], &byte, 1) == 0);
}

static int parent_keeps_the_handle(struct world *w, const char *child_action)
{
        struct lk *lk = open_busy_handle(w);
        int child_acted[2], parent_exited[2];
        pid_t pid;

        require(pipe(child_acted) == 0 && pipe(parent_exited) == 0);
        pid = fork();
        require(pid >= 0);
        if (pid > 0) {
                wait_for_eof(child_acted);
                return follow(lk, "parent", 2);
        }
        if (strcmp(child_action, "close") == 0)
                lk_close(lk);
        close(child_acted[1]);
        if (strcmp(child_action, "open") == 0) {
                lk = open_handle(w, "child");
                receive(lk, "child", false);
                return follow(lk, "child", 1);
        }
        wait_for_eof(parent_exited);
        return 0;
}

static int child_keeps_the_handle(struct world *w, const char *parent_action)
{
        struct lk *lk = open_busy_handle(w);
        int parent_acted[2];
        pid_t pid;

        require(pipe(parent_acted) == 0);
        pid = fork();
        require(pid >= 0);
        if (pid == 0) {
                wait_for_eof(parent_acted);
                return follow(lk, "child", 2);
        }
        if (strcmp(parent_action, "exit") == 0)
                return 0;
        lk_close(lk);
        close(parent_acted[1]);
        return waitpid(pid, NULL, 0) == pid ? 0 : 1;
}

/* The child receives one version on the inherited handle and exits. Then the parent receives one. */
static int both_use_the_handle(struct world *w, const char *child_action)
{
        struct lk *lk = open_handle(w, "parent");
        pid_t pid;

        receive(lk, "parent", false);
        pid = fork();
        require(pid >= 0);
        if (pid == 0) {
                if (strcmp(child_action, "reread") == 0)
                        lk_reread(lk);
                receive(lk, "child", false);
                return 0;
        }
        require(waitpid(pid, NULL, 0) == pid);
        report_ready(lk, "parent", 1);
        receive(lk, "parent", false);
        return 0;
}

/* --- the tests --- */

static void publish(struct world *w, const char *password)
{
        char data[64];

        (void)snprintf(data, sizeof(data), "{\"password\":\"%s\"}", password);
        world_publish(w, "db", data, 0);
}

static void start(struct world *w, struct run *r, command_fn program, const char *action)
{
        world_add(w, "db", "secret/data/db", getuid());
        publish(w, "one");
        begin(w, r, program, action);
}

static void restart_with(struct world *w, const char *password)
{
        world_stop(w);
        publish(w, password);
        world_start(w);
}

static void expect(struct world *w, struct run *r, const char *who, const char *what)
{
        char line[64];

        (void)snprintf(line, sizeof(line), "%s %s", who, what);
        wait_for_text(w, r, line);
        assert_null(strstr(buf_text(&r->text[0]), "deaf"));
}

static void assert_success(struct world *w, struct run *r)
{
        finish(w, r);
        assert_null(strstr(buf_text(&r->text[0]), "spinning"));
        assert_int_equal(r->code, 0);
        run_done(r);
}

/* The process gets a new version on the connection that it had at the fork, and another after a restart of the agent. */
static void assert_follows(struct world *w, const char *who, command_fn program, const char *action)
{
        struct run r;

        start(w, &r, program, action);
        expect(w, &r, who, "ready");
        publish(w, "two");
        expect(w, &r, who, "two");
        restart_with(w, "three");
        expect(w, &r, who, "three");
        expect(w, &r, who, "done");
        assert_success(w, &r);
}

static void child_may_ignore_its_copy(void **state)
{
        assert_follows(*state, "parent", parent_keeps_the_handle, "ignore");
}

static void child_may_close_its_copy(void **state)
{
        assert_follows(*state, "parent", parent_keeps_the_handle, "close");
}

static void child_may_take_over_after_the_parent_closes(void **state)
{
        assert_follows(*state, "child", child_keeps_the_handle, "close");
}

static void child_may_take_over_after_the_parent_exits(void **state)
{
        assert_follows(*state, "child", child_keeps_the_handle, "exit");
}

static void child_may_open_its_own_handle(void **state)
{
        struct world *w = *state;
        struct run r;

        start(w, &r, parent_keeps_the_handle, "open");
        expect(w, &r, "child", "one");
        publish(w, "two");
        expect(w, &r, "parent", "two");
        expect(w, &r, "child", "two");
        restart_with(w, "three");
        expect(w, &r, "parent", "done");
        expect(w, &r, "child", "done");
        assert_success(w, &r);
}

static void shared_handle_delivers_each_event_to_one_process(void **state)
{
        struct world *w = *state;
        struct run r;

        start(w, &r, both_use_the_handle, "wait");
        expect(w, &r, "parent", "one");
        publish(w, "two");
        expect(w, &r, "parent", "ready");
        publish(w, "three");
        expect(w, &r, "parent", "three");
        assert_string_equal(buf_text(&r.text[0]), "parent one\nchild two\nparent ready\nparent three\n");
        assert_success(w, &r);
}

/* The manual does not promise this, but it has always worked. */
static void child_that_rereads_does_not_disturb_a_waiting_parent(void **state)
{
        struct world *w = *state;
        struct run r;

        start(w, &r, both_use_the_handle, "reread");
        expect(w, &r, "child", "one");
        expect(w, &r, "parent", "ready");
        publish(w, "two");
        expect(w, &r, "parent", "two");
        assert_success(w, &r);
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, world_new, world_free)

int main(void)
{
        const struct CMUnitTest tests[] = {
                TEST(child_may_ignore_its_copy),
                TEST(child_may_close_its_copy),
                TEST(child_may_take_over_after_the_parent_closes),
                TEST(child_may_take_over_after_the_parent_exits),
                TEST(child_may_open_its_own_handle),
                TEST(shared_handle_delivers_each_event_to_one_process),
                TEST(child_that_rereads_does_not_disturb_a_waiting_parent),
        };

        return cmocka_run_group_tests_name("lk_fork", tests, NULL, NULL);
}
