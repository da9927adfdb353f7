/* tests/unit/common/fs/test_file_watch.c: a credential file is noticed however it gets there. */
#include <errno.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/inotify.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <sys/wait.h>
#include <unistd.h>

#include <cmocka.h>

#include "common/clock.h"
#include "common/fs/file_watch.h"
#include "common/loop/loop.h"
#include "common/mem.h"
#include "tests/unit/support/support_clock.h"

struct scene {
        char dir[64];
        char *path;
        struct loop *loop;
        struct file_watch *watch;
        unsigned told;
};

static void on_change(void *arg)
{
        struct scene *s = arg;

        s->told++;
        loop_stop(s->loop);
}

static int setup(void **state)
{
        struct scene *s = mem_new(sizeof(*s));
        const char *paths[2] = {NULL};

        snprintf(s->dir, sizeof(s->dir), "/tmp/lk-watch-XXXXXX");
        assert_non_null(mkdtemp(s->dir));
        s->path = mem_printf("%s/secret-id", s->dir);
        s->loop = loop_new();
        paths[0] = s->path;
        s->watch = file_watch_new(s->loop, paths, on_change, s);
        assert_non_null(s->watch);
        *state = s;
        return 0;
}

static int teardown(void **state)
{
        struct scene *s = *state;

        file_watch_free(s->watch);
        loop_free(s->loop);
        stepped_forget();
        unlink(s->path);
        rmdir(s->dir);
        mem_free(s->path);
        mem_free(s);
        return 0;
}

static void put(const char *path)
{
        FILE *f = fopen(path, "w");

        assert_non_null(f);
        assert_true(fputs("content", f) >= 0);
        fclose(f);
}

static unsigned told_within(struct scene *s, uint64_t usec)
{
        s->told = 0;
        for (uint64_t end = clock_boottime_usec() + usec; !s->told && clock_boottime_usec() < end;)
                stepped_pass(s->loop, 10 * USEC_PER_MSEC);
        return s->told;
}

static void written_file_is_noticed(void **state)
{
        struct scene *s = *state;

        put(s->path);
        assert_int_equal(told_within(s, 2 * USEC_PER_SEC), 1);
}

static void renamed_file_is_noticed(void **state)
{
        struct scene *s = *state;
        cleanup_free char *other = mem_printf("%s/other", s->dir);

        put(other);
        assert_int_equal(rename(other, s->path), 0);
        assert_int_equal(told_within(s, 2 * USEC_PER_SEC), 1);
}

/* Written as root with 0600, then given to the agent: only now can it be read. */
static void file_that_becomes_readable_is_noticed(void **state)
{
        struct scene *s = *state;

        put(s->path);
        assert_int_equal(told_within(s, 2 * USEC_PER_SEC), 1);
        assert_int_equal(chmod(s->path, 0640), 0);
        assert_int_equal(told_within(s, 2 * USEC_PER_SEC), 1);
}

static void on_any(void *told)
{
        ++*(unsigned *)told;
}

static int next_descriptor(void)
{
        int fd = dup(STDERR_FILENO);

        close(fd);
        return fd;
}

/* Of those that tell of files the kernel gives a user 128. */
static void many_watches_take_one_descriptor(void **state)
{
        struct scene *s = *state;
        const char *const paths[] = {s->path, NULL};
        struct file_watch *others[200];
        int before = next_descriptor();
        unsigned told[200] = {0};

        for (size_t i = 0; i < array_len(others); i++)
                others[i] = file_watch_new(s->loop, paths, on_any, &told[i]);
        assert_int_equal(next_descriptor(), before);
        file_watch_free(others[0]);
        put(s->path);
        (void)told_within(s, 2 * USEC_PER_SEC);
        (void)told_within(s, USEC_PER_SEC / 10); /* those that were due at the same moment */
        for (size_t i = 0; i < array_len(others); i++)
                assert_int_equal(told[i], i > 0);
        for (size_t i = 1; i < array_len(others); i++)
                file_watch_free(others[i]);
}

