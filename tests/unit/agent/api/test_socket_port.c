/* tests/unit/agent/api/test_socket_port.c: a loopback port serves the calls of the socket, for the user who the kernel says is connected. */
#include <arpa/inet.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#include <cmocka.h>

#include "agent/api/socket.h"
#include "common/mem.h"
#include "tests/unit/support/support_socket.h"

#define DB_DATA "{\"username\":\"u-1\",\"password\":\"p-Oe4\"}"
#define READ    "/agent/v1/secrets/db"

/* The world's listener and a port; the second one wants X-Vault-Request. */
struct ports {
        struct listener listeners[3];
        char plain[TCP_ADDRESS_LEN], strict[TCP_ADDRESS_LEN];
};

static struct ports ports;

static void open_ports(struct world *w)
{
        world_stop(w);
        tcp_free_address(ports.plain);
        tcp_free_address(ports.strict);
        ports.listeners[0] = w->listener;
        ports.listeners[1] = (struct listener){.kind = &listener_tcp, .address = ports.plain, .where = ports.plain};
        ports.listeners[2] = (struct listener){
                .kind = &listener_tcp, .address = ports.strict, .where = ports.strict, .wants_header = true};
        w->listeners = (struct listeners){.items = ports.listeners, .len = 3};
        w->config.limits.connections = 64;
        world_start(w);
}

static int set_up(void **state)
{
        struct world *w;

        assert_int_equal(world_new(state), 0);
        w = *state;
        world_add(w, "db", "database/creds/notes", NOBODY);
        world_publish(w, "db", DB_DATA, 60);
        open_ports(w);
        return 0;
}

static int tear_down(void **state)
{
        struct world *w = *state;

        world_stop(w);
        w->listeners = (struct listeners){.items = &w->listener, .len = 1};
        return world_free(state);
}

static int connect_as(const char *address, uid_t uid)
{
        int fd;

        assert_int_equal(seteuid(uid), 0);
        fd = tcp_connect(address);
        assert_int_equal(seteuid(0), 0);
        return fd;
}

/* A request as it is. Return: new. */
static char *send_raw(struct world *w, int fd, const char *text)
{
        struct buf in = BUF_INIT;

        client_send(fd, text);
        client_receive(w, fd, &in, NULL);
        close(fd);
        return buf_take(&in);
}

static void assert_ask(struct world *w, int fd, const char *method, const char *target, const char *headers, int status)
{
        cleanup_free char *answer = client_ask(w, fd, method, target, headers, "");

        if (answer_status(answer) != status)
                fail_msg("%s %s with \"%s\": not %d but %s", method, target, headers, status, answer);
}

static void rules_by_user_count(void **state)
{
        struct world *w = *state;
        cleanup_free char *answer = NULL;

        if (!can_change_user())
                skip();
        answer = client_ask(w, connect_as(ports.plain, NOBODY), "GET", READ, "", "");
        assert_int_equal(answer_status(answer), 200);
        assert_non_null(strstr(answer, "p-Oe4"));
        assert_ask(w, connect_as(ports.plain, NOBODY), "GET", "/v1/database/creds/notes", "", 200);
        assert_ask(w, connect_as(ports.plain, 12345), "GET", READ, "", 403);
        assert_ask(w, tcp_connect(ports.plain), "GET", READ, "", 403); /* root */
}

static void groups_units_and_operators_do_not(void **state)
{
        static char unit[] = "notesd.service";
        struct world *w = *state;
        struct config_allow rules[] = {{.has_gid = true, .gid = getgid()},
                                       {.has_gid = true, .gid = (gid_t)-1},
                                       {.has_uid = true, .uid = getuid(), .has_gid = true, .gid = getgid()},
                                       {.unit = unit}};

        w->secrets[0].allow = rules;
        w->secrets[0].allow_len = array_len(rules);
        assert_ask(w, tcp_connect(ports.plain), "GET", READ, "", 403);
        assert_ask(w, client_connect(w), "GET", READ, "", 200);
        w->config.has_operators_gid = true;
        w->config.operators_gid = getgid();
        assert_ask(w, tcp_connect(ports.plain), "GET", "/agent/v1/status", "", 403);
        assert_ask(w, tcp_connect(ports.plain), "POST", "/agent/v1/rotate", "", 403);
        assert_ask(w, tcp_connect(ports.plain), "POST", "/agent/v1/reload", "", 403);
        assert_ask(w, tcp_connect(ports.plain), "POST", "/agent/v1/relogin", "", 403);
        assert_ask(w, client_connect(w), "GET", "/agent/v1/status", "", 200);
}

static void health_and_metrics_name_nothing_to_strangers(void **state)
{
        struct world *w = *state;
        cleanup_free char *health = NULL, *metrics = NULL;

        w->health_status = 503;
        health = client_ask(w, tcp_connect(ports.plain), "GET", "/agent/v1/health", "", "");
        assert_non_null(strstr(health, "1 not named here"));
        assert_null(strstr(health, "sealed"));
        metrics = client_ask(w, tcp_connect(ports.plain), "GET", "/agent/v1/metrics", "", "");
        assert_int_equal(answer_status(metrics), 200);
        assert_null(strstr(metrics, "secret=\"db\""));
}

