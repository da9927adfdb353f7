/* tests/unit/common/sys/test_harden.c: what common/sys/harden.h promises. */
#include "common/sys/harden.h"
#include "tests/unit/support/support_memscan.h"

#include <errno.h>
#include <fcntl.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/resource.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <unistd.h>

#include <cmocka.h>

#if defined(__SANITIZE_ADDRESS__)
#define IS_SANITIZED 1
#elif defined(__has_feature)
#if __has_feature(address_sanitizer)
#define IS_SANITIZED 1
#endif
#endif
#ifndef IS_SANITIZED
#define IS_SANITIZED 0
#endif

/* In a child: what is given up cannot be taken back. Return: the number of the first promise that is not kept; 0. */
static int look_after_hardening(void)
{
        struct rlimit limit;

        close(STDIN_FILENO);
        close(STDOUT_FILENO);
        harden_process();
        if (prctl(PR_GET_DUMPABLE, 0, 0, 0, 0) != IS_SANITIZED)
                return 1;
        if (getrlimit(RLIMIT_CORE, &limit) < 0 || limit.rlim_cur != 0 || limit.rlim_max != 0)
                return 2;
        if (umask(0) != 077)
                return 3;
        if (prctl(PR_GET_NO_NEW_PRIVS, 0, 0, 0, 0) != 1)
                return 4;
        if (fcntl(STDIN_FILENO, F_GETFD) < 0 || fcntl(STDOUT_FILENO, F_GETFD) < 0)
                return 5;
        return 0;
}

static void process_gives_up_what_it_need_not(void **state)
{
        int status;
        pid_t pid = fork();

        (void)state;
        if (pid == 0)
                _exit(look_after_hardening());
        assert_int_equal(waitpid(pid, &status, 0), pid);
        assert_true(WIFEXITED(status));
        assert_int_equal(WEXITSTATUS(status), 0);
}

/* What a program started by us would inherit stays as it was. */
static int look_after_hardening_a_launcher(void)
{
        struct rlimit before, after;
        int privileges = prctl(PR_GET_NO_NEW_PRIVS, 0, 0, 0, 0);

        umask(022);
        (void)getrlimit(RLIMIT_CORE, &before);
        harden_launcher();
        if (prctl(PR_GET_DUMPABLE, 0, 0, 0, 0) != IS_SANITIZED)
                return 1;
        if (getrlimit(RLIMIT_CORE, &after) < 0 || after.rlim_cur != before.rlim_cur ||
            after.rlim_max != before.rlim_max)
                return 2;
        if (umask(0) != 022)
                return 3;
        return prctl(PR_GET_NO_NEW_PRIVS, 0, 0, 0, 0) == privileges ? 0 : 4;
}

static void a_launcher_gives_up_nothing_for_its_programs(void **state)
{
        int status;
        pid_t pid = fork();

        (void)state;
        if (pid == 0)
                _exit(look_after_hardening_a_launcher());
        assert_int_equal(waitpid(pid, &status, 0), pid);
        assert_true(WIFEXITED(status));
        assert_int_equal(WEXITSTATUS(status), 0);
}

static void realloc_keeps_the_content(void **state)
{
        char *ptr = wipe_realloc(NULL, 4);

        (void)state;
        memcpy(ptr, "abc", 4);
        for (size_t size = 4; size < 100000; size = size * 3 + 1) {
                ptr = wipe_realloc(ptr, size);
                assert_string_equal(ptr, "abc");
        }
        ptr = wipe_realloc(ptr, 2);
        assert_memory_equal(ptr, "ab", 2);
        assert_null(wipe_realloc(ptr, 0));
        wipe_free(NULL);
}

static void hooks_behave_like_malloc(void **state)
{
        char *text = wipe_strdup("text"), *zero = wipe_calloc(10, 10);

        (void)state;
        assert_string_equal(text, "text");
        for (int i = 0; i < 100; i++)
                assert_int_equal(zero[i], 0);
        wipe_free(text);
        wipe_free(zero);
}

/* OpenSSL would go on with what it could set up by half, for good. */
static void without_memory_the_process_ends(void **state)
{
        const struct rlimit little = {1 << 20, 1 << 20};
        int status;
        pid_t pid;

        (void)state;
        if (IS_SANITIZED) /* which has a malloc of its own */
                skip();
        pid = fork();
        if (pid == 0) {
                (void)setrlimit(RLIMIT_AS, &little);
                _exit(wipe_malloc(64 << 20) ? 2 : 3);
        }
        assert_int_equal(waitpid(pid, &status, 0), pid);
        assert_true(WIFEXITED(status));
        assert_int_equal(WEXITSTATUS(status), 1);
}

static void nothing_is_left_behind(void **state)
{
        const unsigned seed = (unsigned)getpid() + 3;
        char *ptr = wipe_malloc(MEMSCAN_LEN);

        (void)state;
        memscan_fill(seed, ptr);
        assert_int_equal(memscan_count(seed), 1);
        ptr = wipe_realloc(ptr, 100000); /* moves */
        assert_int_equal(memscan_count(seed), 1);
        memscan_fill(seed, ptr + 5000);
        ptr = wipe_realloc(ptr, 5000); /* the part that is cut off */
        assert_int_equal(memscan_count(seed), 1);
        wipe_free(ptr);
        assert_int_equal(memscan_count(seed), 0);
}

int main(void)
{
        const struct CMUnitTest tests[] = {
                cmocka_unit_test(process_gives_up_what_it_need_not),
                cmocka_unit_test(a_launcher_gives_up_nothing_for_its_programs),
                cmocka_unit_test(realloc_keeps_the_content),
                cmocka_unit_test(hooks_behave_like_malloc),
                cmocka_unit_test(without_memory_the_process_ends),
                cmocka_unit_test(nothing_is_left_behind),
        };

        return cmocka_run_group_tests(tests, NULL, NULL);
}