static void other_files_are_none_of_its_business(void **state)
{
        struct scene *s = *state;
        cleanup_free char *other = mem_printf("%s/other", s->dir);

        put(other);
        assert_int_equal(told_within(s, USEC_PER_SEC / 2), 0);
        unlink(other);
}

static void folder_that_comes_back_is_watched_again(void **state)
{
        struct scene *s = *state;

        assert_int_equal(rmdir(s->dir), 0);
        told_within(s, USEC_PER_SEC / 10);
        assert_int_equal(mkdir(s->dir, 0700), 0);
        assert_int_equal(told_within(s, 5 * USEC_PER_SEC), 1); /* the file may have come with it */
        put(s->path);
        assert_int_equal(told_within(s, 2 * USEC_PER_SEC), 1);
}

static void folder_in_the_place_of_one_moved_away_is_watched(void **state)
{
        struct scene *s = *state;
        cleanup_free char *away = mem_printf("%s.away", s->dir), *old = mem_printf("%s.away/secret-id", s->dir);

        assert_int_equal(rename(s->dir, away), 0);
        assert_int_equal(mkdir(s->dir, 0700), 0);
        assert_int_equal(told_within(s, 5 * USEC_PER_SEC), 1);
        put(s->path);
        assert_int_equal(told_within(s, 2 * USEC_PER_SEC), 1);
        put(old); /* that one is not ours any more */
        assert_int_equal(told_within(s, USEC_PER_SEC / 2), 0);
        unlink(old);
        rmdir(away);
}

static void folder_that_is_not_there_at_first_is_looked_for(void **state)
{
        struct scene *s = *state;
        const char *const paths[] = {s->path, NULL};

        file_watch_free(s->watch);
        assert_int_equal(rmdir(s->dir), 0);
        s->watch = file_watch_new(s->loop, paths, on_change, s);
        assert_int_equal(mkdir(s->dir, 0700), 0);
        assert_int_equal(told_within(s, 5 * USEC_PER_SEC), 1);
        put(s->path);
        assert_int_equal(told_within(s, 2 * USEC_PER_SEC), 1);
}

/* Runs a shell script in the test's directory. */
static void shell(const struct scene *s, const char *script)
{
        pid_t pid = fork();
        int status;

        if (pid == 0) {
                if (chdir(s->dir) == 0)
                        execl("/bin/sh", "sh", "-ec", script, NULL);
                _exit(127);
        }
        assert_int_equal(waitpid(pid, &status, 0), pid);
        assert_int_equal(status, 0);
}

static void watch_again(struct scene *s)
{
        file_watch_free(s->watch);
        s->watch = file_watch_new(s->loop, (const char *const[]){s->path, NULL}, on_change, s);
}

static void changes_along_the_path_are_noticed(void **state)
{
        static const char *const cases[][4] = {
                /* The starting point, then changes that must each be noticed. */
                {"echo 1 >secret-id", "rm secret-id", "echo 2 >secret-id", "mv secret-id away"},
                {"mkdir a; echo 1 >a/f; ln -s a/f secret-id", "echo 2 >a/f", "echo 3 >a/g; mv a/g a/f", "rm a/f"},
                {"mkdir a b; touch a/f b/f; ln -s a/f secret-id", "ln -sf \"$PWD/b/f\" secret-id", "echo 2 >b/f"},
                {"mkdir -p a/x b/x; touch a/x/f b/x/f; ln -s a current; ln -s current/x/f secret-id",
                 "ln -s b new; mv -T new current", "echo 2 >b/x/f"},
                {"mkdir -p v/..1/d v/..2/d; touch v/..1/d/f v/..2/d/f; ln -s ..1 v/..data; ln -s ..data/d v/d; "
                 "ln -s v/d/f secret-id",
                 "ln -s ..2 v/..tmp; mv -T v/..tmp v/..data", "ln -s ..1 v/..tmp; mv -T v/..tmp v/..data"},
                {"mkdir -p a/x b/x; touch a/x/f b/x/f; ln -s a/x/f secret-id", "mv a old; mv b a", "echo 2 >a/x/f"},
                {"mkdir a; echo 1 >a/f; ln a/f secret-id", "echo 2 >a/f"},
                {"ln -s secret-id secret-id", "rm secret-id; echo 1 >secret-id"},
        };
        struct scene *s = *state;

        for (size_t i = 0; i < array_len(cases); i++) {
                shell(s, cases[i][0]);
                watch_again(s);
                for (size_t k = 1; k < 4 && cases[i][k]; k++) {
                        shell(s, cases[i][k]);
                        if (told_within(s, 10 * USEC_PER_SEC) != 1)
                                fail_msg("not noticed: %s (after: %s)", cases[i][k], cases[i][0]);
                }
                shell(s, "rm -rf ./*");
        }
}

