/* tests/unit/app/db/test_db_hosts.c: hosts that hang, refuse in use or lose their cluster are left, and none of them is hammered. */
#include <dlfcn.h>
#include <netdb.h>
#include <pthread.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stdatomic.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <unistd.h>

#include <cmocka.h>

#include "app/db/db_repeat.h"
#include "common/clock.h"
#include "common/mem.h"
#include "common/sys/thread.h"
#include "tests/unit/support/support_mariadb.h"
#include "tests/unit/support/support_notes.h"
#include "tests/unit/support/support_relay.h"

/* As the daemon has them, with 5 s of --db-wait. */
static const struct notes_config config = {
        .wait_usec = 5 * USEC_PER_SEC, .deadline_usec = 27 * USEC_PER_SEC, .queue_max = 1000};

static const struct notes_config patient = {
        .wait_usec = 25 * USEC_PER_SEC, .deadline_usec = 27 * USEC_PER_SEC, .queue_max = 1000};

static struct mariadb *second; /* first in the list of hosts */

static int set_up(void **state)
{
        mariadb_set_up(state);
        if (server) {
                second = mariadb_new();
                mariadb_add_user(second, "app", "p");
        }
        return 0;
}

static struct mariadb *third; /* only some tests have it */
static struct relay *relay;
static int stderr_fd = -1; /* the real one, while the log is captured */

static void restore_stderr(void)
{
        if (stderr_fd < 0)
                return;
        dup2(stderr_fd, STDERR_FILENO);
        close(stderr_fd);
        stderr_fd = -1;
}

/* This also runs after a test that has failed halfway, perhaps with a server paused. */
static int fresh(void **state)
{
        restore_stderr();
        desk_fresh(state);
        relay = relay_free(relay);
        third = mariadb_free(third);
        if (server) {
                mariadb_reset(second);
                mariadb_sql(server, "DROP USER IF EXISTS u2");
        }
        return 0;
}

static int tear_down(void **state)
{
        fresh(state);
        second = mariadb_free(second);
        return mariadb_tear_down(state);
}

static void offer(struct desk *d, uint64_t version, unsigned first, unsigned last)
{
        char hosts[64];

        snprintf(hosts, sizeof(hosts), "127.0.0.1:%u,127.0.0.1:%u", first, last);
        desk_hosts(d, version, hosts, false);
}

/* Both threads work at the second server, the first host of the list. */
static void begin(struct desk *d, const struct notes_config *c)
{
        desk_begin(d, server, c);
        offer(d, 1, mariadb_port(second), mariadb_port(server));
        desk_login(d, 1, "app", "p", false);
        desk_until_version(d, 1, 1);
        assert_int_equal(desk_add(d, "before", NULL).outcome, NOTE_CREATED);
        assert_int_equal(desk_list(d, 1, 0).outcome, NOTE_OK);
        assert_int_equal(mariadb_number(second, "SELECT COUNT(*) FROM notes"), 1);
}

static uint64_t notes_at(struct mariadb *m, const char *text)
{
        return mariadb_number(m, "SELECT COUNT(*) FROM notes WHERE text = '%s'", text);
}

static uint64_t logins(struct mariadb *m)
{
        return mariadb_number(m, "SELECT variable_value FROM information_schema.global_status WHERE variable_name = "
                                 "'Connections'");
}

static uint64_t inserts(struct mariadb *m)
{
        return mariadb_number(m, "SELECT variable_value FROM information_schema.global_status WHERE variable_name = "
                                 "'Com_insert'");
}

/* A trigger makes the real server refuse each insert with an error of the test's choice; reading works. */
static void refuse_inserts(struct mariadb *m, unsigned code)
{
        mariadb_sql(m,
                    "DROP TRIGGER IF EXISTS refuse; CREATE TRIGGER refuse BEFORE INSERT ON notes FOR EACH ROW "
                    "SIGNAL SQLSTATE 'HY000' SET MYSQL_ERRNO = %u, MESSAGE_TEXT = 'made up'",
                    code);
}

static bool has_failed(void *arg)
{
        const struct desk *d = arg;

        return d->status.newest_failed;
}

