/* tests/unit/agent/ctl/test_ctl_exec_relay.c: the relay on loopback sockets. The test plays the clients and both processes in one thread. */
#include <errno.h>
#include <malloc.h>
#include <netinet/tcp.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdlib.h>
#include <string.h>
#include <sys/resource.h>
#include <unistd.h>

#include <cmocka.h>

#include "agent/ctl/ctl.h"
#include "agent/ctl/exec/ctl_exec_relay.h"
#include "common/buf.h"
#include "common/mem.h"
#include "tests/unit/support/support_wait.h"

#define CLIENTS   4
#define EXCHANGES 12
#define NAME_AT   5 /* in "PUT /A" */

struct process {
        struct exec_ports ports;
        int listener; /* -1: it does not run. */
        struct connection {
                int fd;
                struct buf received; /* of the current request */
                struct client *client;
        } connections[4 * CLIENTS];
};

struct client {
        int fd;
        struct buf request, response;
        size_t sent, responded, received;
        const struct connection *owner; /* The one that has received bytes of this request. */
        unsigned switches;              /* when the request began */
        unsigned done;
};

static struct scene {
        unsigned seed, switches, moves;
        bool refuses_send; /* The next send() finds its destination full. */
        struct exec_address address;
        struct exec_options options;
        struct exec_sockets sockets;
        struct exec_relay *relay;
        struct process processes[2], *target;
        struct client clients[CLIENTS];
} s;

ssize_t __real_send(int fd, const void *bytes, size_t len, int flags);
ssize_t __wrap_send(int fd, const void *bytes, size_t len, int flags);

ssize_t __wrap_send(int fd, const void *bytes, size_t len, int flags)
{
        if (!s.refuses_send)
                return __real_send(fd, bytes, len, flags);
        s.refuses_send = false;
        errno = EAGAIN;
        return -1;
}

static size_t pick(size_t below)
{
        return (size_t)rand_r(&s.seed) % below;
}

static size_t pick_piece(size_t left)
{
        size_t most = pick(2) ? 9 : 60;

        return pick(4) == 0 ? left : 1 + pick(left > 1000 || left < most ? left : most);
}

static void send_at_once(int fd)
{
        assert_int_equal(setsockopt(fd, IPPROTO_TCP, TCP_NODELAY, &(int){1}, sizeof(int)), 0);
}

static void turn(void)
{
        (void)exec_relay_run(s.relay, 0);
}

/* --- the messages --- */

/* Bodies look like the ends and beginnings of messages. Some are larger than the buffers of a connection. */
static void add_data(struct buf *b, size_t len)
{
        static const char text[] = "\r\n0\r\n\r\nHTTP/1.1 204 \r\n\r\nGET / HTTP/1.1\r\n\r\n";

        for (size_t n; len > 0; len -= n) {
                size_t from = pick(sizeof(text) - 1);

                n = sizeof(text) - 1 - from < len ? sizeof(text) - 1 - from : len;
                buf_add(b, text + from, n);
        }
}

static void add_body(struct buf *b)
{
        size_t len = pick(100) == 0 ? pick(3 << 20) : pick(60);

        if (pick(2)) {
                buf_printf(b, "Content-Length: %zu\r\n\r\n", len);
                add_data(b, len);
                return;
        }
        buf_printf(b, "Transfer-Encoding: chunked\r\n\r\n");
        for (size_t n; len > 0; len -= n) {
                n = 1 + pick(len);
                buf_printf(b, "%zx%s\r\n", n, pick(4) ? "" : ";a=b");
                add_data(b, n);
                buf_printf(b, "\r\n");
        }
        buf_printf(b, "0\r\n%s\r\n", pick(4) ? "" : "Trailer: 1\r\n");
}

/* The lengths lie on both sides of what the framing keeps of a line, and a tab interrupts a run of ordinary bytes. */
static void add_fields(struct buf *b)
{
        static const char alphabet[] = "abcdefghijklmnopqrstuvwxyz0123456789 :;\t\x80\xff";

        for (size_t fields = pick(3); fields > 0; fields--) {
                buf_printf(b, "X:");
                for (size_t len = pick(80); len > 0; len--)
                        buf_add(b, &alphabet[pick(sizeof(alphabet) - 1)], 1);
                buf_printf(b, "\r\n");
        }
}