static void no_page_and_no_proxy_speaks_for_a_user(void **state)
{
        static const char *const refused[] = {
                "Origin: http://evil.example\r\n", "Origin: null\r\n",      "Origin: http://localhost\r\n",
                "Forwarded: for=192.0.2.1\r\n",    "Via: 1.1 proxy\r\n",    "X-Forwarded-For: 192.0.2.1\r\n",
                "x-forwarded-proto: https\r\n",    "X-Forwarded-Host:\r\n", "Sec-Fetch-Site: cross-site\r\n",
        };
        struct world *w = *state;

        w->allows[0].uid = getuid();
        for (size_t i = 0; i < array_len(refused); i++) {
                assert_ask(w, tcp_connect(ports.plain), "GET", READ, refused[i], 403);
                assert_ask(w, tcp_connect(ports.plain), "GET", "/agent/v1/health", refused[i], 403);
                assert_ask(w, client_connect(w), "GET", READ, refused[i], 200);
        }
        assert_ask(w, tcp_connect(ports.plain), "GET", READ, "Sec-Fetch-Site: none\r\nX-Vault-Token: x\r\n", 200);
}

static void a_host_is_a_loopback_name(void **state)
{
        static const struct {
                const char *host;
                int status;
        } cases[] = {
                {"localhost", 200},
                {"LocalHost:8200", 200},
                {"127.0.0.1", 200},
                {"127.9.9.9:1", 200},
                {"[::1]:8200", 200},
                {"[::1]", 200},
                {"x.localhost", 403},
                {"localhost.", 403},
                {"evil.example:8200", 403},
                {"127.0.0.1.evil.example", 403},
                {"128.0.0.1", 403},
                {"[::2]", 403},
                {"[::ffff:127.0.0.1]", 403},
                {"0.0.0.0", 403},
                {"127.1", 403},
                {"", 403},
        };
        struct world *w = *state;

        w->allows[0].uid = getuid();
        for (size_t i = 0; i < array_len(cases); i++) {
                cleanup_free char *text =
                        mem_printf("GET " READ " HTTP/1.1\r\nHost: %s\r\nConnection: close\r\n\r\n", cases[i].host);
                cleanup_free char *answer = send_raw(w, tcp_connect(ports.plain), text);

                if (answer_status(answer) != cases[i].status)
                        fail_msg("Host \"%s\": not %d but %s", cases[i].host, cases[i].status, answer);
        }
}

/* The target's own authority counts, whatever Host says; HTTP/1.0 may leave both out. */
static void no_host_and_another_target_are_refused(void **state)
{
        static const char *const texts[] = {
                "GET " READ " HTTP/1.0\r\n\r\n",
                "GET http://evil.example" READ " HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n\r\n",
        };
        struct world *w = *state;

        w->allows[0].uid = getuid();
        for (size_t i = 0; i < array_len(texts); i++) {
                cleanup_free char *answer = send_raw(w, tcp_connect(ports.plain), texts[i]);

                assert_int_equal(answer_status(answer), 403);
        }
}

static void the_header_that_was_asked_for_must_be_there(void **state)
{
        struct world *w = *state;

        w->allows[0].uid = getuid();
        assert_ask(w, tcp_connect(ports.strict), "GET", READ, "", 412);
        assert_ask(w, tcp_connect(ports.strict), "GET", READ, "X-Vault-Request: false\r\n", 412);
        assert_ask(w, tcp_connect(ports.strict), "GET", READ, "X-Vault-Request: true\r\n", 200);
        assert_ask(w, tcp_connect(ports.strict), "GET", "/v1/sys/mounts", "", 412);
        assert_ask(w, tcp_connect(ports.strict), "GET", "/agent/v1/health", "", 200);
        assert_ask(w, tcp_connect(ports.strict), "GET", "/agent/v1/metrics", "", 200);
        assert_ask(w, tcp_connect(ports.plain), "GET", READ, "", 200);
        assert_ask(w, client_connect(w), "GET", READ, "", 200);
}

/* The kernel says of a closed socket that it is root's: what it sent is done for nobody. */
static void who_closes_at_once_gets_nothing_done(void **state)
{
        struct world *w = *state;
        int fd;

        w->allows[0].uid = 0;
        for (int i = 0; i < 20; i++) {
                fd = tcp_connect(ports.plain);
                client_send(fd, "GET " READ " HTTP/1.1\r\nHost: localhost\r\n\r\n");
                close(fd);
        }
        world_turn(w);
        assert_ask(w, client_connect(w), "GET", "/agent/v1/health", "", 200);
        assert_int_equal(w->given, 0);
}

static void many_connections_are_each_answered(void **state)
{
        struct world *w = *state;

        w->allows[0].uid = getuid();
        for (int i = 0; i < 1000; i++)
                assert_ask(w, tcp_connect(ports.plain), "GET", READ, "", 200);
}

static void a_user_has_64_places_over_both(void **state)
{
        struct world *w = *state;
        cleanup_buf struct buf in = BUF_INIT;
        int fds[65];

        if (!can_change_user())
                skip();
        for (size_t i = 0; i < array_len(fds); i++) {
                fds[i] = i % 2 ? connect_as(ports.plain, NOBODY) : client_connect_as(w, NOBODY);
                world_turn(w);
        }
        client_receive(w, fds[64], &in, "503");
        for (size_t i = 0; i < array_len(fds); i++)
                close(fds[i]);
}

#define T(name) cmocka_unit_test_setup_teardown(name, set_up, tear_down)

int main(void)
{
        const struct CMUnitTest tests[] = {
                T(rules_by_user_count),
                T(groups_units_and_operators_do_not),
                T(health_and_metrics_name_nothing_to_strangers),
                T(no_page_and_no_proxy_speaks_for_a_user),
                T(a_host_is_a_loopback_name),
                T(no_host_and_another_target_are_refused),
                T(the_header_that_was_asked_for_must_be_there),
                T(who_closes_at_once_gets_nothing_done),
                T(many_connections_are_each_answered),
                T(a_user_has_64_places_over_both),
        };

        return cmocka_run_group_tests_name("socket_port", tests, NULL, NULL);
}