/* A host that hangs is left within --db-wait: it is not dialled again before the others. */
static void a_host_that_hangs_is_left_in_time(void **state)
{
        struct desk d;
        struct outcome o[2] = {0};
        uint64_t begin_usec;

        need_server();
        begin(&d, &config);
        mariadb_pause(second);
        begin_usec = clock_monotonic_usec();
        notes_list(d.notes, 1, 0, on_outcome, &o[0]);
        notes_add(d.notes, "moved", 5, NULL, on_outcome, &o[1]);
        desk_until_done(&d, o, 2);
        mariadb_resume(second);
        assert_int_equal(o[0].outcome, NOTE_OK);
        assert_int_equal(o[1].outcome, NOTE_CREATED);
        /* The lower bound shows that the read timeout of 4 s ran on the simulated clock. */
        assert_in_range(o[0].done_usec - begin_usec, 4 * USEC_PER_SEC, config.wait_usec);
        assert_int_equal(notes_at(server, "moved"), 1);
        desk_end(&d);
}

/* A host that hung is the last one that is tried, also when the one after it fails; once it answers, it is good again. */
static void a_host_that_hung_is_the_last_to_be_tried(void **state)
{
        struct desk d;
        struct outcome o = {0};
        char hosts[100];

        need_server();
        third = mariadb_new();
        mariadb_add_user(third, "app", "p");
        desk_begin(&d, server, &config);
        snprintf(hosts, sizeof(hosts), "127.0.0.1:%u,127.0.0.1:%u,127.0.0.1:%u", mariadb_port(server),
                 mariadb_port(second), mariadb_port(third));
        mariadb_pause(second);
        desk_hosts(&d, 1, hosts, false);
        desk_login(&d, 1, "app", "p", false);
        desk_until_version(&d, 1, 1);
        mariadb_sql(server, "SET GLOBAL read_only = 1");
        assert_int_equal(desk_add(&d, "third", NULL).outcome, NOTE_CREATED); /* the second cost 3 s */
        assert_int_equal(notes_at(third, "third"), 1);
        mariadb_sql(server, "SET GLOBAL read_only = 0");
        mariadb_sql(third, "SET GLOBAL read_only = 1");
        o.done_usec = clock_monotonic_usec();
        assert_true(desk_add(&d, "first", NULL).done_usec - o.done_usec < 2 * USEC_PER_SEC);
        assert_int_equal(notes_at(server, "first"), 1);
        mariadb_resume(second);
        mariadb_sql(server, "SET GLOBAL read_only = 1");
        assert_int_equal(desk_add(&d, "second", NULL).outcome, NOTE_CREATED);
        assert_int_equal(notes_at(second, "second"), 1);
        mariadb_sql(server, "SET GLOBAL read_only = 0");
        desk_end(&d);
}

/* Proved and no good in use, whatever the server says: the next host has it at once. */
static void a_host_that_fails_in_use_is_left_whatever_it_says(void **state)
{
        static const unsigned codes[] = {1021, 1030, 1047, 1053, 1114, 1142, 1180, 1194, 1227, 1290, 1836, 1927};
        struct desk d;

        need_server();
        for (size_t i = 0; i < array_len(codes); i++) {
                fresh(state);
                begin(&d, &config);
                refuse_inserts(second, codes[i]);
                if (desk_add(&d, "moved", NULL).outcome != NOTE_CREATED || notes_at(server, "moved") != 1)
                        fail_msg("error %u: %s", codes[i], d.error);
                assert_int_equal(desk_list(&d, 1, 0).outcome, NOTE_OK);
                desk_end(&d);
        }
}

/* The same for reads: no data of a caller can be wrong there. */
static void a_host_that_refuses_reads_is_left(void **state)
{
        struct outcome read;
        struct desk d;

        need_server();
        begin(&d, &config);
        assert_int_equal(notes_at(second, "before"), 1);
        mariadb_sql(second, "CREATE FUNCTION refuse_read(at DATETIME(6)) RETURNS DATETIME(6) BEGIN SIGNAL SQLSTATE "
                            "'HY000' SET MYSQL_ERRNO = 1105, MESSAGE_TEXT = 'made up'; RETURN at; END; RENAME TABLE "
                            "notes TO kept; CREATE VIEW notes AS "
                            "SELECT id, text, refuse_read(created_at) AS created_at, idempotency_key FROM kept");
        read = desk_list(&d, 1, 0);
        mariadb_sql(second, "DROP VIEW notes; RENAME TABLE kept TO notes; DROP FUNCTION refuse_read");
        assert_int_equal(read.outcome, NOTE_OK);
        assert_int_equal(read.len, 0); /* the other server has no notes */
        desk_end(&d);
}

