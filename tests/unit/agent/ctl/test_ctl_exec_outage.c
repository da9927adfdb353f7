/* tests/unit/agent/ctl/test_ctl_exec_outage.c: tells a server that refuses clients from a worker, with real sockets and a child process. */
#include <linux/capability.h>
#include <netinet/in.h>
#include <sched.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/fsuid.h>
#include <sys/prctl.h>
#include <sys/socket.h>
#include <sys/syscall.h>
#include <sys/un.h>
#include <sys/wait.h>
#include <unistd.h>

#include <cmocka.h>

#include "agent/ctl/exec/ctl_exec_outage.h"

#define NOBODY 65534

enum order { ACCEPT = 'a', CONNECT_TO_ITSELF = 'i', CLOSE_LISTENER = 'c', DROP_ROOT = 'd', FORK = 'f', CHURN = 'u' };

static struct program {
        pid_t pid;
        int control; /* The program exits when this is closed. */
        union {
                struct sockaddr any;
                struct sockaddr_in four;
                struct sockaddr_un local;
        } address;
        socklen_t len;
        char dir[32];
        struct exec_outage *outage;
} p;

static int connect_to_program(void)
{
        int fd = socket(p.address.any.sa_family, SOCK_STREAM, 0);

        return connect(fd, &p.address.any, p.len) == 0 ? fd : -1;
}

/* Opens and closes sockets, like a task that connects to a database for each step. */
static void churn(void)
{
        pid_t parent = getppid();

        while (getppid() == parent) {
                int fd = socket(AF_UNIX, SOCK_STREAM, 0);

                usleep(100);
                close(fd);
        }
        _exit(0);
}

static bool obey(char order, int listener)
{
        if (order == DROP_ROOT) /* A real entry point becomes dumpable again by executing the server. */
                return setgid(NOBODY) == 0 && setuid(NOBODY) == 0 && prctl(PR_SET_DUMPABLE, 1UL, 0UL, 0UL, 0UL) == 0;
        if (order == FORK) { /* The child obeys from now on, and the master only keeps the listener. */
                if (fork() > 0)
                        _exit(wait(NULL) < 0);
                return true;
        }
        if (order == CHURN) {
                if (fork() == 0)
                        churn();
                return true;
        }
        if (order == CLOSE_LISTENER)
                return close(listener) == 0;
        if (order == CONNECT_TO_ITSELF && connect_to_program() < 0)
                return false;
        return accept(listener, NULL, NULL) >= 0;
}

static void tell(char order)
{
        assert_int_equal(write(p.control, &order, 1), 1);
        assert_int_equal(read(p.control, &order, 1), 1);
}

static int open_listener(int family)
{
        int fd = socket(family, SOCK_STREAM, 0);

        p = (struct program){.address.any.sa_family = (sa_family_t)family, .dir = "/tmp/lk-outage-XXXXXX"};
        assert_non_null(mkdtemp(p.dir));
        p.len = family == AF_UNIX ? sizeof(p.address.local) : sizeof(p.address.four);
        if (family == AF_UNIX)
                snprintf(p.address.local.sun_path, sizeof(p.address.local.sun_path), "%s/a b.sock", p.dir);
        else
                p.address.four.sin_addr.s_addr = htonl(INADDR_LOOPBACK);
        assert_int_equal(bind(fd, &p.address.any, p.len), 0);
        assert_int_equal(listen(fd, 8), 0);
        assert_int_equal(getsockname(fd, &p.address.any, &p.len), 0);
        return fd;
}

static int start_with(int family, void **state)
{
        int listener = open_listener(family), control[2];
        char order;

        (void)state;
        assert_int_equal(socketpair(AF_UNIX, SOCK_STREAM, 0, control), 0);
        p.pid = fork();
        if (p.pid == 0) {
                close(control[0]);
                while (read(control[1], &order, 1) == 1 && obey(order, listener) && write(control[1], &order, 1) == 1)
                        continue;
                _exit(0);
        }
        close(listener);
        close(control[1]);
        p.control = control[0];
        p.outage = exec_outage_new(p.pid);
        assert_non_null(p.outage);
        return 0;
}

static int start_on_tcp(void **state)
{
        return start_with(AF_INET, state);
}

static int start_on_unix(void **state)
{
        return start_with(AF_UNIX, state);
}

static int stop(void **state)
{
        (void)state;
        close(p.control);
        waitpid(p.pid, NULL, 0);
        exec_outage_free(p.outage);
        if (p.address.any.sa_family == AF_UNIX)
                unlink(p.address.local.sun_path);
        return rmdir(p.dir);
}

static void closed_port_with_a_client_is_an_outage(void **state)
{
        int client = connect_to_program();

        (void)state;
        tell(ACCEPT);
        assert_int_equal(exec_outage_check(p.outage), EXEC_PORT_OPEN);
        tell(CLOSE_LISTENER);
        assert_int_equal(exec_outage_check(p.outage), EXEC_PORT_DRAINING);
        close(client);
}

static void closed_port_without_a_client_is_no_outage(void **state)
{
        (void)state;
        tell(CLOSE_LISTENER);
        assert_int_equal(exec_outage_check(p.outage), EXEC_PORT_CLOSED);
}

