/* tests/unit/agent/api/test_unit_credentials.c: what systemd is given for LoadCredential=ID:SOCKET, when, and who else gets nothing. */
#include <dirent.h>
#include <errno.h>
#include <poll.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/un.h>
#include <unistd.h>

#include <cmocka.h>

#include "agent/api/unit_credentials.h"
#include "agent/output/output.h"
#include "agent/output/target.h"
#include "agent/store/health.h"
#include "common/base64.h"
#include "common/clock.h"
#include "common/mem.h"
#include "tests/unit/support/support_socket.h"
#include "tests/unit/support/support_wait.h"

#define DB_DATA "{\"username\":\"u-1\",\"password\":\"p\\\"Oe4\",\"port\":3306,\"none\":null,\"empty\":\"\"}"

static char t_path[128];
static struct credential_rule rules[] = {
        {(char[]){"password"}, (char[]){"notesd.service"}, (char[]){"db"}, (char[]){"password"}, NULL, false},
        {(char[]){"password"}, (char[]){"worker@*.service"}, (char[]){"db"}, (char[]){"username"}, NULL, false},
        {(char[]){"password"}, (char[]){"*"}, (char[]){"other"}, (char[]){"password"}, NULL, false},
        {(char[]){"all"}, (char[]){"notesd.service"}, (char[]){"db"}, NULL, NULL, false},
        {(char[]){"port"}, (char[]){"notesd.service"}, (char[]){"db"}, (char[]){"port"}, NULL, false},
        {(char[]){"none"}, (char[]){"notesd.service"}, (char[]){"db"}, (char[]){"none"}, NULL, false},
        {(char[]){"empty"}, (char[]){"notesd.service"}, (char[]){"db"}, (char[]){"empty"}, NULL, false},
        {(char[]){"missing"}, (char[]){"notesd.service"}, (char[]){"db"}, (char[]){"nothing"}, NULL, false},
        {(char[]){"store"}, (char[]){"notesd.service"}, (char[]){"db"}, (char[]){"p12"}, NULL, true},
};
static struct listener both[2];

static int set_up(void **state)
{
        struct world *w;

        assert_int_equal(world_new(state), 0);
        w = *state;
        world_stop(w);
        snprintf(t_path, sizeof(t_path), "%s/credential.sock", w->folder);
        both[0] = w->listener;
        both[1] = w->listener;
        both[1].kind = &listener_credential;
        both[1].address = t_path;
        both[1].socket_mode = 0666; /* so that others meet the agent's own rule */
        w->listeners = (struct listeners){both, 2, rules, array_len(rules)};
        world_start(w);
        world_add(w, "db", "database/creds/notes", 1);
        world_add(w, "other", "kv/other", 1);
        world_publish(w, "other", "{\"password\":\"o-1\"}", 0);
        return 0;
}

static int tear_down(void **state)
{
        struct world *w = *state;

        world_stop(w);
        w->listeners = (struct listeners){.items = &w->listener, .len = 1};
        return world_free(state);
}

/* As systemd does: bound to a name of its own, and with nothing to send. name NULL: not bound. */
static int ask_as(uid_t uid, const char *name)
{
        struct sockaddr_un to = {.sun_family = AF_UNIX}, from = {.sun_family = AF_UNIX};
        int fd = socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0);

        strcpy(to.sun_path, t_path);
        if (name) {
                snprintf(from.sun_path + 1, sizeof(from.sun_path) - 1, "%x%s", (unsigned)getpid() * 1000 + (unsigned)fd,
                         name);
                assert_int_equal(
                        bind(fd, (struct sockaddr *)&from,
                             (socklen_t)(offsetof(struct sockaddr_un, sun_path) + 1 + strlen(from.sun_path + 1))),
                        0);
        }
        assert_int_equal(seteuid(uid), 0);
        assert_int_equal(connect(fd, (struct sockaddr *)&to, sizeof(to)), 0);
        assert_int_equal(seteuid(0), 0);
        assert_int_equal(shutdown(fd, SHUT_WR), 0);
        return fd;
}

static int ask(const char *unit, const char *id)
{
        cleanup_free char *name = mem_printf("/unit/%s/%s", unit, id);

        return ask_as(0, name);
}

static void assert_given(struct world *w, int fd, const char *text)
{
        cleanup_buf struct buf in = BUF_INIT;

        client_receive(w, fd, &in, NULL);
        assert_string_equal(buf_text(&in), text);
        close(fd);
}