static void assert_not_hammered(const char *what, unsigned code, uint64_t count)
{
        if (count > 40)
                fail_msg("%s, error %u: %llu logins in two seconds", what, code, (unsigned long long)count);
}

/* Where no host is better, each new session comes later than the one before, and reads go on. */
static void who_fails_in_use_is_not_hammered(void **state)
{
        static const unsigned codes[] = {1047, 1142, 1927};
        struct desk d;
        uint64_t at_first, at_last, read_usec;
        struct outcome read;

        need_server();
        for (size_t i = 0; i < array_len(codes); i++) {
                struct outcome o = {0};

                fresh(state);
                begin(&d, &patient);
                refuse_inserts(second, codes[i]);
                refuse_inserts(server, codes[i]);
                at_first = logins(second);
                at_last = logins(server);
                notes_add(d.notes, "patience", 8, NULL, on_outcome, &o);
                desk_turn(&d, USEC_PER_SEC);
                read_usec = clock_monotonic_usec();
                read = desk_list(&d, 1, 0);
                assert_int_equal(read.outcome, NOTE_OK);
                assert_true(read.done_usec - read_usec < 5 * USEC_PER_SEC);
                desk_turn(&d, USEC_PER_SEC);
                assert_not_hammered("the first host", codes[i], logins(second) - at_first);
                assert_not_hammered("the last host", codes[i], logins(server) - at_last);
                assert_false(o.done);
                mariadb_sql(server, "DROP TRIGGER refuse");
                desk_until_done(&d, &o, 1);
                assert_int_equal(o.outcome, NOTE_CREATED);
                desk_end(&d);

                desk_begin(&d, server, &patient);
                refuse_inserts(server, codes[i]);
                desk_ready(&d);
                at_last = logins(server);
                notes_add(d.notes, "alone", 5, NULL, on_outcome, &o);
                desk_turn(&d, 2 * USEC_PER_SEC);
                assert_not_hammered("the only host", codes[i], logins(server) - at_last);
                mariadb_sql(server, "DROP TRIGGER refuse");
                desk_end(&d);
        }
}

struct log { /* what this process logs meanwhile */
        int file_fd;
};

static void log_begin(struct log *l)
{
        fflush(stderr);
        stderr_fd = dup(STDERR_FILENO);
        l->file_fd = memfd_create("log", MFD_CLOEXEC);
        assert_true(stderr_fd >= 0 && l->file_fd >= 0);
        dup2(l->file_fd, STDERR_FILENO);
}

static void log_end(struct log *l, const char *what, unsigned most)
{
        char text[32768] = "";
        unsigned lines = 0;

        restore_stderr();
        assert_true(pread(l->file_fd, text, sizeof(text) - 1, 0) >= 0);
        close(l->file_fd);
        for (const char *at = strchr(text, '\n'); at; at = strchr(at + 1, '\n'))
                lines++;
        if (lines < 1 || lines > most)
                fail_msg("%s: %u lines, at most %u expected:\n%.3000s", what, lines, most, text);
}

static void add_after_a_conflict(struct desk *d)
{
        struct outcome o = {0};

        refuse_inserts(server, 1213);
        notes_add(d->notes, "again", 5, NULL, on_outcome, &o);
        desk_turn(d, 20 * USEC_PER_MSEC);
        mariadb_sql(server, "DROP TRIGGER refuse");
        desk_until_done(d, &o, 1);
        assert_int_equal(o.outcome, NOTE_CREATED);
}