static void writer_that_keeps_the_file_open_is_noticed(void **state)
{
        struct scene *s = *state;
        FILE *f = fopen(s->path, "w");

        assert_non_null(f);
        watch_again(s);
        assert_true(fputs("content", f) >= 0 && fflush(f) == 0);
        assert_int_equal(told_within(s, 10 * USEC_PER_SEC), 1);
        fclose(f);
}

static void former_target_of_a_link_is_ignored(void **state)
{
        struct scene *s = *state;

        shell(s, "touch a b; ln -s a secret-id");
        watch_again(s);
        shell(s, "ln -sf b secret-id");
        assert_int_equal(told_within(s, 10 * USEC_PER_SEC), 1);
        shell(s, "echo 2 >a; rm a");
        assert_int_equal(told_within(s, USEC_PER_SEC / 3), 0);
        shell(s, "rm b");
}

static bool lacks_inotify;

int inotify_init1(int flags)
{
        errno = EMFILE;
        return lacks_inotify ? -1 : (int)syscall(SYS_inotify_init1, flags);
}

static void files_are_polled_until_inotify_is_available(void **state)
{
        struct scene *s = *state;
        const char *paths[] = {s->path, NULL};
        struct file_watch *old;

        file_watch_free(s->watch);
        lacks_inotify = true;
        old = file_watch_new(s->loop, paths, on_change, s);
        put(s->path);
        assert_int_equal(told_within(s, 2 * USEC_PER_SEC), 1);

        /* A change just before the watch is replaced is reported once. */
        unlink(s->path);
        s->watch = file_watch_new(s->loop, paths, on_change, s);
        file_watch_free(old);
        assert_int_equal(told_within(s, 2 * USEC_PER_SEC), 1);
        assert_int_equal(told_within(s, 3 * USEC_PER_SEC), 0);

        lacks_inotify = false;
        assert_int_equal(told_within(s, 2 * USEC_PER_SEC), 1);
        put(s->path);
        assert_int_equal(told_within(s, USEC_PER_SEC / 3), 1); /* This is sooner than a poll. */
}

int main(void)
{
        const struct CMUnitTest tests[] = {
                cmocka_unit_test_setup_teardown(written_file_is_noticed, setup, teardown),
                cmocka_unit_test_setup_teardown(renamed_file_is_noticed, setup, teardown),
                cmocka_unit_test_setup_teardown(file_that_becomes_readable_is_noticed, setup, teardown),
                cmocka_unit_test_setup_teardown(many_watches_take_one_descriptor, setup, teardown),
                cmocka_unit_test_setup_teardown(other_files_are_none_of_its_business, setup, teardown),
                cmocka_unit_test_setup_teardown(folder_that_comes_back_is_watched_again, setup, teardown),
                cmocka_unit_test_setup_teardown(folder_in_the_place_of_one_moved_away_is_watched, setup, teardown),
                cmocka_unit_test_setup_teardown(folder_that_is_not_there_at_first_is_looked_for, setup, teardown),
                cmocka_unit_test_setup_teardown(changes_along_the_path_are_noticed, setup, teardown),
                cmocka_unit_test_setup_teardown(writer_that_keeps_the_file_open_is_noticed, setup, teardown),
                cmocka_unit_test_setup_teardown(former_target_of_a_link_is_ignored, setup, teardown),
                cmocka_unit_test_setup_teardown(files_are_polled_until_inotify_is_available, setup, teardown),
        };

        return cmocka_run_group_tests(tests, NULL, NULL);
}