/* systemd fails the start if it receives more than 1 MiB. */
static void assert_refused(struct world *w, int fd)
{
        cleanup_buf struct buf in = BUF_INIT;
        cleanup_free char *zeros = NULL;

        client_receive(w, fd, &in, NULL);
        assert_true(in.len > 1 << 20);
        zeros = mem_new(in.len);
        assert_memory_equal(buf_text(&in), zeros, in.len);
        close(fd);
}

static void assert_waits(struct world *w, int fd)
{
        struct pollfd p = {.fd = fd, .events = POLLIN};

        for (int i = 0; i < 5; i++)
                world_turn(w);
        assert_int_equal(poll(&p, 1, 0), 0);
}

static void each_gets_what_the_first_block_says(void **state)
{
        struct world *w = *state;

        world_publish(w, "db", DB_DATA, 60);
        assert_given(w, ask("notesd.service", "password"), "p\"Oe4");
        assert_given(w, ask("worker@1.service", "password"), "u-1");
        assert_given(w, ask("worker@2.service", "password"), "u-1");
        assert_given(w, ask("worker.service", "password"), "o-1");
        assert_given(w, ask("notesd.service", "all"), DB_DATA);
        assert_given(w, ask("notesd.service", "port"), "3306");
        assert_int_equal(w->given,
                         2); /* each secret once: it is held for the grace, as any that was read without a name */
}

static void a_unit_without_a_block_fails_to_start(void **state)
{
        struct world *w = *state;

        world_publish(w, "db", DB_DATA, 60);
        assert_refused(w, ask("other.service", "all"));
        assert_refused(w, ask("notesd.service", "unknown"));
        assert_refused(w, ask("notesd.service.d", "port"));
        assert_int_equal(w->given, 0);
}

/* A value that followed the first part of a refusal would make a wrong credential. */
static void slow_refusal_delays_nobody_and_survives_a_new_block(void **state)
{
        struct world *w = *state;
        int slow;

        world_publish(w, "db", DB_DATA, 60);
        w->listeners.rules_len = 3;
        slow = ask("notesd.service", "all");
        assert_given(w, ask("worker@1.service", "password"), "u-1");
        w->listeners.rules_len = array_len(rules);
        output_socket.reconfigure(w->output, &w->config);
        assert_refused(w, slow);
        assert_given(w, ask("notesd.service", "all"), DB_DATA);
}

static void nobody_but_root_is_believed(void **state)
{
        struct world *w = *state;

        world_publish(w, "db", DB_DATA, 60);
        assert_int_equal(chmod(w->folder, 0755), 0);
        assert_given(w, ask_as(NOBODY, "/unit/notesd.service/password"), "");
        assert_given(w, ask_as(0, NULL), "");
        assert_given(w, ask_as(0, "/unit/notesd.service"), "");
}

static void what_is_not_there_yet_is_waited_for(void **state)
{
        struct world *w = *state;
        int fds[] = {ask("notesd.service", "password"), ask("notesd.service", "empty"), ask("notesd.service", "none"),
                     ask("notesd.service", "missing")};

        for (size_t i = 0; i < array_len(fds); i++)
                assert_waits(w, fds[i]);
        world_publish(w, "db", DB_DATA, 60);
        assert_given(w, fds[0], "p\"Oe4");
        for (size_t i = 1; i < array_len(fds); i++)
                assert_waits(w, fds[i]);
        world_publish(w, "db", "{\"empty\":\"e\",\"none\":0,\"nothing\":\"m\"}", 60);
        assert_given(w, fds[1], "e");
        assert_given(w, fds[2], "0");
        assert_given(w, fds[3], "m");
}

static void health_says_who_waits(void **state)
{
        struct world *w = *state;
        int fd = ask("notesd.service", "password");
        struct health told_all = {.tells_all = true}, stranger = {0};
        cleanup_json json_t *all = NULL, *some = NULL;

        assert_waits(w, fd);
        output_socket.troubles(w->output, &told_all);
        output_socket.troubles(w->output, &stranger);
        all = health_reasons(&told_all);
        some = health_reasons(&stranger);
        assert_string_equal(json_string_value(json_array_get(all, 0)),
                            "db: notesd.service is waiting for it as credential password: not fetched yet");
        assert_string_equal(json_string_value(json_array_get(some, 0)), "1 not named here: a unit is waiting for it");
        world_publish(w, "db", DB_DATA, 60);
        assert_given(w, fd, "p\"Oe4");
        output_socket.troubles(w->output, &told_all);
        assert_true(health_is_empty(&told_all));
}

