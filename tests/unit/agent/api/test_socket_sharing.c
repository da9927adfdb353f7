/* tests/unit/agent/api/test_socket_sharing.c: clients that do not read share the store's copy of a large value. */
#include <malloc.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#include <cmocka.h>

#include "common/mem.h"
#include "tests/unit/support/support_socket.h"

#define VALUE_LEN ((size_t)900 << 10)
#define CLIENTS   8

static size_t allocated(void)
{
        struct mallinfo2 info = mallinfo2();

        return info.uordblks + info.hblkhd;
}

/* Return: new. */
static char *publish_large(struct world *w)
{
        char *data = mem_printf("{\"v\":\"%*s\"}", (int)VALUE_LEN, "end");

        world_add(w, "db", "kv/db", getuid());
        world_publish(w, "db", data, 0);
        return data;
}

/* The value is replaced before the clients read, so only their references keep it. */
static void assert_shared(struct world *w, const char *request, const char *end)
{
        cleanup_free char *data = publish_large(w);
        size_t before = allocated();
        int fds[CLIENTS];

        for (size_t i = 0; i < CLIENTS; i++) {
                char first;

                fds[i] = client_connect(w);
                client_send(fds[i], request);
                while (recv(fds[i], &first, 1, MSG_PEEK | MSG_DONTWAIT) < 1)
                        world_turn(w);
        }
        assert_true(allocated() < before + VALUE_LEN);
        world_publish(w, "db", "{\"next\":1}", 0);
        for (size_t i = 0; i < CLIENTS; i++) {
                cleanup_buf struct buf in = BUF_INIT;

                client_receive(w, fds[i], &in, end);
                assert_memory_equal(strstr(in.data, "{\"v\":"), data, strlen(data));
                close(fds[i]);
        }
        assert_true(allocated() <= before); /* The last reference has freed the value. */
}

static void watchers_share_a_large_value(void **state)
{
        assert_shared(*state, "GET /agent/v1/watch?name=db HTTP/1.1\r\nHost: x\r\n\r\n", "{\"next\":1}}\n\n\r\n");
}

static void readers_share_a_large_value(void **state)
{
        assert_shared(*state, "GET /agent/v1/secrets/db HTTP/1.1\r\nHost: x\r\n\r\n", "end\"}}");
}

#define T(name) cmocka_unit_test_setup_teardown(name, world_new, world_free)

int main(void)
{
        const struct CMUnitTest tests[] = {T(watchers_share_a_large_value), T(readers_share_a_large_value)};

        return cmocka_run_group_tests_name("socket_sharing", tests, NULL, NULL);
}
