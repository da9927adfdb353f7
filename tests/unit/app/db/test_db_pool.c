/* tests/unit/app/db/test_db_pool.c: credentials change while calls run: no call fails, and an old login is given up only when it is free. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "app/db/db_place.h"
#include "common/clock.h"
#include "common/mem.h"
#include "tests/unit/support/support_mariadb.h"
#include "tests/unit/support/support_notes.h"
#include "tests/unit/support/thread_clock.h"

static int fresh(void **state)
{
        desk_fresh(state);
        if (server) {
                mariadb_sql(server, "DROP USER IF EXISTS app, u2, u3, u4");
                mariadb_add_user(server, "app", "p");
        }
        return 0;
}

static uint64_t sessions_of(const char *user)
{
        return mariadb_number(server, "SELECT COUNT(*) FROM information_schema.processlist WHERE user = '%s'", user);
}

/* The server notices a close a moment after the client has said it. */
static bool app_has_no_session(void *arg)
{
        (void)arg;
        return sessions_of("app") == 0;
}

/* The server lists a session that is inside a trigger under the user who defined the trigger. */
static bool only_the_held_session_is_left(void *arg)
{
        (void)arg;
        return mariadb_number(server, "SELECT COUNT(*) FROM information_schema.processlist WHERE user = 'app' AND "
                                      "state != 'User lock'") == 0;
}

static bool app_has_two_sessions(void *arg)
{
        (void)arg;
        return sessions_of("app") == 2;
}

static bool is_second_offered(void *arg)
{
        const struct desk *d = arg;

        return d->status.offered_login == 2;
}

static bool is_second_in_use(void *arg)
{
        const struct desk *d = arg;

        return d->status.login_version == 2;
}

static bool has_login_and_error(void *arg)
{
        const struct desk *d = arg;

        return d->error[0] != '\0' && d->status.offered_login;
}

static bool waits_for_the_table(void *user)
{
        return mariadb_number(server,
                              "SELECT COUNT(*) FROM information_schema.processlist WHERE user = '%s' AND state LIKE "
                              "'Waiting for table%%'",
                              (const char *)user) > 0;
}

static bool has_error(void *arg)
{
        const struct desk *d = arg;

        return d->error[0] != '\0' && d->status.offered_login && d->status.offered_place;
}

static void the_pair_is_proved_when_both_are_known(void **state)
{
        struct desk d;

        need_server();
        desk_begin(&d, server, &desk_patient);
        desk_login(&d, 7, "app", "p", false);
        desk_until(&d, has_login_and_error, &d);
        desk_turn(&d, 30000);
        assert_int_equal(d.status.login_version, 0);
        assert_false(d.status.old_closed);
        assert_int_equal(d.status.offered_login, 7);
        assert_non_null(strstr(d.error, "endpoint"));
        desk_place(&d, 3, NULL, false);
        desk_until_version(&d, 7, 3);
        assert_string_equal(d.username, "app");
        assert_string_equal(d.error, "");
        assert_int_equal(sessions_of("app"), 2);
        desk_end(&d);
}

/* Both threads move while they are idle, and the old login's sessions are closed before anybody is told so. */
static void idle_sessions_move_too(void **state)
{
        struct desk d;

        need_server();
        mariadb_add_user(server, "u2", "q");
        desk_begin(&d, server, &desk_patient);
        desk_ready(&d);
        desk_login(&d, 2, "u2", "q", false);
        desk_until_version(&d, 2, 1);
        desk_until(&d, app_has_no_session, NULL);
        assert_int_equal(sessions_of("u2"), 2);
        assert_int_equal(desk_list(&d, 1, 0).outcome, NOTE_OK);
        desk_end(&d);
}

/* Fifty changes of the login, each old user dropped and cut off as soon as it is said to be free: no call fails. */
static void rotate_under_load(void **state)
{
        struct desk d;
        struct stream s;
        char user[16], old[16] = "app";

        need_server();
        desk_begin(&d, server, &desk_patient);
        desk_ready(&d);
        stream_begin(&s, &d, UINT32_MAX);
        for (uint64_t version = 2; version < 52; version++) {
                snprintf(user, sizeof(user), "r%llu", (unsigned long long)version);
                mariadb_add_user(server, user, "q");
                desk_login(&d, version, user, "q", false);
                desk_until_version(&d, version, 1);
                mariadb_sql(server, "DROP USER %s", old);
                mariadb_kill_user(server, old);
                snprintf(old, sizeof(old), "%s", user);
        }
        stream_end(&s);
        mariadb_sql(server, "DROP USER %s", old);
        desk_end(&d);
}

