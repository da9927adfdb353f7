/* tests/unit/common/sys/test_host.c: the probes of the host, and the substitute for a pidfd. */
#include <errno.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <sys/prctl.h>
#include <sys/syscall.h>
#include <sys/wait.h>
#include <unistd.h>

#include <cmocka.h>
#include <linux/filter.h>
#include <linux/seccomp.h>

#include "common/mem.h"
#include "common/sys/host.h"
#include "common/sys/pidfd.h"

static int netlink_error;

int socket(int domain, int type, int protocol)
{
        errno = netlink_error;
        return domain == AF_NETLINK && netlink_error ? -1 : (int)syscall(SYS_socket, domain, type, protocol);
}

static void shortage_proves_nothing_and_a_feature_can_appear(void **state)
{
        (void)state;
        netlink_error = EMFILE;
        assert_false(host_lacks(HOST_TCP_PEERS));
        assert_false(host_has(HOST_TCP_PEERS));
        netlink_error = EPROTONOSUPPORT;
        assert_true(host_lacks(HOST_TCP_PEERS));
        assert_int_equal(host_recheck(HOST_TCP_PEERS), EPROTONOSUPPORT);
        netlink_error = 0;
        assert_int_equal(host_recheck(HOST_TCP_PEERS), 0);
        assert_true(host_has(HOST_TCP_PEERS));
}

static void refuse_pidfd_open(void)
{
        struct sock_filter code[] = {
                BPF_STMT(BPF_LD | BPF_W | BPF_ABS, offsetof(struct seccomp_data, nr)),
                BPF_JUMP(BPF_JMP | BPF_JEQ | BPF_K, SYS_pidfd_open, 0, 1),
                BPF_STMT(BPF_RET | BPF_K, SECCOMP_RET_ERRNO | ENOSYS),
                BPF_STMT(BPF_RET | BPF_K, SECCOMP_RET_ALLOW),
        };
        const struct sock_fprog filter = {.len = array_len(code), .filter = code};

        assert_int_equal(prctl(PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0), 0);
        assert_int_equal(prctl(PR_SET_SECCOMP, SECCOMP_MODE_FILTER, &filter, 0, 0), 0);
}

static void exit_is_noticed_without_pidfd(void **state)
{
        int ends[2], fd;
        siginfo_t info;
        pid_t pid;
        char byte;

        (void)state;
        refuse_pidfd_open();
        assert_true(host_lacks(HOST_PIDFD));
        assert_int_equal(prctl(PR_SET_NAME, "a) R (b"),
                         0); /* The child's name imitates the state of a running process. */
        assert_int_equal(pipe(ends), 0);
        pid = fork();
        if (pid == 0) {
                close(ends[1]);
                _exit((int)read(ends[0], &byte, 1));
        }
        fd = pidfd_new(pid);
        assert_true(pidfd_is_alive(fd));
        close(ends[1]);
        assert_int_equal(waitid(P_PID, (id_t)pid, &info, WEXITED | WNOWAIT), 0);
        assert_false(pidfd_is_alive(fd));
        assert_int_equal(waitpid(pid, NULL, 0), pid);
        assert_false(pidfd_is_alive(fd));
        close(ends[0]);
        close(fd);
}

int main(void)
{
        const struct CMUnitTest tests[] = {
                cmocka_unit_test(shortage_proves_nothing_and_a_feature_can_appear),
                cmocka_unit_test(exit_is_noticed_without_pidfd),
        };

        return cmocka_run_group_tests(tests, NULL, NULL);
}