static void begin_exchange(struct client *c)
{
        buf_done(&c->request);
        buf_done(&c->response);
        *c = (struct client){.fd = c->fd, .request = BUF_INIT, .response = BUF_INIT, .done = c->done};
        buf_printf(&c->request, "PUT /%c/%u HTTP/1.1\r\nHost: a\r\n", 'A' + (int)(c - s.clients), c->done);
        add_fields(&c->request);
        if (pick(3))
                add_body(&c->request);
        else
                buf_printf(&c->request, "\r\n");
        if (pick(5) == 0)
                buf_printf(&c->response, "HTTP/1.1 103 Early Hints\r\n\r\n");
        if (pick(5) == 0) {
                buf_printf(&c->response, "HTTP/1.1 304 \r\nContent-Length: 7\r\n\r\n");
        } else {
                buf_printf(&c->response, "HTTP/1.1 200 %u\r\n", c->done);
                add_fields(&c->response);
                add_body(&c->response);
        }
}

static void send_piece(int fd, const struct buf *b, size_t *sent)
{
        ssize_t n = *sent < b->len ? send(fd, buf_text(b) + *sent, pick_piece(b->len - *sent), MSG_DONTWAIT) : 0;

        assert_true(n >= 0 || errno == EAGAIN);
        *sent += n > 0 ? (size_t)n : 0;
}

/* --- the clients --- */

static int connect_client(void)
{
        int fd = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);

        assert_int_equal(connect(fd, &s.address.any, sizeof(s.address.four)), 0);
        send_at_once(fd);
        return fd;
}

static void play_client(struct client *c)
{
        static char bytes[1 << 16];
        ssize_t n = recv(c->fd, bytes, sizeof(bytes), MSG_DONTWAIT);

        assert_true(n > 0 || (n < 0 && errno == EAGAIN));
        if (n > 0) {
                assert_true(c->received + (size_t)n <= c->responded);
                assert_int_equal(memcmp(bytes, buf_text(&c->response) + c->received, (size_t)n), 0);
                c->received += (size_t)n;
        }
        if (c->received == c->response.len) {
                c->done++;
                begin_exchange(c);
        }
        if (c->sent == 0)
                c->switches = s.switches;
        if (c->done < EXCHANGES)
                send_piece(c->fd, &c->request, &c->sent);
}

/* --- the processes --- */

static void start_process(struct process *p)
{
        assert_int_equal(exec_ports_reserve(&s.address, 1, &p->ports), 0);
        p->listener = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0);
        assert_int_equal(setsockopt(p->listener, SOL_SOCKET, SO_REUSEADDR, &(int){1}, sizeof(int)), 0);
        assert_int_equal(bind(p->listener, (struct sockaddr *)p->ports.addresses, sizeof(*p->ports.addresses)), 0);
        assert_int_equal(listen(p->listener, 64), 0);
        for (size_t i = 0; i < array_len(p->connections); i++)
                p->connections[i] = (struct connection){.fd = -1, .received = BUF_INIT};
}

static void close_connection(struct connection *k)
{
        assert_int_equal(k->received.len, 0);
        close(k->fd);
        k->fd = -1;
}

static void stop_process(struct process *p)
{
        for (size_t i = 0; i < array_len(p->connections); i++) {
                if (p->connections[i].fd >= 0)
                        close_connection(&p->connections[i]);
        }
        close(p->listener);
        p->listener = -1;
        exec_ports_release(&p->ports);
}

static void identify_client(const struct process *p, struct connection *k)
{
        size_t index = (size_t)(buf_text(&k->received)[NAME_AT] - 'A');

        assert_true(index < CLIENTS);
        k->client = &s.clients[index];
        assert_null(k->client->owner);
        k->client->owner = k;
        if (k->client->switches == s.switches)
                assert_ptr_equal(p, s.target);
}