/* The server sees the end of a session a little later than we do. */
static bool has_newer_sessions_only(void *arg)
{
        const uint64_t *newest = arg;

        return mariadb_number(server, "SELECT MIN(id) FROM information_schema.processlist WHERE user = 'app'") >
               *newest;
}

/* SIGHUP: the same versions again are proved and swapped all the same. */
static void the_same_version_again_makes_new_sessions(void **state)
{
        struct desk d;
        struct stream s;
        uint64_t newest;

        need_server();
        desk_begin(&d, server, &desk_patient);
        desk_ready(&d);
        newest = mariadb_number(server, "SELECT MAX(id) FROM information_schema.processlist WHERE user = 'app'");
        desk_login(&d, 1, "app", "p", false);
        desk_turn(&d, 50000);
        assert_int_equal(
                mariadb_number(server, "SELECT MAX(id) FROM information_schema.processlist WHERE user = 'app'"),
                newest);
        stream_begin(&s, &d, UINT32_MAX);
        desk_login(&d, 1, "app", "p", true);
        desk_place(&d, 1, NULL, true);
        stream_go_on(&s, 200);
        stream_end(&s);
        desk_until_version(&d, 1, 1);
        desk_until(&d, has_newer_sessions_only, &newest);
        desk_end(&d);
}

/* A refused login is told, what works is kept, and the login is tried again while it is the newest. */
static void a_denied_login_is_told_and_tried_again(void **state)
{
        struct desk d;

        need_server();
        desk_begin(&d, server, &desk_patient);
        desk_ready(&d);
        desk_login(&d, 2, "u2", "q", false);
        desk_until(&d, desk_is_denied, &d);
        assert_int_equal(d.status.login_version, 1);
        assert_int_equal(d.status.offered_login, 2);
        assert_true(d.status.newest_failed);
        assert_non_null(strstr(d.error, "1045"));
        assert_null(strstr(d.error, "\"q\""));
        assert_int_equal(desk_list(&d, 1, 0).outcome, NOTE_OK);
        assert_int_equal(desk_add(&d, "kept", NULL).outcome, NOTE_CREATED);
        mariadb_add_user(server, "u2", "q");
        desk_until_version(&d, 2, 1);
        assert_false(d.status.login_denied);
        assert_string_equal(d.error, "");
        desk_end(&d);
}

/* The login in use is cut off without a warning; the calls wait for the next one, and none fails. */
static void a_revoked_login_costs_no_call(void **state)
{
        struct desk d;
        struct stream s;

        need_server();
        desk_begin(&d, server, &desk_patient);
        desk_ready(&d);
        stream_begin(&s, &d, UINT32_MAX);
        mariadb_sql(server, "DROP USER app");
        mariadb_kill_user(server, "app");
        desk_until(&d, desk_is_denied, &d);
        assert_false(d.status.working);
        assert_int_equal(d.status.login_version, 1);
        mariadb_add_user(server, "u2", "q");
        desk_login(&d, 2, "u2", "q", false);
        desk_until(&d, is_second_offered, &d);
        assert_false(d.status.newest_failed); /* what the first one met is not its fault */
        desk_until_version(&d, 2, 1);
        stream_go_on(&s, 100);
        stream_end(&s);
        desk_end(&d);
}

/* With privileges on the table, the next statement of a dropped user is refused: the same as a session that was cut off. */
static void a_dropped_user_is_noticed_at_the_next_statement(void **state)
{
        struct desk d;
        struct outcome o[2] = {0};

        need_server();
        desk_begin(&d, server, &desk_patient);
        desk_ready(&d);
        mariadb_sql(server, "DROP USER app");
        notes_list(d.notes, 1, 0, on_outcome, &o[0]);
        notes_add(d.notes, "x", 1, NULL, on_outcome, &o[1]);
        desk_until(&d, desk_is_denied, &d);
        mariadb_add_user(server, "u2", "q");
        desk_login(&d, 2, "u2", "q", false);
        desk_until_done(&d, o, 2);
        assert_int_equal(o[0].outcome, NOTE_OK);
        assert_int_equal(o[1].outcome, NOTE_CREATED);
        desk_end(&d);
}

