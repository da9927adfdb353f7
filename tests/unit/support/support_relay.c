/* tests/unit/support/support_relay.c: a port that leads to another one, until new connections hang there. */
#include "tests/unit/support/support_relay.h"

#include <arpa/inet.h>
#include <poll.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stdatomic.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#include <cmocka.h>

#include "common/clock.h"
#include "common/mem.h"
#include "common/sys/thread.h"
#include "tests/unit/support/support_wait.h"

#define PAIRS_MAX 64

struct relay {
        struct thread *thread;
        int listen_fd, ends[PAIRS_MAX][2]; /* -1: closed; the second is -1 for one that hangs */
        size_t len;
        unsigned port, to_port;
        atomic_uint pass, hanging, forwarding;
        atomic_bool stop;
};

/* The client ports of the connections that hang. There is one relay at a time. */
static atomic_uint hanging_ports[PAIRS_MAX];
static atomic_uint relay_listen_port;

static unsigned port_of(int fd, bool is_of_peer)
{
        struct sockaddr_in a = {0};
        socklen_t len = sizeof(a);
        int r = is_of_peer ? getpeername(fd, (struct sockaddr *)&a, &len)
                           : getsockname(fd, (struct sockaddr *)&a, &len);

        return r == 0 && a.sin_family == AF_INET ? ntohs(a.sin_port) : 0;
}

bool relay_is_hanging_peer(int fd)
{
        unsigned port;

        if (!relay_listen_port || port_of(fd, true) != relay_listen_port)
                return false;
        port = port_of(fd, false);
        for (size_t i = 0; i < PAIRS_MAX; i++)
                if (port && hanging_ports[i] == port)
                        return true;
        return false;
}

static int dial(unsigned port)
{
        struct sockaddr_in a = {
                .sin_family = AF_INET, .sin_addr.s_addr = htonl(INADDR_LOOPBACK), .sin_port = htons((uint16_t)port)};
        int fd = socket(AF_INET, SOCK_STREAM, 0);

        if (fd >= 0 && connect(fd, (struct sockaddr *)&a, sizeof(a)) == 0)
                return fd;
        close(fd);
        return -1;
}

static void take_one(struct relay *r)
{
        int fd = accept(r->listen_fd, NULL, NULL);

        if (fd < 0)
                return;
        if (r->len == PAIRS_MAX) {
                close(fd);
                return;
        }
        r->ends[r->len][0] = fd;
        r->ends[r->len][1] = -1;
        if (r->pass > 0) {
                r->pass--;
                r->ends[r->len][1] = dial(r->to_port);
                r->forwarding += r->ends[r->len][1] >= 0;
        } else {
                hanging_ports[r->len] = port_of(fd, true);
                r->hanging++;
        }
        r->len++;
}

static void copy(struct relay *r, int ends[2], int from)
{
        char bytes[65536];
        ssize_t n = recv(ends[from], bytes, sizeof(bytes), MSG_DONTWAIT);

        if (n > 0 && send(ends[!from], bytes, (size_t)n, MSG_NOSIGNAL) == n)
                return;
        for (int i = 0; i < 2; i++) {
                close(ends[i]);
                ends[i] = -1;
        }
        r->forwarding--;
}

static void *run(void *arg)
{
        struct relay *r = arg;

        while (!r->stop) {
                struct pollfd p[1 + 2 * PAIRS_MAX] = {{.fd = r->listen_fd, .events = POLLIN}};
                size_t len = r->len;

                for (size_t i = 0; i < len; i++)
                        for (int j = 0; j < 2; j++) /* of one that hangs nothing is read */
                                p[1 + 2 * i + (size_t)j] =
                                        (struct pollfd){.fd = r->ends[i][1] < 0 ? -1 : r->ends[i][j], .events = POLLIN};
                if (poll(p, 1 + 2 * len, 20) <= 0)
                        continue;
                if (p[0].revents)
                        take_one(r);
                for (size_t i = 0; i < len; i++)
                        for (int j = 0; j < 2; j++)
                                if (p[1 + 2 * i + (size_t)j].revents && r->ends[i][1] >= 0)
                                        copy(r, r->ends[i], j);
        }
        return NULL;
}

struct relay *relay_new(unsigned to_port)
{
        struct sockaddr_in a = {.sin_family = AF_INET, .sin_addr.s_addr = htonl(INADDR_LOOPBACK)};
        socklen_t len = sizeof(a);
        struct relay *r = mem_new(sizeof(*r));

        r->to_port = to_port;
        r->listen_fd = socket(AF_INET, SOCK_STREAM | SOCK_NONBLOCK, 0);
        assert_int_equal(bind(r->listen_fd, (struct sockaddr *)&a, sizeof(a)), 0);
        assert_int_equal(listen(r->listen_fd, 64), 0);
        assert_int_equal(getsockname(r->listen_fd, (struct sockaddr *)&a, &len), 0);
        r->port = ntohs(a.sin_port);
        for (size_t i = 0; i < PAIRS_MAX; i++)
                hanging_ports[i] = 0;
        relay_listen_port = r->port;
        r->pass = UINT32_MAX;
        r->thread = thread_new("relay", run, r);
        return r;
}

struct relay *relay_free(struct relay *r)
{
        if (!r)
                return NULL;
        r->stop = true;
        assert_true(thread_join(r->thread, USEC_NEVER));
        relay_listen_port = 0;
        close(r->listen_fd);
        for (size_t i = 0; i < r->len; i++)
                for (int j = 0; j < 2; j++)
                        if (r->ends[i][j] >= 0)
                                close(r->ends[i][j]);
        return mem_free(r);
}

unsigned relay_port(const struct relay *r)
{
        return r->port;
}

void relay_pass(struct relay *r, unsigned more)
{
        r->pass = more;
}

unsigned relay_hanging(struct relay *r)
{
        return r->hanging;
}

void relay_wait_until_closed(struct relay *r)
{
        for (uint64_t end = give_up_time(); r->forwarding > 0; poll(NULL, 0, 1))
                assert_false(has_given_up(end));
}