/* What comes again and again is told, and does not fill the log. */
static void what_repeats_does_not_fill_the_log(void **state)
{
        struct outcome o = {0};
        struct desk d;
        struct log l;

        need_server();
        desk_begin(&d, server, &patient);
        desk_ready(&d);
        log_begin(&l);
        for (unsigned i = 0; i < 20; i++)
                add_after_a_conflict(&d);
        log_end(&l, "conflicts that pass", DB_REPEAT_MAX);
        log_begin(&l);
        for (unsigned i = 0; i < 20; i++) {
                assert_int_equal(desk_list(&d, 1, 0).outcome, NOTE_OK);
                mariadb_kill_user(server, "app");
        }
        log_end(&l, "sessions that end", 2 * DB_REPEAT_MAX);
        desk_end(&d);

        begin(&d, &patient);
        mariadb_sql(server, "SET GLOBAL read_only = 1");
        mariadb_sql(second, "SET GLOBAL read_only = 1");
        log_begin(&l);
        notes_add(d.notes, "patience", 8, NULL, on_outcome, &o);
        desk_turn(&d, 5 * USEC_PER_SEC);
        log_end(&l, "no host takes writes", 2 * DB_REPEAT_MAX);
        mariadb_sql(server, "SET GLOBAL read_only = 0");
        desk_until_done(&d, &o, 1);
        assert_int_equal(o.outcome, NOTE_CREATED);
        desk_end(&d);
}

/* The session that a reader waits for is not given to a writer whose next one is not due yet. */
static void a_session_goes_to_whom_it_is_due_for(void **state)
{
        enum { READS = 10 };
        struct outcome o = {0};
        struct desk d;
        uint64_t before, begun_usec, most;

        need_server();
        desk_begin(&d, server, &patient);
        desk_ready(&d);
        refuse_inserts(server, 1142);
        before = inserts(server);
        notes_add(d.notes, "patience", 8, NULL, on_outcome, &o);
        while (inserts(server) - before < 5 && !o.done) /* from then on it waits about a second each time */
                desk_turn(&d, 20 * USEC_PER_MSEC);
        begun_usec = clock_monotonic_usec();
        before = inserts(server);
        for (unsigned i = 0; i < READS; i++) {
                assert_int_equal(desk_list(&d, 1, 0).outcome, NOTE_OK);
                mariadb_kill_user(server, "app");
                assert_int_equal(desk_list(&d, 1, 0).outcome, NOTE_OK);
        }
        most = 2 + 2 * (clock_monotonic_usec() - begun_usec) / USEC_PER_SEC; /* what is due to the writer */
        if (inserts(server) - before > most)
                fail_msg("%u reads let the writer try %llu times", READS,
                         (unsigned long long)(inserts(server) - before));
        assert_false(o.done);
        mariadb_sql(server, "DROP TRIGGER refuse");
        desk_until_done(&d, &o, 1);
        assert_int_equal(o.outcome, NOTE_CREATED);
        desk_end(&d);
}

/* A Galera node that has lost its cluster takes logins, SET and PREPARE: that proves nothing. */
static void a_node_without_its_cluster_is_not_used(void **state)
{
        struct desk d;

        need_server();
        third = mariadb_new();
        mariadb_add_user(third, "app", "p");
        if (!mariadb_restart_without_cluster(third))
                skip();
        desk_begin(&d, server, &config);
        offer(&d, 1, mariadb_port(third), mariadb_port(server));
        desk_login(&d, 1, "app", "p", false);
        assert_int_equal(desk_add(&d, "served", NULL).outcome, NOTE_CREATED);
        assert_int_equal(notes_at(server, "served"), 1);
        desk_end(&d);

        desk_begin(&d, server, &config);
        offer(&d, 1, mariadb_port(third), mariadb_port(third));
        desk_login(&d, 1, "app", "p", false);
        desk_until(&d, has_failed, &d);
        assert_non_null(strstr(d.error, "1047"));
        desk_end(&d);
}

/* While a new login is refused, the old one follows the hosts all the same. */
static void the_old_login_moves_while_a_new_one_desk_is_denied(void **state)
{
        struct desk d;

        need_server();
        begin(&d, &config);
        desk_login(&d, 2, "u2", "q", false);
        desk_until(&d, desk_is_denied, &d);
        mariadb_sql(second, "SET GLOBAL read_only = 1");
        assert_int_equal(desk_add(&d, "moved", NULL).outcome, NOTE_CREATED);
        assert_int_equal(notes_at(server, "moved"), 1);
        assert_true(d.status.login_denied);
        assert_int_equal(d.status.login_version, 1);
        desk_end(&d);
}