/* With privileges on the database they live on (the server does not look again), and are used until they end. */
static void a_session_that_works_is_used_on(void **state)
{
        struct desk d;

        need_server();
        mariadb_sql(server, "GRANT SELECT, INSERT ON %s.* TO app", mariadb_database());
        desk_begin(&d, server, &desk_patient);
        desk_ready(&d);
        mariadb_sql(server, "DROP USER app");
        assert_int_equal(desk_list(&d, 1, 0).outcome, NOTE_OK);
        assert_int_equal(desk_add(&d, "still here", NULL).outcome, NOTE_CREATED);
        assert_true(d.status.working);
        desk_end(&d);
}

/* The first login is refused: nothing works yet, and the next one is taken as it comes. */
static void a_refused_first_login_is_replaced(void **state)
{
        struct desk d;
        struct outcome o = {0};

        need_server();
        desk_begin(&d, server, &desk_patient);
        desk_place(&d, 1, NULL, false);
        desk_login(&d, 1, "app", "wrong", false);
        notes_list(d.notes, 1, 0, on_outcome, &o);
        desk_until(&d, desk_is_denied, &d);
        assert_int_equal(d.status.login_version, 0);
        assert_false(o.done);
        desk_login(&d, 2, "app", "p", false);
        desk_until_done(&d, &o, 1);
        assert_int_equal(o.outcome, NOTE_OK);
        assert_int_equal(d.status.login_version, 2);
        desk_end(&d);
}

/* Both change and the new place is wrong: the new login is used at the old place, and the status names the other. */
static void a_bad_place_does_not_hold_up_the_login(void **state)
{
        struct desk d;

        need_server();
        mariadb_add_user(server, "u2", "q");
        desk_begin(&d, server, &desk_patient);
        desk_ready(&d);
        desk_place(&d, 2, "/nonexistent/sock", false);
        desk_login(&d, 2, "u2", "q", false);
        desk_until_version(&d, 2, 1);
        desk_until(&d, has_error, &d);
        assert_int_equal(d.status.offered_place, 2);
        assert_false(d.status.login_denied);
        assert_non_null(strstr(d.error, "/nonexistent/sock"));
        assert_int_equal(desk_list(&d, 1, 0).outcome, NOTE_OK);
        desk_place(&d, 3, NULL, false);
        desk_until_version(&d, 2, 3);
        assert_string_equal(d.error, "");
        desk_end(&d);
}

/* Both change and the new login is refused: the new place is used with the old login. */
static void a_bad_login_does_not_hold_up_the_place(void **state)
{
        struct desk d;

        need_server();
        desk_begin(&d, server, &desk_patient);
        desk_ready(&d);
        desk_login(&d, 2, "u2", "q", false);
        desk_place(&d, 2, NULL, false);
        desk_until_version(&d, 1, 2);
        desk_until(&d, desk_is_denied, &d);
        assert_int_equal(d.status.offered_login, 2);
        mariadb_add_user(server, "u2", "q");
        desk_until_version(&d, 2, 2);
        desk_end(&d);
}

/* An unreachable server is no denial; it is found again by itself. */
static void a_restarted_server_is_found_again(void **state)
{
        struct desk d;
        struct outcome o[2] = {0};

        need_server();
        desk_begin(&d, server, &desk_patient);
        desk_ready(&d);
        mariadb_crash(server);
        notes_list(d.notes, 1, 0, on_outcome, &o[0]);
        notes_add(d.notes, "x", 1, NULL, on_outcome, &o[1]);
        desk_until(&d, has_error, &d);
        assert_false(d.status.login_denied);
        assert_false(d.status.working);
        mariadb_restart(server);
        desk_until_done(&d, o, 2);
        assert_int_equal(o[0].outcome, NOTE_OK);
        assert_int_equal(o[1].outcome, NOTE_CREATED);
        desk_until_version(&d, 1, 1);
        assert_string_equal(d.error, "");
        desk_end(&d);
}