static void play_connection(const struct process *p, struct connection *k)
{
        static char bytes[1 << 16];
        ssize_t n = recv(k->fd, bytes, sizeof(bytes), MSG_DONTWAIT);
        struct client *c;

        if (n == 0 || (n < 0 && errno != EAGAIN)) {
                close_connection(k);
                return;
        }
        if (n > 0)
                buf_add(&k->received, bytes, (size_t)n);
        if (!k->client && k->received.len > NAME_AT)
                identify_client(p, k);
        c = k->client;
        if (!c || k->received.len < c->request.len)
                return;
        assert_int_equal(k->received.len, c->request.len);
        if (c->responded == 0)
                assert_int_equal(memcmp(buf_text(&k->received), buf_text(&c->request), c->request.len), 0);
        send_piece(k->fd, &c->response, &c->responded);
        if (c->responded == c->response.len) {
                buf_done(&k->received);
                *k = (struct connection){.fd = k->fd, .received = BUF_INIT};
        }
}

static void play_process(struct process *p)
{
        bool has_accepted = false;

        for (struct connection *k = p->connections; p->listener >= 0 && k < p->connections + 4 * CLIENTS; k++) {
                if (k->fd >= 0) {
                        play_connection(p, k);
                } else if (!has_accepted) {
                        has_accepted = true;
                        k->fd = accept4(p->listener, NULL, NULL, SOCK_CLOEXEC);
                        if (k->fd >= 0)
                                send_at_once(k->fd);
                }
        }
}

static void switch_to(struct process *p)
{
        s.target = p;
        s.switches++;
        exec_relay_switch(s.relay, p ? &p->ports : NULL);
}

/* As the supervisor does, it stops a replaced process as soon as the relay reports that the process has no request. */
static void supervise(void)
{
        struct process *p = &s.processes[pick(2)];

        if (p->listener < 0) {
                start_process(p);
                switch_to(p);
                s.moves++;
        } else if (p != s.target && !exec_relay_is_busy(s.relay, &p->ports)) {
                stop_process(p);
        } else if (p == s.target && pick(4) == 0) {
                switch_to(NULL);
        }
}

/* --- the tests --- */

static void open_scene(unsigned seed)
{
        static char variable[] = "PORT";
        socklen_t len = sizeof(s.address.four);

        s = (struct scene){.seed = seed,
                           .address = {.variable = variable,
                                       .four = {.sin_family = AF_INET, .sin_addr.s_addr = htonl(INADDR_LOOPBACK)}},
                           .options = {.relays = true, .addresses = &s.address, .addresses_len = 1},
                           .processes = {{.listener = -1}, {.listener = -1}}};
        assert_int_equal(exec_sockets_open(&s.options, &s.sockets), CTL_DONE);
        assert_int_equal(exec_sockets_listen(&s.options, &s.sockets), CTL_DONE);
        assert_int_equal(getsockname(s.sockets.fds[0], &s.address.any, &len), 0);
        assert_int_equal(exec_relay_open(&s.sockets, &s.relay), 0);
        for (struct client *c = s.clients; c < s.clients + CLIENTS; c++) {
                *c = (struct client){.fd = connect_client(), .request = BUF_INIT, .response = BUF_INIT};
                begin_exchange(c);
        }
}

static void close_scene(void)
{
        exec_relay_raise_limit(s.relay, false);
        exec_relay_free(s.relay);
        exec_sockets_close(&s.sockets);
        for (size_t i = 0; i < array_len(s.processes); i++) {
                if (s.processes[i].listener >= 0)
                        stop_process(&s.processes[i]);
        }
        for (struct client *c = s.clients; c < s.clients + CLIENTS; c++) {
                close(c->fd);
                buf_done(&c->request);
                buf_done(&c->response);
        }
}

static bool is_done(void)
{
        for (size_t i = 0; i < CLIENTS; i++) {
                if (s.clients[i].done < EXCHANGES)
                        return false;
        }
        return true;
}