static void invalid_base64_is_waited_out(void **state)
{
        struct world *w = *state;
        struct health h = {.tells_all = true};
        cleanup_json json_t *reasons = NULL;
        int fd;

        world_publish(w, "db", "{\"p12\":\"YQ\"}", 60);
        fd = ask("notesd.service", "store");
        assert_waits(w, fd);
        output_socket.troubles(w->output, &h);
        reasons = health_reasons(&h);
        assert_non_null(strstr(json_string_value(json_array_get(reasons, 0)),
                               "the field \"p12\" is not a string of padded base64"));
        world_publish(w, "db", "{\"p12\":\"\\n\"}", 60); /* It decodes to an empty credential. */
        assert_waits(w, fd);
        world_publish(w, "db", "{\"p12\":\"YQ==\"}", 60);
        assert_given(w, fd, "a");
}

/* The value is 1 MiB of NUL bytes, which is systemd's limit. Its encoding is longer. */
static void size_limit_applies_after_decoding(void **state)
{
        const size_t size = 1 << 20;
        cleanup_free char *zeros = mem_new(size), *encoded = mem_new(BASE64_LEN(size) + 1), *data = NULL;
        cleanup_buf struct buf in = BUF_INIT;
        struct world *w = *state;
        int fd;

        base64_write(zeros, size, encoded);
        data = mem_printf("{\"p12\":\"%s\"}", encoded);
        world_publish(w, "db", data, 60);
        fd = ask("notesd.service", "store");
        client_receive(w, fd, &in, NULL);
        assert_int_equal(in.len, size);
        assert_memory_equal(buf_text(&in), zeros, size);
        close(fd);
}

static int write_timeout_ms;

/* Record how long the agent would wait for the reader, but do not let that time pass: the reader may not have been scheduled yet. */
int __real_poll(struct pollfd *fds, nfds_t len, int timeout_ms);
int __wrap_poll(struct pollfd *fds, nfds_t len, int timeout_ms);
int __wrap_poll(struct pollfd *fds, nfds_t len, int timeout_ms)
{
        if (len != 1 || fds->events != POLLOUT)
                return __real_poll(fds, len, timeout_ms);
        write_timeout_ms = timeout_ms;
        return __real_poll(fds, len, GIVE_UP_SEC * 1000);
}

/* An end of the stream would be an empty credential, and the unit would start with an empty password. */
static void an_agent_that_ends_fails_the_start(void **state)
{
        struct world *w = *state;
        int fd = ask("notesd.service", "password"), pipes[2];
        size_t total = 0;
        pid_t reader;

        assert_waits(w, fd);
        assert_int_equal(pipe(pipes), 0);
        reader = fork();
        if (reader == 0) {
                static char bytes[1 << 16];
                ssize_t n;

                for (int other = 3; other < 256; other++) /* the agent's end is among them */
                        if (other != fd && other != pipes[1])
                                close(other);
                while ((n = read(fd, bytes, sizeof(bytes))) > 0)
                        total += (size_t)n;
                _exit(write(pipes[1], &total, sizeof(total)) != sizeof(total));
        }
        close(fd);
        world_stop(w);
        assert_int_equal(read(pipes[0], &total, sizeof(total)), sizeof(total));
        assert_true(total > 1 << 20);
        assert_int_equal(write_timeout_ms, 1000);
        close(pipes[0]);
        close(pipes[1]);
        world_start(w);
}

static void a_reload_takes_the_right_away(void **state)
{
        struct world *w = *state;
        int fd = ask("notesd.service", "all");

        assert_waits(w, fd);
        w->listeners.rules_len = 3;
        output_socket.reconfigure(w->output, &w->config);
        assert_refused(w, fd);
}

static unsigned open_files(void)
{
        DIR *dir = opendir("/proc/self/fd");
        unsigned n = 0;

        assert_non_null(dir);
        while (readdir(dir))
                n++;
        closedir(dir);
        return n;
}

/* Of a unit whose start was given up nothing is kept. */
static void who_has_gone_is_not_waited_for(void **state)
{
        struct world *w = *state;
        uint64_t end = clock_monotonic_usec() + GIVE_UP_USEC;
        unsigned before = open_files();
        int gone = ask("notesd.service", "password"), there = ask("notesd.service", "all");

        assert_waits(w, gone);
        assert_waits(w, there);
        assert_int_equal(open_files(), before + 4);
        close(gone);
        while (open_files() > before + 2 && clock_monotonic_usec() < end)
                world_turn(w);
        assert_int_equal(open_files(), before + 2);
        world_publish(w, "db", DB_DATA, 60);
        assert_given(w, there, DB_DATA);
}

