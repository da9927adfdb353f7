/* tests/unit/agent/api/test_own_socket.c: the agent removes a socket's path only if it knows that the file there is its own. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdlib.h>
#include <sys/resource.h>
#include <sys/stat.h>
#include <unistd.h>

#include <cmocka.h>

#include "agent/api/own_socket.h"
#include "common/mem.h"

static void file_that_could_not_be_identified_is_left(void **state)
{
        char directory[] = "/dev/shm/leasekeeper-test-XXXXXX";
        cleanup_free char *path = mem_printf("%s/sock", mkdtemp(directory));
        struct own_socket *s;
        struct rlimit limit;

        (void)state;
        assert_int_equal(mknod(path, S_IFSOCK | 0600, 0), 0);
        assert_int_equal(getrlimit(RLIMIT_NOFILE, &limit), 0);
        assert_int_equal(setrlimit(RLIMIT_NOFILE, &(struct rlimit){0, limit.rlim_max}), 0);
        s = own_socket_new(path);
        assert_int_equal(setrlimit(RLIMIT_NOFILE, &limit), 0);

        assert_int_equal(unlink(path), 0);
        assert_int_equal(mknod(path, S_IFSOCK | 0600, 0), 0); /* A successor's. */
        own_socket_free(s);
        assert_int_equal(access(path, F_OK), 0);

        own_socket_free(own_socket_new(path));
        assert_int_equal(rmdir(directory), 0);
}

int main(void)
{
        const struct CMUnitTest tests[] = {cmocka_unit_test(file_that_could_not_be_identified_is_left)};

        return cmocka_run_group_tests(tests, NULL, NULL);
}