static void play(bool switches)
{
        for (uint64_t end = give_up_time(); !is_done();) {
                size_t actor = pick(100);

                assert_false(has_given_up(end));
                if (actor < 40)
                        play_client(&s.clients[pick(CLIENTS)]);
                else if (actor < 70)
                        play_process(&s.processes[pick(2)]);
                else if (actor < 97 || !switches)
                        turn();
                else
                        supervise();
        }
}

/* RELAY_SEED=7 replays one history. */
static void bytes_arrive_unchanged_once_and_at_one_process(void **state)
{
        const char *chosen = getenv("RELAY_SEED");
        unsigned first = chosen ? (unsigned)strtoul(chosen, NULL, 10) : 1, last = chosen ? first : 100;

        for (unsigned seed = first; seed <= last; seed++) {
                print_message("RELAY_SEED=%u\n", seed);
                open_scene(seed);
                play(true);
                switch_to(NULL);
                assert_false(exec_relay_is_busy(s.relay, NULL)); /* No connection was pinned. */
                assert_true(s.moves > 1);
                close_scene();
        }
        (void)state;
}

static void receive_to_the_end(int fd, const char *expected)
{
        char bytes[16] = "";
        size_t len = 0;
        ssize_t n;

        for (uint64_t end = give_up_time(); (n = recv(fd, bytes + len, sizeof(bytes) - 1 - len, MSG_DONTWAIT)) != 0;
             turn()) {
                assert_false(has_given_up(end) || (n < 0 && errno != EAGAIN));
                len += n > 0 ? (size_t)n : 0;
        }
        assert_string_equal(bytes, expected);
}

/* Return: the program's end of the connection. */
static int accept_first_client(void)
{
        int program = -1;

        start_process(s.processes);
        switch_to(s.processes);
        for (uint64_t end = give_up_time(); program < 0; turn()) {
                assert_false(has_given_up(end));
                program = accept4(s.processes[0].listener, NULL, NULL, SOCK_CLOEXEC);
        }
        return program;
}

/* The last bytes and the end of the stream cause only one event. */
static void each_direction_ends_by_itself(void **state)
{
        int client, program;

        open_scene(1);
        client = s.clients[0].fd;
        program = accept_first_client();
        assert_int_equal(write(client, "ping", 4), 4);
        assert_int_equal(shutdown(client, SHUT_WR), 0);
        receive_to_the_end(program, "ping");
        assert_int_equal(write(program, "pong", 4), 4);
        close(program);
        receive_to_the_end(client, "pong");
        close_scene();
        (void)state;
}

static void transfer(int from, int to, const char *text)
{
        size_t left = strlen(text);
        char byte;

        assert_int_equal(write(from, text, left), left);
        for (uint64_t end = give_up_time(); left > 0; turn()) {
                assert_false(has_given_up(end));
                left -= recv(to, &byte, 1, MSG_DONTWAIT) == 1;
        }
}

static void connection_that_cannot_move_is_classified_and_gets_its_end(void **state)
{
        static const struct {
                const char *request, *response;
                bool is_http;
        } cases[] = {
                {"GET / HTTP/1.1\r\n\r\n", "", true},
                {"GET / HTTP/1.1\r\n\r\n", "HTTP/1.1 200 OK\r\n\r\ndata: 1\n\n", true},
                {"GET / HTTP/1.0\r\n\r\n", "HTTP/1.1 200 OK\r\nConnection: keep-alive\r\nContent-Length: 0\r\n\r\n",
                 true},
                {"GET / HTTP/1.1\r\nUpgrade: websocket\r\n\r\n", "HTTP/1.1 101 Switching Protocols\r\n\r\n", false},
                {"PROXY TCP4 192.0.2.1 192.0.2.2 1 2\r\nGET / HTTP/1.1\r\n\r\n", "", true},
                {"\r\nGET /HHTTP HTTP/1.1\n\n", "", true},
                {"\x0f\x08SERVER_PROTOCOLHTTP/1.1", "", true},
                {"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n", "", false},
                {"\x16\x03\x01\x08http/1.1", "\x16\x03\x03", false},
        };

        for (size_t i = 0; i < array_len(cases); i++) {
                int program;

                open_scene(1);
                program = accept_first_client();
                transfer(s.clients[0].fd, program, cases[i].request);
                switch_to(NULL);
                transfer(program, s.clients[0].fd, cases[i].response);
                assert_true(exec_relay_is_busy(s.relay, &s.processes[0].ports));
                assert_int_equal(exec_relay_has_http(s.relay, &s.processes[0].ports), cases[i].is_http);
                close(program);
                receive_to_the_end(s.clients[0].fd, "");
                assert_false(exec_relay_has_http(s.relay, &s.processes[0].ports));
                close_scene();
        }
        (void)state;
}

