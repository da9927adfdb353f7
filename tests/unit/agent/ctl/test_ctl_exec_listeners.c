/* tests/unit/agent/ctl/test_ctl_exec_listeners.c: which sockets exec finds in a process, here in the test's own. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <sys/socket.h>
#include <unistd.h>

#include <cmocka.h>

#include "agent/ctl/exec/ctl_exec_listeners.h"

static const struct exec_listeners none;

static void assert_found_only_while_it_listens(const void *address, socklen_t len)
{
        int fd = socket(((const struct sockaddr *)address)->sa_family, SOCK_STREAM | SOCK_CLOEXEC, 0);

        assert_int_equal(bind(fd, address, len), 0);
        assert_false(exec_process_listens(getpid(), &none));
        assert_int_equal(listen(fd, 1), 0);
        assert_true(exec_process_listens(getpid(), &none));
        assert_false(exec_process_has_port(getpid(), &none));
        close(fd);
}

static void port_that_the_kernel_chose_has_clients_but_makes_no_service(void **state)
{
        const struct sockaddr_in address = {.sin_family = AF_INET, .sin_addr.s_addr = htonl(INADDR_LOOPBACK)};

        (void)state;
        assert_found_only_while_it_listens(&address, sizeof(address));
}

static void unix_socket_has_clients_but_makes_no_service(void **state)
{
        const struct sockaddr address = {.sa_family = AF_UNIX};

        (void)state;
        assert_found_only_while_it_listens(&address,
                                           sizeof(address.sa_family)); /* The kernel chooses an abstract name. */
}

int main(void)
{
        const struct CMUnitTest tests[] = {
                cmocka_unit_test(port_that_the_kernel_chose_has_clients_but_makes_no_service),
                cmocka_unit_test(unix_socket_has_clients_but_makes_no_service),
        };

        return cmocka_run_group_tests(tests, NULL, NULL);
}