static void names_that_systemd_does_not_give_are_refused(void **state)
{
        static const struct {
                const char *name, *unit, *id;
        } cases[] = {
                {"a1/unit/notesd.service/db", "notesd.service", "db"},
                {"/unit/a@b.service/x.y", "a@b.service", "x.y"},
                {"a1/unit/notesd.service/", NULL, NULL},
                {"a1/unit//db", NULL, NULL},
                {"a1/unit/notesd.service/db/x", NULL, NULL},
                {"a1/user/notesd.service/db", NULL, NULL},
                {"a1/x/unit/notesd.service/db", NULL, NULL},
                {"", NULL, NULL},
        };

        (void)state;
        for (size_t i = 0; i < array_len(cases); i++) {
                struct sockaddr_un name = {.sun_family = AF_UNIX};
                size_t len = strlen(cases[i].name);
                char *unit = NULL, *id = NULL;
                bool is_one;

                memcpy(name.sun_path + 1, cases[i].name, len);
                is_one =
                        unit_credentials_read_name(&name, offsetof(struct sockaddr_un, sun_path) + 1 + len, &unit, &id);
                assert_int_equal(is_one, cases[i].unit != NULL);
                if (is_one) {
                        assert_string_equal(unit, cases[i].unit);
                        assert_string_equal(id, cases[i].id);
                }
                mem_free(unit);
                mem_free(id);
        }
}

static void request_as_job(struct world *w, unsigned number)
{
        cleanup_free char *unit = mem_printf("job@%u.service", number);

        assert_given(w, ask(unit, "password"), "o-1");
}

/* A hook concludes that a unit which is not listed has no credential, so a list that overflows must start a new period. */
static void requests_are_listed_for_the_hooks(void **state)
{
        struct world *w = *state;
        struct targets targets = {0};
        const struct output_context ctx = {
                .loop = w->loop, .store = w->store, .config = &w->config, .targets = &targets};
        struct sockaddr_un address = {.sun_family = AF_UNIX};
        int fd = socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0);
        struct unit_credentials *c;
        uint64_t since_usec;

        snprintf(t_path, sizeof(t_path), "%s/second.sock", w->folder);
        strcpy(address.sun_path, t_path);
        assert_int_equal(bind(fd, (struct sockaddr *)&address, sizeof(address)), 0);
        assert_int_equal(listen(fd, 1), 0);
        c = unit_credentials_new(&ctx, NULL, fd);
        since_usec = targets.requests->since_usec;
        assert_null(targets.requests->names[0]);

        request_as_job(w, 0);
        for (unsigned i = 0; i < 1024; i++)
                request_as_job(w, i);
        assert_string_equal(targets.requests->names[1023], "job@1023.service/password");
        assert_int_equal(targets.requests->since_usec, since_usec);

        request_as_job(w, 1024);
        assert_string_equal(targets.requests->names[0], "job@1024.service/password");
        assert_null(targets.requests->names[1]);
        assert_true(targets.requests->since_usec > since_usec);

        unit_credentials_free(c);
        assert_null(targets.requests);
        assert_int_equal(unlink(t_path), 0);
}

/* The agent accepts a unit's name only from root. */
static void needs_root(void **state)
{
        (void)state;
        skip();
}

#define T(name) ((struct CMUnitTest){#name, can_change_user() ? (name) : needs_root, set_up, tear_down, NULL})

int main(void)
{
        const struct CMUnitTest anybody[] = {cmocka_unit_test(names_that_systemd_does_not_give_are_refused)};
        const struct CMUnitTest as_root[] = {
                T(each_gets_what_the_first_block_says),
                T(a_unit_without_a_block_fails_to_start),
                T(slow_refusal_delays_nobody_and_survives_a_new_block),
                T(nobody_but_root_is_believed),
                T(what_is_not_there_yet_is_waited_for),
                T(health_says_who_waits),
                T(invalid_base64_is_waited_out),
                T(size_limit_applies_after_decoding),
                T(who_has_gone_is_not_waited_for),
                T(an_agent_that_ends_fails_the_start),
                T(a_reload_takes_the_right_away),
                T(requests_are_listed_for_the_hooks),
        };
        int failed = cmocka_run_group_tests_name("unit_credentials", anybody, NULL, NULL);

        return failed + cmocka_run_group_tests_name("unit_credentials, as root", as_root, NULL, NULL);
}