#define GET "GET / HTTP/1.1\r\n\r\n"
#define OK  "HTTP/1.1 200 OK\r\nContent-Length: 0\r\n\r\n"

static void only_a_dropped_request_of_the_target_is_an_error(void **state)
{
        enum before { NOTHING, CLIENT_LEAVES, SWITCH };
        static const struct {
                const char *messages[3]; /* The client and the program take turns. */
                enum before before;
                bool is_error;
        } cases[] = {
                {{GET}, NOTHING, true},
                {{GET, OK, GET}, NOTHING, true},
                {{"GET / HTTP/1.0\r\n\r\n"}, NOTHING, true},
                {{"GET / HTTP/1.1\r\nConnection: close\r\n\r\n"}, NOTHING, true},
                {{"PUT / HTTP/1.1\r\nExpect: 100-continue\r\nContent-Length: 1\r\n\r\n", "HTTP/1.1 100 \r\n\r\n", "a"},
                 NOTHING,
                 true},
                {{GET}, CLIENT_LEAVES, false},
                {{GET}, SWITCH, false},
                {{""}, NOTHING, false},
                {{GET, OK}, NOTHING, false},
                {{"GET / HTTP/1.0\r\n\r\n", OK}, NOTHING, false},
                {{GET, "HTTP/1.1 200 OK\r\n\r\ndata: 1\n\n"}, NOTHING, false},
                {{"GET / HTTP/1.1\r\nHost: a\r\n"}, NOTHING, false},
                {{"PUT / HTTP/1.1\r\nContent-Length: 2\r\n\r\na"}, NOTHING, false},
                {{"PUT / HTTP/1.0\r\nContent-Length: 2\r\n\r\n", "HTTP/1.1 413 \r\n\r\n", "a"}, NOTHING, false},
                {{GET, "HTTP/1.1 101 Switching Protocols\r\n\r\n", "ping"}, NOTHING, false},
                {{"\x16\x03\x01\x08http/1.1"}, NOTHING, false},
        };

        for (size_t i = 0; i < 2 * array_len(cases); i++) {
                const struct linger reset = {.l_onoff = (int)(i % 2)};
                const char *const *messages = cases[i / 2].messages;
                int fds[2];

                open_scene(1);
                fds[0] = s.clients[0].fd;
                fds[1] = accept_first_client();
                for (size_t m = 0; m < array_len(cases[0].messages) && messages[m]; m++)
                        transfer(fds[m % 2], fds[!(m % 2)], messages[m]);
                if (cases[i / 2].before == CLIENT_LEAVES) {
                        assert_int_equal(shutdown(fds[0], SHUT_WR), 0);
                        receive_to_the_end(fds[1], "");
                }
                for (size_t c = 1; c < CLIENTS; c++) { /* Only the first connection may keep the relay busy. */
                        assert_int_equal(setsockopt(s.clients[c].fd, SOL_SOCKET, SO_LINGER,
                                                    &(struct linger){.l_onoff = 1}, sizeof(reset)),
                                         0);
                        close(s.clients[c].fd);
                        s.clients[c].fd = -1;
                }
                if (cases[i / 2].before == SWITCH)
                        switch_to(NULL);
                assert_int_equal(setsockopt(fds[1], SOL_SOCKET, SO_LINGER, &reset, sizeof(reset)), 0);
                close(fds[1]);
                for (uint64_t end = give_up_time(); exec_relay_is_busy(s.relay, NULL); turn())
                        assert_false(has_given_up(end));
                if (exec_relay_take_error(s.relay) != cases[i / 2].is_error)
                        fail_msg("case %zu, reset %d", i / 2, reset.l_onoff);
                close_scene();
        }
        (void)state;
}

