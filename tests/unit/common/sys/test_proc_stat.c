/* tests/unit/common/sys/test_proc_stat.c: the parser of /proc/PID/stat, on real processes and on given lines. */
#include <errno.h>
#include <setjmp.h>
#include <signal.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/prctl.h>
#include <sys/wait.h>
#include <unistd.h>

#include <cmocka.h>

#include "common/clock.h"
#include "common/sys/proc_stat.h"

static int parse(const char *line, struct proc_stat *ret_stat)
{
        int fd = memfd_create("stat", MFD_CLOEXEC), err;

        assert_int_equal(write(fd, line, strlen(line)), strlen(line));
        err = proc_stat_read_fd(fd, ret_stat);
        close(fd);
        return err;
}

static void child_is_followed_until_it_is_reaped(void **state)
{
        struct proc_stat self, child;
        siginfo_t info;
        pid_t pid;

        (void)state;
        assert_int_equal(prctl(PR_SET_NAME, "a) Z (\nb"), 0);
        assert_int_equal(proc_stat_read(PROC_STAT_SELF, &self), 0);
        assert_string_equal(self.name, "a) Z (\nb");
        assert_false(self.has_exited || self.is_suspended || self.is_only_forked);

        pid = fork();
        if (pid == 0)
                _exit(raise(SIGSTOP));
        assert_int_equal(waitid(P_PID, (id_t)pid, &info, WSTOPPED), 0);
        assert_int_equal(proc_stat_read(pid, &child), 0);
        assert_int_equal(kill(pid, SIGKILL), 0);
        assert_true(child.is_suspended && child.is_only_forked && !child.has_exited);
        assert_in_range(child.start_usec, self.start_usec, clock_boottime_usec());

        assert_int_equal(waitid(P_PID, (id_t)pid, &info, WEXITED | WNOWAIT), 0);
        assert_int_equal(proc_stat_read(pid, &child), 0);
        assert_true(child.has_exited);
        assert_int_equal(waitpid(pid, NULL, 0), pid);
        assert_int_equal(proc_stat_read(pid, &child), -ENOENT);
}

static void traced_process_with_a_long_name_is_parsed(void **state)
{
        struct proc_stat stat;

        (void)state;
        assert_int_equal(
                parse("7 (a-name-of-over-15-bytes) t 1 7 7 0 -1 4194304 1 2 3 4 5 6 7 8 -2 -5 1 0 300 9 9\n", &stat),
                0);
        assert_string_equal(stat.name, "a-name-of-over-");
        assert_true(stat.is_suspended);
        assert_int_equal(stat.start_usec, 300 * USEC_PER_SEC / (uint64_t)sysconf(_SC_CLK_TCK));
}

static void malformed_line_is_rejected(void **state)
{
        static const char *const lines[] = {"", "7 (a", "7 )a(", "7 (a)", "7 (a) ", "7 (a) S 1 7 7 0 -1 0 1 2\n", NULL};
        struct proc_stat stat;

        (void)state;
        for (const char *const *line = lines; *line; line++)
                assert_int_equal(parse(*line, &stat), -EINVAL);
}

/* The kernel reports a peer in another PID namespace as process 0. */
static void process_0_is_not_the_caller(void **state)
{
        struct proc_stat stat;

        (void)state;
        assert_int_equal(proc_stat_read(0, &stat), -ENOENT);
}

int main(void)
{
        const struct CMUnitTest tests[] = {
                cmocka_unit_test(child_is_followed_until_it_is_reaped),
                cmocka_unit_test(traced_process_with_a_long_name_is_parsed),
                cmocka_unit_test(malformed_line_is_rejected),
                cmocka_unit_test(process_0_is_not_the_caller),
        };

        return cmocka_run_group_tests(tests, NULL, NULL);
}