static void client_that_has_hung_up_does_not_count(void **state)
{
        int client = connect_to_program();

        (void)state;
        tell(ACCEPT);
        tell(CLOSE_LISTENER);
        close(client);
        assert_int_equal(exec_outage_check(p.outage), EXEC_PORT_CLOSED);
}

static void programs_own_connection_does_not_count(void **state)
{
        (void)state;
        tell(CONNECT_TO_ITSELF);
        tell(CLOSE_LISTENER);
        assert_int_equal(exec_outage_check(p.outage), EXEC_PORT_CLOSED);
}

static void master_that_keeps_the_port_does_not_hide_an_outage(void **state)
{
        int client;

        (void)state;
        tell(FORK);
        exec_outage_free(p.outage);
        p.outage = exec_outage_new(p.pid);
        client = connect_to_program();
        tell(ACCEPT);
        assert_int_equal(exec_outage_check(p.outage), EXEC_PORT_OPEN);
        tell(CLOSE_LISTENER);
        assert_int_equal(exec_outage_check(p.outage), EXEC_PORT_DRAINING);
        close(client);
        assert_int_equal(exec_outage_check(p.outage), EXEC_PORT_OPEN);
}

static void short_connection_of_a_task_is_no_client(void **state)
{
        (void)state;
        tell(CLOSE_LISTENER);
        tell(CHURN);
        for (int i = 0; i < 50; i++)
                assert_int_equal(exec_outage_check(p.outage), EXEC_PORT_CLOSED);
}

/* The kernel lists that connection only in the client's namespace. */
static void client_in_another_network_namespace_counts(void **state)
{
        int control[2];
        char byte = 0;
        pid_t client;
        bool is_connected, has_begun = false;

        (void)state;
        assert_int_equal(socketpair(AF_UNIX, SOCK_STREAM, 0, control), 0);
        client = fork();
        if (client == 0) {
                close(control[0]);
                if ((unshare(CLONE_NEWNET) == 0 || unshare(CLONE_NEWUSER | CLONE_NEWNET) == 0) &&
                    connect_to_program() >= 0 && write(control[1], &byte, 1) == 1)
                        _exit(read(control[1], &byte, 1) != 0);
                _exit(1);
        }
        close(control[1]);
        is_connected = read(control[0], &byte, 1) == 1;
        if (is_connected) {
                tell(ACCEPT);
                tell(CLOSE_LISTENER);
                has_begun = exec_outage_check(p.outage) == EXEC_PORT_DRAINING;
        }
        close(control[0]);
        waitpid(client, NULL, 0);
        if (!is_connected)
                skip();
        assert_true(has_begun);
}

static void set_tracing(bool is_allowed)
{
        struct __user_cap_header_struct header = {.version = _LINUX_CAPABILITY_VERSION_3};
        struct __user_cap_data_struct sets[2];

        assert_int_equal(syscall(SYS_capget, &header, sets), 0);
        sets[0].effective = sets[0].permitted & ~(is_allowed ? 0 : 1U << CAP_SYS_PTRACE);
        assert_int_equal(syscall(SYS_capset, &header, sets), 0);
}

static void server_that_has_dropped_root_is_seen_without_the_right_to_trace(void **state)
{
        char order = DROP_ROOT;
        int client;

        (void)state;
        if (write(p.control, &order, 1) != 1 || read(p.control, &order, 1) != 1)
                skip();
        client = connect_to_program();
        set_tracing(false);
        exec_outage_free(p.outage);
        p.outage = exec_outage_new(p.pid);
        tell(ACCEPT);
        tell(CLOSE_LISTENER);
        assert_int_equal(exec_outage_check(p.outage), EXEC_PORT_DRAINING);
        assert_int_equal(setfsuid((uid_t)-1), geteuid());
        set_tracing(true);
        close(client);
}

static void program_without_a_listener_is_not_watched(void **state)
{
        (void)state;
        tell(CLOSE_LISTENER);
        assert_null(exec_outage_new(p.pid));
        assert_int_equal(exec_outage_check(NULL), EXEC_PORT_OPEN);
}

#define on_tcp(fn)  ((struct CMUnitTest){#fn "_on_tcp", fn, start_on_tcp, stop, NULL})
#define on_unix(fn) ((struct CMUnitTest){#fn "_on_unix", fn, start_on_unix, stop, NULL})
#define on_both(fn) on_tcp(fn), on_unix(fn)

int main(void)
{
        const struct CMUnitTest tests[] = {
                on_both(closed_port_with_a_client_is_an_outage),
                on_both(closed_port_without_a_client_is_no_outage),
                on_both(client_that_has_hung_up_does_not_count),
                on_both(programs_own_connection_does_not_count),
                on_both(program_without_a_listener_is_not_watched),
                on_tcp(server_that_has_dropped_root_is_seen_without_the_right_to_trace),
                on_both(master_that_keeps_the_port_does_not_hide_an_outage),
                on_unix(short_connection_of_a_task_is_no_client),
                on_unix(client_in_another_network_namespace_counts),
        };

        return cmocka_run_group_tests(tests, NULL, NULL);
}