/* A missing privilege counts as a denial, because the next user of a repaired role would have it. The old pair stays. */
static void a_login_that_cannot_do_the_work_is_not_used(void **state)
{
        struct desk d;

        need_server();
        mariadb_sql(server, "CREATE USER u3 IDENTIFIED BY 'q'; GRANT SELECT ON notes TO u3");
        desk_begin(&d, server, &desk_patient);
        desk_ready(&d);
        desk_login(&d, 2, "u3", "q", false);
        desk_until(&d, has_error, &d);
        assert_int_equal(d.status.login_version, 1);
        assert_true(d.status.login_denied);
        assert_int_equal(desk_add(&d, "old one works", NULL).outcome, NOTE_CREATED);
        mariadb_sql(server, "GRANT INSERT ON notes TO u3");
        desk_until_version(&d, 2, 1);
        desk_end(&d);
}

/* A statement that is under way keeps the old login busy; it is not cut off, and "closed" is said after it. */
static void the_statement_under_way_is_let_finish(void **state)
{
        struct desk d;
        struct outcome o = {0};

        need_server();
        mariadb_add_user(server, "u2", "q");
        desk_begin(&d, server, &desk_patient);
        desk_ready(&d);
        mariadb_hold_inserts(server);
        notes_add(d.notes, "slow", 4, "k", on_outcome, &o);
        desk_until(&d, mariadb_holds_an_insert, server);
        desk_login(&d, 2, "u2", "q", false);
        desk_until(&d, only_the_held_session_is_left, NULL);
        desk_until(&d, is_second_in_use, &d);
        desk_skip(&d, 100000);
        assert_int_equal(d.status.login_version, 2);
        assert_false(d.status.old_closed);
        assert_false(o.done);
        assert_true(mariadb_holds_an_insert(server));
        mariadb_release_inserts(server);
        desk_until_done(&d, &o, 1);
        assert_int_equal(o.outcome, NOTE_CREATED);
        desk_until_version(&d, 2, 1);
        desk_until(&d, app_has_no_session, NULL);
        desk_end(&d);
}

/* A table that is locked for longer than a statement may take holds up no new login, and costs no session. */
static void a_locked_table_does_not_hold_up_the_login(void **state)
{
        struct desk d;
        struct outcome o = {0};
        char old_user[] = "app", new_user[] = "u2";
        uint64_t newest;

        need_server();
        mariadb_add_user(server, "u2", "q");
        desk_begin(&d, server, &desk_patient);
        desk_ready(&d);
        /* The note records the session's lock timeouts. */
        mariadb_sql(server, "CREATE TRIGGER hold BEFORE INSERT ON notes FOR EACH ROW "
                            "SET NEW.text = GREATEST(@@lock_wait_timeout, @@innodb_lock_wait_timeout)");
        mariadb_sql(server, "LOCK TABLES notes WRITE");
        notes_add(d.notes, "slow", 4, NULL, on_outcome, &o);
        desk_until(&d, waits_for_the_table, old_user);
        desk_login(&d, 2, "u2", "q", false);
        desk_until_version(&d, 2, 1);
        desk_until(&d, waits_for_the_table, new_user);
        newest = mariadb_number(server, "SELECT MAX(id) FROM information_schema.processlist WHERE user = 'u2'");
        desk_turn(&d, 0); /* The writer is idle once the server has ended its wait for the lock. */
        assert_false(o.done);
        assert_true(d.status.working);
        assert_int_equal(sessions_of("u2"), 2);
        mariadb_sql(server, "UNLOCK TABLES");
        desk_until_done(&d, &o, 1);
        assert_int_equal(o.outcome, NOTE_CREATED);
        assert_int_equal(mariadb_number(server, "SELECT MAX(id) FROM information_schema.processlist WHERE user = 'u2'"),
                         newest);
        /* The server ends a wait for a lock before the client gives up on the session. */
        assert_in_range(mariadb_number(server, "SELECT text FROM notes") * USEC_PER_SEC, 1,
                        thread_clock_io_timeout_usec() - 1);
        desk_end(&d);
}

static bool takes_no_notes(void *arg)
{
        const struct desk *d = arg;

        return d->status.write_error[0] != '\0';
}

static bool takes_notes(void *arg)
{
        return !takes_no_notes(arg);
}

