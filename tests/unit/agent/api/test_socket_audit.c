/* tests/unit/agent/api/test_socket_audit.c: who reads and who is denied stands in the log, once, and what he read does not. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>

#include <cmocka.h>

#include "agent/output/output.h"
#include "agent/api/socket_audit.h"
#include "common/log.h"
#include "common/mem.h"
#include "common/metrics/metrics.h"
#include "common/sys/unixsock.h"
#include "tests/unit/support/support_socket.h"

#define DB_DATA "{\"username\":\"u-1\",\"password\":\"p-Oe4\"}"

/* The log of a test: the file takes the place of stderr until log_text(). */
static int saved_stderr, log_fd;

static int set_up(void **state)
{
        char path[] = "/tmp/leasekeeper-log-XXXXXX";
        struct world *w;

        assert_int_equal(world_new(state), 0);
        w = *state;
        world_add(w, "db", "database/creds/notes", getuid());
        world_add(w, "other", "kv/other", getuid() + 1);
        world_publish(w, "db", DB_DATA, 60);
        log_fd = mkstemp(path);
        assert_true(log_fd >= 0);
        unlink(path);
        saved_stderr = dup(STDERR_FILENO);
        dup2(log_fd, STDERR_FILENO);
        log_setup("test", LOG_LEVEL_INFO, false);
        return 0;
}

static int tear_down(void **state)
{
        log_setup("test", LOG_LEVEL_ERROR, false);
        dup2(saved_stderr, STDERR_FILENO);
        close(saved_stderr);
        close(log_fd);
        return world_free(state);
}

/* How often does the log say that? */
static unsigned count_of(const char *text)
{
        static char log[1 << 16];
        ssize_t n = pread(log_fd, log, sizeof(log) - 1, 0);
        unsigned count = 0;

        log[n > 0 ? n : 0] = '\0';
        for (const char *at = strstr(log, text); at; at = strstr(at + 1, text))
                count++;
        return count;
}

static void get(struct world *w, const char *target)
{
        mem_free(client_get(w, target));
}

/* What systemd says of every process. These stand before libsystemd's. */
static const char *unit;

int sd_pid_get_unit(pid_t pid, char **ret_unit);
int sd_pid_get_unit(pid_t pid, char **ret_unit)
{
        (void)pid;
        *ret_unit = unit ? strdup(unit) : NULL;
        return unit ? 0 : -61;
}

int sd_pid_get_user_unit(pid_t pid, char **ret_unit);
int sd_pid_get_user_unit(pid_t pid, char **ret_unit)
{
        (void)pid;
        (void)ret_unit;
        return -61;
}

/* A minute passes where a test says so. The loop's timers do not know of it. */
static time_t later_sec;

int clock_gettime(clockid_t id, struct timespec *now)
{
        int r = (int)syscall(SYS_clock_gettime, id, now);

        now->tv_sec += later_sec;
        return r;
}

static void each_version_is_logged_once_for_a_unit(void **state)
{
        struct world *w = *state;
        cleanup_free char *first = mem_printf("read name=db version=7 uid=%u unit=notesd.service pid=%d",
                                              (unsigned)getuid(), (int)getpid());

        unit = "notesd.service";
        get(w, "/agent/v1/secrets/db");
        get(w, "/agent/v1/secrets/db?consumer=a");
        get(w, "/v1/database/creds/notes");
        assert_int_equal(count_of(first), 1);
        assert_int_equal(count_of("read name="), 1);
        world_publish(w, "db", DB_DATA, 60);
        get(w, "/agent/v1/secrets/db");
        get(w, "/agent/v1/secrets/db");
        assert_int_equal(count_of("read name=db version=8 "), 1);
        assert_int_equal(count_of("read name="), 2);
        assert_int_equal(count_of("p-Oe4"), 0);
}