/* AddressSanitizer has a heap of its own, so only the other builds count anything. */
static size_t heap_in_use(void)
{
        return mallinfo2().uordblks;
}

/* Sends until neither the relay nor the kernel takes any more. Return: the number of bytes. */
static size_t fill(int fd)
{
        static const char bytes[1 << 16];
        size_t len = 0;

        for (int refusals = 0; refusals < 100; turn()) {
                ssize_t n = send(fd, bytes, sizeof(bytes), MSG_DONTWAIT);

                assert_true(n > 0 || errno == EAGAIN);
                refusals = n > 0 ? 0 : refusals + 1;
                len += n > 0 ? (size_t)n : 0;
        }
        return len;
}

static void slow_reader_costs_one_chunk_until_it_has_caught_up(void **state)
{
        const size_t chunk_len = 64 << 10, slack = 8 << 10;
        size_t idle, left;
        int client, program;

        open_scene(1);
        client = s.clients[0].fd;
        program = accept_first_client();
        transfer(client, program, "ping");
        idle = heap_in_use();
        left = fill(program);
        assert_in_range(heap_in_use(), 0, idle + chunk_len + slack);
        for (uint64_t end = give_up_time(); left > 0; turn()) {
                static char bytes[1 << 16];
                ssize_t n = recv(client, bytes, sizeof(bytes), MSG_DONTWAIT);

                assert_false(has_given_up(end) || n == 0);
                left -= n > 0 ? (size_t)n : 0;
        }
        assert_in_range(heap_in_use(), 0, idle + slack);
        close(program);
        receive_to_the_end(client, "");
        close_scene();
        (void)state;
}

/* The request is no longer in the client's socket, but the old process has seen none of it. */
static void buffered_request_moves_to_the_next_process(void **state)
{
        char bytes[sizeof(GET)] = "";
        int client, old, next = -1;

        open_scene(1);
        client = s.clients[0].fd;
        old = accept_first_client();
        transfer(client, old, GET);
        transfer(old, client, OK);
        for (size_t i = 1; i < CLIENTS; i++) /* Only the first connection may move. */
                assert_int_equal(shutdown(s.clients[i].fd, SHUT_WR), 0);
        s.refuses_send = true;
        assert_int_equal(write(client, GET, strlen(GET)), strlen(GET));
        for (uint64_t end = give_up_time(); s.refuses_send; turn())
                assert_false(has_given_up(end));
        start_process(&s.processes[1]);
        switch_to(&s.processes[1]);
        receive_to_the_end(old, "");
        for (uint64_t end = give_up_time(); recv(next, bytes, strlen(GET), MSG_DONTWAIT) <= 0; turn()) {
                assert_false(has_given_up(end));
                if (next < 0)
                        next = accept4(s.processes[1].listener, NULL, NULL, SOCK_CLOEXEC);
        }
        assert_string_equal(bytes, GET);
        close(old);
        close(next);
        close_scene();
        (void)state;
}

/* The listening socket reports a long queue only once, and one run does not accept all of it. */
static void long_queue_is_accepted_without_another_event(void **state)
{
        int clients[40];
        size_t accepted = 0;

        open_scene(1);
        start_process(s.processes);
        for (size_t i = 0; i < array_len(clients); i++)
                clients[i] = connect_client();
        turn();
        assert_true(exec_relay_due_usec(s.relay) == USEC_NEVER);
        switch_to(s.processes);
        assert_int_equal(exec_relay_due_usec(s.relay), 0);
        for (uint64_t end = give_up_time(); accepted < CLIENTS + array_len(clients); turn()) {
                int program = accept4(s.processes[0].listener, NULL, NULL, SOCK_CLOEXEC);

                assert_false(has_given_up(end));
                if (program < 0)
                        continue;
                accepted++;
                close(program);
        }
        assert_int_not_equal(exec_relay_due_usec(s.relay), 0);
        for (size_t i = 0; i < array_len(clients); i++)
                close(clients[i]);
        close_scene();
        (void)state;
}