/* The one host can be read and not written: that is told, whoever finds out, and no longer than it is so. */
static void a_database_that_takes_no_notes_is_told(void **state)
{
        struct desk d;
        struct outcome o[3] = {0};

        need_server();
        desk_begin(&d, server, &desk_patient);
        desk_ready(&d);
        mariadb_sql(server, "SET GLOBAL read_only = 1");
        notes_probe(d.notes, on_outcome, &o[0]);
        desk_until(&d, takes_no_notes, &d);
        mariadb_sql(server, "SET GLOBAL read_only = 0");
        notes_probe(d.notes, on_outcome, &o[1]);
        desk_until(&d, takes_notes, &d);
        mariadb_sql(server, "SET GLOBAL read_only = 1");
        notes_add(d.notes, "patience", 8, NULL, on_outcome, &o[2]);
        desk_until(&d, takes_no_notes, &d);
        assert_non_null(strstr(d.write_error, "1290"));
        mariadb_sql(server, "SET GLOBAL read_only = 0");
        desk_until_done(&d, o, 3);
        assert_int_equal(o[0].outcome, NOTE_OK);
        assert_int_equal(o[1].outcome, NOTE_OK);
        assert_int_equal(o[2].outcome, NOTE_CREATED);
        desk_until(&d, takes_notes, &d);

        mariadb_sql(server, "REVOKE INSERT ON notes FROM app");
        o[2].done = false;
        notes_add(d.notes, "patience", 8, NULL, on_outcome, &o[2]);
        desk_until(&d, takes_no_notes, &d);
        assert_int_equal(desk_list(&d, 1, 0).outcome, NOTE_OK);
        mariadb_sql(server, "GRANT INSERT ON notes TO app");
        desk_until_done(&d, &o[2], 1);
        desk_until(&d, takes_notes, &d);
        desk_end(&d);
}

/* Of several hosts one is in use by all; where it fails, the calls wait for the next one. */
static void the_next_host_is_used_where_one_fails(void **state)
{
        struct mariadb *second;
        struct desk d;
        struct stream s;
        char hosts[100];

        need_server();
        second = mariadb_new();
        mariadb_add_user(second, "app", "p");
        desk_begin(&d, server, &desk_patient);
        snprintf(hosts, sizeof(hosts), "127.0.0.1:1,127.0.0.1:%u,127.0.0.1:%u", mariadb_port(second),
                 mariadb_port(server));
        desk_hosts(&d, 1, hosts, false);
        desk_login(&d, 1, "app", "p", false);
        desk_until_version(&d, 1, 1);
        assert_int_equal(desk_add(&d, "on the second", NULL).outcome, NOTE_CREATED);
        assert_int_equal(mariadb_number(second, "SELECT COUNT(*) FROM notes"), 1);
        mariadb_free(second);
        stream_begin(&s, &d, UINT32_MAX);
        stream_go_on(&s, 200);
        stream_end(&s);
        desk_until_version(&d, 1, 1);
        desk_until(&d, app_has_two_sessions, NULL);
        desk_end(&d);
}

/* A primary that was demoted refuses the write, which goes to the next host at once; where none takes writes, reads go on. */
static void a_demoted_primary_is_left(void **state)
{
        struct mariadb *second;
        struct desk d;
        struct outcome o = {0};
        char hosts[100];

        need_server();
        second = mariadb_new();
        mariadb_add_user(second, "app", "p");
        desk_begin(&d, server, &desk_patient);
        snprintf(hosts, sizeof(hosts), "127.0.0.1:%u,127.0.0.1:%u", mariadb_port(second), mariadb_port(server));
        desk_hosts(&d, 1, hosts, false);
        desk_login(&d, 1, "app", "p", false);
        desk_until_version(&d, 1, 1);
        assert_int_equal(desk_add(&d, "before", NULL).outcome, NOTE_CREATED);
        mariadb_sql(second, "SET GLOBAL read_only = 1");
        assert_int_equal(desk_add(&d, "after", NULL).outcome, NOTE_CREATED);
        assert_int_equal(mariadb_number(second, "SELECT COUNT(*) FROM notes"), 1);
        assert_int_equal(mariadb_number(server, "SELECT COUNT(*) FROM notes"), 1);
        desk_until_version(&d, 1, 1);
        desk_until(&d, app_has_two_sessions, NULL);

        mariadb_sql(server, "SET GLOBAL read_only = 1");
        notes_add(d.notes, "nowhere yet", 11, NULL, on_outcome, &o);
        assert_int_equal(desk_list(&d, 1, 0).outcome, NOTE_OK);
        desk_turn(&d, 300000);
        assert_false(o.done);
        assert_int_equal(desk_list(&d, 1, 0).outcome, NOTE_OK);
        mariadb_sql(server, "SET GLOBAL read_only = 0");
        desk_until_done(&d, &o, 1);
        assert_int_equal(o.outcome, NOTE_CREATED);
        assert_int_equal(mariadb_number(server, "SELECT COUNT(*) FROM notes"), 2);
        desk_end(&d);
        mariadb_free(second);
}

