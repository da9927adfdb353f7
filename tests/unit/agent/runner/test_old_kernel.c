/* tests/unit/agent/runner/test_old_kernel.c: commands start, and inherit no descriptors, on a kernel without close_range(). */
#include <errno.h>
#include <fcntl.h>
#include <linux/filter.h>
#include <linux/seccomp.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <sys/prctl.h>
#include <sys/syscall.h>
#include <sys/wait.h>
#include <unistd.h>

#include <cmocka.h>

#include "agent/runner/runner.h"
#include "agent/runner/runner_helper.h"
#include "common/mem.h"

static void refuse_close_range(unsigned error)
{
        struct sock_filter filter[] = {
                BPF_STMT(BPF_LD | BPF_W | BPF_ABS, offsetof(struct seccomp_data, nr)),
                BPF_JUMP(BPF_JMP | BPF_JEQ | BPF_K, SYS_close_range, 0, 1),
                BPF_STMT(BPF_RET | BPF_K, SECCOMP_RET_ERRNO | error),
                BPF_STMT(BPF_RET | BPF_K, SECCOMP_RET_ALLOW),
        };
        const struct sock_fprog program = {.len = array_len(filter), .filter = filter};

        assert_int_equal(prctl(PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0), 0);
        assert_int_equal(prctl(PR_SET_SECCOMP, SECCOMP_MODE_FILTER, &program), 0);
        assert_int_equal(close_range(1000, 1000, 0), -1);
        assert_int_equal(errno, error);
}

/* An old kernel answers ENOSYS, and the seccomp profile of an old container runtime answers EPERM. */
static void command_starts_without_close_range(void **state)
{
        static const unsigned errors[] = {ENOSYS, EPERM};
        const struct runner_command command = {.shell = "test -e /proc/self/fd/2 && ! test -e /proc/self/fd/200"};

        (void)state;
        assert_int_equal(dup2(STDERR_FILENO, 200), 200);
        for (size_t i = 0; i < array_len(errors); i++) {
                int output_fd, failure_fd, status;
                pid_t pid;

                refuse_close_range(errors[i]);
                assert_int_equal(program_start(&command, -1, &pid, &output_fd, &failure_fd), 0);
                assert_int_equal(waitpid(pid, &status, 0), pid);
                assert_int_equal(status, 0);
                close(output_fd);
                close(failure_fd);
        }
}

int main(void)
{
        const struct CMUnitTest tests[] = {cmocka_unit_test(command_starts_without_close_range)};

        return cmocka_run_group_tests(tests, NULL, NULL);
}