static bool can_bind(struct sockaddr_in address, in_addr_t host, int reuses)
{
        int fd = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0), result;

        address.sin_addr.s_addr = htonl(host);
        assert_int_equal(setsockopt(fd, SOL_SOCKET, SO_REUSEADDR, &reuses, sizeof(reuses)), 0);
        result = bind(fd, (struct sockaddr *)&address, sizeof(address));
        close(fd);
        return result == 0;
}

static void private_port_is_reserved_on_every_address(void **state)
{
        struct exec_ports ports;

        assert_int_equal(exec_ports_reserve(&(struct exec_address){.variable = (char[]){"PORT"}}, 1, &ports), 0);
        assert_false(can_bind(ports.addresses[0], INADDR_LOOPBACK + 1, 0));
        assert_true(can_bind(ports.addresses[0], INADDR_ANY, 1));
        exec_ports_release(&ports);
        (void)state;
}

static void refused_connection_is_reset(void **state)
{
        struct process *p = s.processes;
        char byte;
        ssize_t n;

        open_scene(1);
        start_process(p);
        assert_int_equal(shutdown(p->listener, SHUT_RDWR), 0);
        assert_int_equal(write(s.clients[0].fd, "ping", 4), 4);
        switch_to(p);
        for (uint64_t end = give_up_time(); (n = recv(s.clients[0].fd, &byte, 1, MSG_DONTWAIT)) < 0 && errno == EAGAIN;
             turn())
                assert_false(has_given_up(end));
        assert_true(n < 0 && errno == ECONNRESET);
        close_scene();
        (void)state;
}

static void limit_descriptors(int spare)
{
        int lowest_free = dup(STDERR_FILENO);
        struct rlimit limit;

        close(lowest_free);
        assert_int_equal(getrlimit(RLIMIT_NOFILE, &limit), 0);
        limit.rlim_cur = (rlim_t)lowest_free + (rlim_t)spare;
        assert_int_equal(setrlimit(RLIMIT_NOFILE, &limit), 0);
}

/* The descriptors run out before a client is accepted, or between that and its connection to the program. */
static void clients_wait_while_descriptors_are_lacking(void **state)
{
        for (int spare = 0; spare < 4; spare++) {
                open_scene(1);
                start_process(s.processes);
                switch_to(s.processes);
                limit_descriptors(spare);
                for (int i = 0; i < 20; i++)
                        turn();
                assert_int_equal(exec_relay_is_busy(s.relay, NULL), spare >= 2);
                assert_true(exec_relay_due_usec(s.relay) != USEC_NEVER);
                exec_relay_raise_limit(s.relay, true);
                play(false);
                close_scene();
        }
        (void)state;
}

int main(void)
{
        const struct CMUnitTest tests[] = {
                cmocka_unit_test(bytes_arrive_unchanged_once_and_at_one_process),
                cmocka_unit_test(each_direction_ends_by_itself),
                cmocka_unit_test(connection_that_cannot_move_is_classified_and_gets_its_end),
                cmocka_unit_test(only_a_dropped_request_of_the_target_is_an_error),
                cmocka_unit_test(slow_reader_costs_one_chunk_until_it_has_caught_up),
                cmocka_unit_test(buffered_request_moves_to_the_next_process),
                cmocka_unit_test(long_queue_is_accepted_without_another_event),
                cmocka_unit_test(private_port_is_reserved_on_every_address),
                cmocka_unit_test(refused_connection_is_reset),
                cmocka_unit_test(clients_wait_while_descriptors_are_lacking),
        };

        return cmocka_run_group_tests(tests, NULL, NULL);
}