static void freeing_while_it_dials_ends(void **state)
{
        struct desk d;

        need_server();
        desk_begin(&d, server, &desk_patient);
        desk_place(&d, 1, "/nonexistent/sock", false);
        desk_login(&d, 1, "app", "p", false);
        desk_end(&d);
        desk_begin(&d, server, &desk_patient);
        desk_place(&d, 1, NULL, false);
        desk_login(&d, 1, "app", "p", false);
        desk_end(&d);
        desk_begin(&d, server, &desk_patient);
        desk_ready(&d);
        assert_int_equal(desk_list(&d, 1, 0).outcome, NOTE_OK);
        desk_end(&d);
}

/* The loop goes on after the pool; what its threads had posted is not called. */
static void a_pool_that_is_freed_tells_nothing_more(void **state)
{
        struct desk d;
        unsigned changes;

        need_server();
        desk_begin(&d, server, &desk_patient);
        desk_place(&d, 1, "/nonexistent/sock", false);
        desk_login(&d, 1, "app", "p", false);
        desk_free_pool(&d);
        changes = d.changes;
        desk_turn(&d, 10000);
        assert_int_equal(d.changes, changes);
        desk_end(&d);
}

static uint64_t denials(void)
{
        return mariadb_number(server, "SELECT VARIABLE_VALUE FROM information_schema.GLOBAL_STATUS WHERE VARIABLE_NAME "
                                      "= 'ACCESS_DENIED_ERRORS'");
}

/* Starts with a wrong password, and checks the second of each login. */
static void check_schedule(struct desk *d, const unsigned *seconds, size_t len)
{
        uint64_t before = denials();

        desk_place(d, 1, NULL, false);
        desk_login(d, 1, "app", "q", false);
        desk_turn(d, 100 * USEC_PER_MSEC);
        for (size_t i = 1; i < len; i++) {
                desk_turn(d, (seconds[i] - seconds[i - 1]) * USEC_PER_SEC - 200 * USEC_PER_MSEC);
                assert_int_equal(denials() - before, i);
                desk_turn(d, 200 * USEC_PER_MSEC);
                assert_int_equal(denials() - before, i + 1);
        }
        assert_true(d->status.login_denied);
}

static void leased_version_is_retried_every_5_s_at_most(void **state)
{
        struct desk d;

        need_server();
        desk_begin(&d, server, &desk_patient);
        check_schedule(&d, (const unsigned[]){0, 1, 2, 4, 8, 13, 18}, 7);
        desk_end(&d);
}

static void wrong_static_password_is_retried_slowly_until_it_works(void **state)
{
        struct desk d;
        uint64_t before;

        need_server();
        desk_begin(&d, server, &desk_patient);
        d.is_static = true;
        check_schedule(&d, (const unsigned[]){0, 10, 25, 85, 145, 205}, 6);
        before = denials();
        desk_login(&d, 1, "app", "q", true); /* Neither SIGHUP nor a new endpoint ends the pause. */
        desk_place(&d, 2, NULL, false);
        desk_turn(&d, 50 * USEC_PER_SEC);
        assert_int_equal(denials(), before);
        mariadb_sql(server, "ALTER USER app IDENTIFIED BY 'q'");
        desk_until_version(&d, 1, 2);
        desk_end(&d);
}

static void lockout_limit_stops_logins_until_a_new_version(void **state)
{
        struct desk d;
        uint64_t before;

        need_server();
        desk_begin_with_limit(&d, server, &desk_patient, 4);
        d.is_static = true;
        check_schedule(&d, (const unsigned[]){0, 10, 25}, 3);
        before = denials();
        desk_turn(&d, 200 * USEC_PER_SEC);
        assert_int_equal(denials(), before);
        desk_login(&d, 2, "app", "p", false);
        desk_turn(&d, USEC_PER_MSEC);
        assert_int_equal(d.status.login_version, 2);
        desk_end(&d);
}