static void a_stream_is_logged_like_a_read(void **state)
{
        struct world *w = *state;
        cleanup_buf struct buf in = BUF_INIT;
        int fd = client_connect(w);

        unit = NULL;
        client_send(fd, "GET /agent/v1/watch?name=db HTTP/1.1\r\nHost: localhost\r\n\r\n");
        client_receive(w, fd, &in, "event: secret");
        world_publish(w, "db", DB_DATA, 60);
        client_receive(w, fd, &in, "db:8");
        assert_int_equal(count_of("read name=db version=7 "), 1);
        assert_int_equal(count_of("read name=db version=8 "), 1);
        assert_int_equal(count_of("unit=- "), 2);
        close(fd);
}

static void denials_are_counted_and_logged_once_a_minute(void **state)
{
        struct world *w = *state;
        cleanup_free char *page = NULL;

        unit = "notesd.service";
        for (int i = 0; i < 5; i++)
                get(w, "/agent/v1/secrets/other");
        get(w, "/agent/v1/secrets/none");
        get(w, "/agent/v1/watch?name=none");
        get(w, "/v1/kv/other");
        assert_int_equal(count_of("denied name="), 1);
        assert_int_equal(count_of("denied name=other uid="), 1);
        page = client_get(w, "/agent/v1/metrics");
        assert_non_null(strstr(page, "\nleasekeeper_reads_denied_total 8\n"));
}

/* Another user, or another unit of the same one, is told of at once. */
static void what_was_not_logged_is_told_a_minute_later(void **state)
{
        const struct world *w = *state;
        struct metrics *metrics = metrics_new();
        struct socket_audit *a = socket_audit_new(&(struct output_context){.loop = w->loop, .metrics = metrics});
        struct peer peer = {.uid = 1000, .pid = getpid(), .pidfd = (int)syscall(SYS_pidfd_open, getpid(), 0)};

        unit = "one.service";
        for (int i = 0; i < 3; i++)
                socket_audit_denied(a, &peer, "db");
        peer.pid = getppid(); /* another process of that unit */
        socket_audit_denied(a, &peer, "db");
        assert_int_equal(count_of("denied name=db "), 1);
        unit = "two.service";
        peer.pid = 1;
        socket_audit_denied(a, &peer, "db");
        assert_int_equal(count_of("denied name=db uid=1000 unit=two.service pid=1 unsaid=0"), 1);
        later_sec = 61;
        unit = "one.service";
        peer.pid = getpid();
        socket_audit_denied(a, &peer, "db");
        later_sec = 0;
        assert_int_equal(count_of("unit=one.service pid="), 2);
        assert_int_equal(count_of("unsaid=3"), 1);
        close(peer.pidfd);
        socket_audit_free(a);
        metrics_free(metrics);
}

static void what_is_no_read_counts_as_none(void **state)
{
        struct world *w = *state;
        cleanup_free char *page = NULL;

        mem_free(client_ask(w, client_connect(w), "POST", "/v1/kv/other", "", "{}"));
        mem_free(client_ask(w, client_connect(w), "POST", "/agent/v1/secrets/other/ack", "", "{}"));
        page = client_get(w, "/agent/v1/metrics");
        assert_non_null(strstr(page, "\nleasekeeper_reads_denied_total 0\n"));
}

static void a_removed_secret_is_forgotten(void **state)
{
        struct world *w = *state;

        get(w, "/agent/v1/secrets/db");
        store_remove(w->store, store_find(w->store, "db"));
        world_add(w, "db", "database/creds/notes", getuid());
        world_publish(w, "db", DB_DATA, 60);
        get(w, "/agent/v1/secrets/db");
        assert_int_equal(count_of("read name=db version=7 "), 2);
}

#define T(name) cmocka_unit_test_setup_teardown(name, set_up, tear_down)

int main(void)
{
        const struct CMUnitTest tests[] = {
                T(each_version_is_logged_once_for_a_unit),
                T(a_stream_is_logged_like_a_read),
                T(denials_are_counted_and_logged_once_a_minute),
                T(what_was_not_logged_is_told_a_minute_later),
                T(what_is_no_read_counts_as_none),
                T(a_removed_secret_is_forgotten),
        };

        return cmocka_run_group_tests_name("socket_audit", tests, NULL, NULL);
}