/* The same where the host in use dies, and where it is a new place that does not work. */
static void the_old_pair_moves_while_the_new_one_does_not_work(void **state)
{
        struct desk d;

        need_server();
        begin(&d, &config);
        offer(&d, 2, 1, 2);
        desk_until(&d, has_failed, &d);
        mariadb_sql(second, "SET GLOBAL read_only = 1");
        assert_int_equal(desk_add(&d, "moved", NULL).outcome, NOTE_CREATED);
        assert_int_equal(notes_at(server, "moved"), 1);
        desk_end(&d);
        begin(&d, &config);
        desk_login(&d, 2, "u2", "q", false);
        desk_until(&d, desk_is_denied, &d);
        mariadb_crash(second);
        assert_int_equal(desk_add(&d, "fled", NULL).outcome, NOTE_CREATED);
        assert_int_equal(notes_at(server, "fled"), 1);
        mariadb_restart(second);
        desk_end(&d);
}

static bool hangs(void *arg)
{
        return relay_hanging(arg) > 0;
}

/* Where new connections hang, what has a session works on: nobody dials who could work. */
static void work_goes_on_where_new_connections_hang(void **state)
{
        struct desk d;
        char host[32];
        uint64_t limit_usec = clock_monotonic_usec() + 60 * USEC_PER_SEC;

        need_server();
        mariadb_add_user(server, "u2", "q");
        relay = relay_new(mariadb_port(server));
        desk_begin(&d, server, &config);
        snprintf(host, sizeof(host), "127.0.0.1:%u", relay_port(relay));
        desk_hosts(&d, 1, host, false);
        desk_login(&d, 1, "app", "p", false);
        desk_until_version(&d, 1, 1);
        relay_pass(relay, 1); /* the new login is proved; the other thread's session with it hangs */
        desk_login(&d, 2, "u2", "q", false);
        desk_until(&d, hangs, relay);
        while (relay_hanging(relay) < 4) {
                uint64_t begin_usec = clock_monotonic_usec();

                assert_int_equal(desk_list(&d, 1, 0).outcome, NOTE_OK);
                assert_int_equal(desk_add(&d, "on", NULL).outcome, NOTE_CREATED);
                /* The clock would have moved if a call had waited for a connection attempt. */
                assert_int_equal(clock_monotonic_usec(), begin_usec);
                assert_true(begin_usec < limit_usec);
                desk_turn(&d, 100 * USEC_PER_MSEC);
        }
        relay_pass(relay, UINT32_MAX);
        desk_until_version(&d, 2, 1);
        desk_end(&d);
}

/* Ends the pool's sessions, and leaves one login without a response: the test of a new version, or a worker's. */
static uint64_t hang_one_login(struct desk *d, bool is_test, struct outcome *ret_write)
{
        char host[32];
        uint64_t before_usec;

        mariadb_add_user(server, "u2", "q");
        relay = relay_new(mariadb_port(server));
        desk_begin(d, server, &config);
        snprintf(host, sizeof(host), "127.0.0.1:%u", relay_port(relay));
        desk_hosts(d, 1, host, false);
        desk_login(d, 1, "app", "p", false);
        desk_until_version(d, 1, 1);
        assert_int_equal(desk_add(d, "before", NULL).outcome, NOTE_CREATED);
        before_usec = clock_monotonic_usec();
        relay_pass(relay, 0);
        if (is_test) {
                desk_login(d, 2, "u2", "q", false);
                desk_until(d, hangs, relay);
        }
        mariadb_sql(server, "KILL USER app");
        relay_wait_until_closed(relay); /* Otherwise the write could still be sent on a session that is ending. */
        notes_add(d->notes, "after", 5, NULL, on_outcome, ret_write);
        desk_until(d, hangs, relay);
        relay_pass(relay, UINT32_MAX);
        return before_usec;
}

static void check_delay_of_a_hung_login(bool is_test)
{
        struct desk d;
        struct outcome o = {0};
        uint64_t before_usec, begin_usec;

        before_usec = hang_one_login(&d, is_test, &o);
        begin_usec = clock_monotonic_usec();
        desk_until_done(&d, &o, 1);
        assert_int_equal(o.outcome, NOTE_CREATED);
        assert_in_range(o.done_usec - begin_usec, 0, USEC_PER_SEC);
        assert_true(o.done_usec - before_usec >= USEC_PER_SEC); /* No login began during the hung one's turn. */
        desk_turn(&d, 5 * USEC_PER_SEC);
        assert_true(d.status.working); /* The late timeout does not count against the sessions that work. */
        assert_string_equal(d.error, "");
        desk_end(&d);
}