static void working_password_resets_the_count_of_an_early_one(void **state)
{
        struct desk d;
        uint64_t before;

        need_server();
        desk_begin_with_limit(&d, server, &desk_patient, 3);
        d.is_static = true;
        desk_ready(&d);
        before = denials();
        desk_login(&d, 2, "app", "q", false);
        desk_turn(&d, 20 * USEC_PER_SEC);
        assert_int_equal(denials() - before, 7);
        mariadb_sql(server, "ALTER USER app IDENTIFIED BY 'q'");
        desk_until_version(&d, 2, 1);
        desk_end(&d);
}

static void idle_sessions_make_room_on_a_full_server(void **state)
{
        struct desk d;

        need_server();
        desk_begin(&d, server, &desk_patient);
        mariadb_sql(server, "ALTER USER app WITH MAX_USER_CONNECTIONS 2");
        desk_ready(&d);
        mariadb_sql(server, "ALTER USER app IDENTIFIED BY 'q'");
        desk_login(&d, 2, "app", "q", false);
        desk_until_version(&d, 2, 1);
        assert_int_equal(desk_add(&d, "fits", NULL).outcome, NOTE_CREATED);
        desk_end(&d);
}

static void wrong_database_name_does_not_deny_working_credentials(void **state)
{
        struct desk d;
        struct db_place place = {.version = 2};

        need_server();
        desk_begin(&d, server, &desk_patient);
        desk_ready(&d);
        place.socket = mem_strdup(mariadb_socket(server));
        place.database = mem_strdup("misspelt");
        db_pool_offer_place(d.pool, &place, false);
        desk_until(&d, has_error, &d);
        assert_non_null(strstr(d.error, "1044"));
        assert_false(d.status.login_denied);
        mariadb_sql(server, "REVOKE ALL PRIVILEGES, GRANT OPTION FROM app");
        notes_list(d.notes, 1, 0, on_outcome, &(struct outcome){0});
        desk_until(&d, desk_is_denied, &d);
        desk_end(&d);
}

int main(void)
{
        const struct CMUnitTest tests[] = {
                cmocka_unit_test_setup(leased_version_is_retried_every_5_s_at_most, fresh),
                cmocka_unit_test_setup(wrong_static_password_is_retried_slowly_until_it_works, fresh),
                cmocka_unit_test_setup(lockout_limit_stops_logins_until_a_new_version, fresh),
                cmocka_unit_test_setup(working_password_resets_the_count_of_an_early_one, fresh),
                cmocka_unit_test_setup(idle_sessions_make_room_on_a_full_server, fresh),
                cmocka_unit_test_setup(wrong_database_name_does_not_deny_working_credentials, fresh),
                cmocka_unit_test_setup(the_pair_is_proved_when_both_are_known, fresh),
                cmocka_unit_test_setup(idle_sessions_move_too, fresh),
                cmocka_unit_test_setup(the_same_version_again_makes_new_sessions, fresh),
                cmocka_unit_test_setup(a_denied_login_is_told_and_tried_again, fresh),
                cmocka_unit_test_setup(a_revoked_login_costs_no_call, fresh),
                cmocka_unit_test_setup(a_dropped_user_is_noticed_at_the_next_statement, fresh),
                cmocka_unit_test_setup(a_session_that_works_is_used_on, fresh),
                cmocka_unit_test_setup(a_refused_first_login_is_replaced, fresh),
                cmocka_unit_test_setup(a_bad_place_does_not_hold_up_the_login, fresh),
                cmocka_unit_test_setup(a_bad_login_does_not_hold_up_the_place, fresh),
                cmocka_unit_test_setup(a_restarted_server_is_found_again, fresh),
                cmocka_unit_test_setup(a_login_that_cannot_do_the_work_is_not_used, fresh),
                cmocka_unit_test_setup(the_statement_under_way_is_let_finish, fresh),
                cmocka_unit_test_setup(a_locked_table_does_not_hold_up_the_login, fresh),
                cmocka_unit_test_setup(a_database_that_takes_no_notes_is_told, fresh),
                cmocka_unit_test_setup(the_next_host_is_used_where_one_fails, fresh),
                cmocka_unit_test_setup(a_demoted_primary_is_left, fresh),
                cmocka_unit_test_setup(freeing_while_it_dials_ends, fresh),
                cmocka_unit_test_setup(a_pool_that_is_freed_tells_nothing_more, fresh),
                cmocka_unit_test_setup(rotate_under_load, fresh),
        };

        return cmocka_run_group_tests(tests, mariadb_set_up, mariadb_tear_down);
}