static void hung_login_delays_the_next_for_one_second(void **state)
{
        need_server();
        check_delay_of_a_hung_login(false);
}

static void hung_test_delays_a_login_for_one_second(void **state)
{
        need_server();
        check_delay_of_a_hung_login(true);
}

static void version_is_in_use_until_its_hung_login_ends(void **state)
{
        struct desk d;
        struct outcome o = {0};

        need_server();
        hang_one_login(&d, false, &o);
        desk_login(&d, 2, "u2", "q", false);
        desk_turn(&d, 2 * USEC_PER_SEC);
        assert_int_equal(d.status.login_version, 2);
        assert_false(d.status.old_closed);
        desk_until_version(&d, 2, 1);
        assert_int_equal(o.outcome, NOTE_CREATED);
        desk_end(&d);
}

static atomic_bool is_looking_up;

/* Before the C library's: the look-up of one name hangs, as one does whose servers do not answer. */
int getaddrinfo(const char *name, const char *service, const struct addrinfo *hints, struct addrinfo **ret)
{
        union {
                void *symbol;
                int (*fn)(const char *, const char *, const struct addrinfo *, struct addrinfo **);
        } real = {.symbol = dlsym(RTLD_NEXT, "getaddrinfo")};

        if (name && strcmp(name, "hangs.example") == 0) {
                static pthread_mutex_t mutex = PTHREAD_MUTEX_INITIALIZER;
                static pthread_cond_t never = PTHREAD_COND_INITIALIZER;

                is_looking_up = true;
                pthread_mutex_lock(&mutex);
                for (;;)
                        pthread_cond_wait(&never, &mutex); /* Unlike pause(), this lets the simulated clock move. */
        }
        return real.fn(name, service, hints, ret);
}

static bool looks_up(void *arg)
{
        (void)arg;
        return is_looking_up;
}

/* A look-up of a name cannot be ended; the service's end does not wait for it. */
static void the_end_does_not_wait_for_a_name(void **state)
{
        struct desk d;
        uint64_t begin_usec;

        need_server();
        desk_begin(&d, server, &config);
        desk_hosts(&d, 1, "hangs.example", false);
        desk_login(&d, 1, "app", "p", false);
        desk_until(&d, looks_up, NULL);
        begin_usec = clock_monotonic_usec();
        desk_end(&d);
        assert_true(clock_monotonic_usec() - begin_usec < 5 * USEC_PER_SEC);
        assert_true(thread_is_any_left());
}

int main(void)
{
        const struct CMUnitTest tests[] = {
                cmocka_unit_test_setup(a_host_that_hangs_is_left_in_time, fresh),
                cmocka_unit_test_setup(a_host_that_hung_is_the_last_to_be_tried, fresh),
                cmocka_unit_test_setup(a_host_that_fails_in_use_is_left_whatever_it_says, fresh),
                cmocka_unit_test_setup(a_host_that_refuses_reads_is_left, fresh),
                cmocka_unit_test_setup(who_fails_in_use_is_not_hammered, fresh),
                cmocka_unit_test_setup(what_repeats_does_not_fill_the_log, fresh),
                cmocka_unit_test_setup(a_session_goes_to_whom_it_is_due_for, fresh),
                cmocka_unit_test_setup(a_node_without_its_cluster_is_not_used, fresh),
                cmocka_unit_test_setup(the_old_login_moves_while_a_new_one_desk_is_denied, fresh),
                cmocka_unit_test_setup(the_old_pair_moves_while_the_new_one_does_not_work, fresh),
                cmocka_unit_test_setup(work_goes_on_where_new_connections_hang, fresh),
                cmocka_unit_test_setup(hung_login_delays_the_next_for_one_second, fresh),
                cmocka_unit_test_setup(hung_test_delays_a_login_for_one_second, fresh),
                cmocka_unit_test_setup(version_is_in_use_until_its_hung_login_ends, fresh),
                cmocka_unit_test_setup(the_end_does_not_wait_for_a_name, fresh),
        };
        int failed = cmocka_run_group_tests(tests, set_up, tear_down);

        fflush(stdout);
        _exit(failed); /* a thread hangs on purpose */
}
