/* tests/unit/app/service/test_notes.c: the notes against a real server: shared reads, batched writes, keys, deadlines, lost sessions. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "app/db/db_latency.h"
#include "common/buf.h"
#include "common/clock.h"
#include "common/mem.h"
#include "common/metrics/metrics.h"
#include "tests/unit/support/support_mariadb.h"
#include "tests/unit/support/support_notes.h"

#define MANY 200

static const struct notes_config hurried = {.wait_usec = 800 * USEC_PER_MSEC,
                                            .settle_usec = 4 * USEC_PER_SEC,
                                            .deadline_usec = 2400 * USEC_PER_MSEC,
                                            .queue_max = 1000};

static uint64_t statements(const char *which)
{
        return mariadb_number(server,
                              "SELECT variable_value FROM information_schema.global_status WHERE variable_name = '%s'",
                              which);
}

static void a_call_never_answers_before_it_returns(void **state)
{
        struct desk d;
        struct outcome o[2] = {0};
        struct notes_config none = desk_patient;

        need_server();
        none.queue_max = 0;
        desk_begin(&d, server, &none);
        notes_list(d.notes, 1, 0, on_outcome, &o[0]);
        notes_add(d.notes, "x", 1, NULL, on_outcome, &o[1]);
        assert_false(o[0].done || o[1].done);
        desk_until_done(&d, o, 2);
        assert_int_equal(o[0].outcome, NOTE_OVERLOADED);
        assert_int_equal(o[1].outcome, NOTE_OVERLOADED);
        desk_end(&d);
}

static void pages_end_with_no_next(void **state)
{
        struct desk d;
        struct outcome o;
        uint64_t ids[5];

        need_server();
        desk_begin(&d, server, &desk_patient);
        desk_ready(&d);
        for (size_t i = 0; i < 5; i++)
                ids[i] = desk_add(&d, "x", NULL).id;
        o = desk_list(&d, 2, 0);
        assert_int_equal(o.outcome, NOTE_OK);
        assert_int_equal(o.len, 2);
        assert_int_equal(o.ids[0], ids[4]);
        assert_int_equal(o.next, ids[3]);
        o = desk_list(&d, 3, o.next);
        assert_int_equal(o.len, 3);
        assert_int_equal(o.ids[2], ids[0]);
        assert_int_equal(o.next, 0);
        desk_end(&d);
}

static void get_finds_or_says_not(void **state)
{
        struct desk d;
        struct outcome o[2] = {0};
        uint64_t id;

        need_server();
        desk_begin(&d, server, &desk_patient);
        desk_ready(&d);
        id = desk_add(&d, "here", NULL).id;
        notes_get(d.notes, id, on_outcome, &o[0]);
        notes_get(d.notes, id + 1, on_outcome, &o[1]);
        desk_until_done(&d, o, 2);
        assert_int_equal(o[0].outcome, NOTE_OK);
        assert_int_equal(o[0].id, id);
        assert_int_equal(o[1].outcome, NOTE_NOT_FOUND);
        desk_end(&d);
}

static void slow_down(uint64_t usec)
{
        struct metrics *m = metrics_new();

        db_latency_setup(&(struct db_latency){.shape = usec ? DB_LATENCY_FIXED : DB_LATENCY_OFF, .a_usec = usec}, m);
        metrics_free(m);
}

static int fresh(void **state)
{
        desk_fresh(state);
        slow_down(0);
        return 0;
}

/* More distinct reads than there is time for: once their callers have given up, none of them is in a newcomer's way. */
static void reads_that_nobody_waits_for_are_not_run(void **state)
{
        struct desk d;
        struct outcome *o = mem_array(MANY, sizeof(*o)), last = {0};
        uint64_t before;

        need_server();
        desk_begin(&d, server, &hurried);
        desk_ready(&d);
        slow_down(40 * USEC_PER_MSEC);
        before = statements("Com_stmt_execute");
        for (size_t i = 0; i < MANY; i++)
                notes_get(d.notes, 1 + i, on_outcome, &o[i]);
        desk_until_done(&d, o, MANY);
        assert_int_equal(o[MANY - 1].outcome, NOTE_UNAVAILABLE);
        notes_list(d.notes, 1, 0, on_outcome, &last);
        desk_until_done(&d, &last, 1);
        slow_down(0);
        assert_int_equal(last.outcome, NOTE_OK);
        assert_true(statements("Com_stmt_execute") - before < MANY / 2);
        desk_end(&d);
        mem_free(o);
}

/* A write whose caller has heard that its outcome is unknown is not begun after that. */
static void a_write_that_nobody_waits_for_is_not_begun(void **state)
{
        struct desk d;
        struct outcome o;

        need_server();
        desk_begin(&d, server, &hurried);
        desk_ready(&d);
        slow_down(4 * USEC_PER_SEC);
        o = desk_add(&d, "late", NULL);
        slow_down(0);
        assert_int_equal(o.outcome, NOTE_UNKNOWN);
        /* One thread writes: the next note is committed after the late one's turn. */
        while (desk_add(&d, "next", NULL).outcome != NOTE_CREATED)
                continue;
        assert_int_equal(mariadb_number(server, "SELECT COUNT(*) FROM notes WHERE text = 'late'"), 0);
        desk_end(&d);
}

/* The end does not wait for added latency. */
static void freeing_does_not_wait_for_added_latency(void **state)
{
        struct desk d;
        struct outcome o = {0};
        uint64_t begin_usec;

        need_server();
        desk_begin(&d, server, &desk_patient);
        desk_ready(&d);
        slow_down(10 * USEC_PER_SEC);
        notes_list(d.notes, 1, 0, on_outcome, &o);
        notes_add(d.notes, "x", 1, NULL, on_outcome, &o);
        desk_turn(&d, 50 * USEC_PER_MSEC);
        begin_usec = clock_monotonic_usec();
        desk_end(&d);
        slow_down(0);
        assert_true(clock_monotonic_usec() - begin_usec < 5 * USEC_PER_SEC);
}

/* Lists that wait together are one query; others have their own. */
static void reads_that_wait_share_a_query(void **state)
{
        struct desk d;
        struct outcome *o = mem_array(MANY, sizeof(*o));
        uint64_t before, after;

        need_server();
        desk_begin(&d, server, &desk_patient);
        for (size_t i = 0; i < MANY; i++)
                notes_list(d.notes, i % 2 ? 10 : 20, 0, on_outcome, &o[i]);
        before = statements("Com_stmt_execute");
        desk_ready(&d);
        desk_until_done(&d, o, MANY);
        after = statements("Com_stmt_execute");
        /* Two for the queries, two each for setting up and trying out the reader's and the writer's session. */
        assert_int_equal(after - before, 6);
        for (size_t i = 0; i < MANY; i++)
                assert_int_equal(o[i].outcome, NOTE_OK);
        desk_end(&d);
        mem_free(o);
}

struct chase { /* adds one note after the other; whenever one is answered, lists, and the list must show it */
        struct desk *desk;
        unsigned rounds, stale;
        uint64_t id;
        bool done;
};

static void on_chase_list(const struct notes_result *r, void *arg);

static void on_chase_add(const struct notes_result *r, void *arg)
{
        struct chase *c = arg;

        assert_int_equal(r->outcome, NOTE_CREATED);
        c->id = r->items[0].id;
        notes_list(c->desk->notes, 20, 0, on_chase_list, c);
}

static void on_chase_list(const struct notes_result *r, void *arg)
{
        struct chase *c = arg;
        bool is_there = false;

        assert_int_equal(r->outcome, NOTE_OK);
        for (size_t i = 0; i < r->len; i++)
                is_there = is_there || r->items[i].id >= c->id;
        c->stale += !is_there;
        if (--c->rounds)
                notes_add(c->desk->notes, "chase", 5, NULL, on_chase_add, c);
        else
                c->done = true;
}

static bool chases_done(void *arg)
{
        const struct chase *c = arg;

        for (size_t i = 0; i < 8; i++)
                if (!c[i].done)
                        return false;
        return true;
}

/* A list shares only a query that began after it arrived: whoever was told "committed" sees the note. */
static void a_list_shows_what_was_answered_before_it(void **state)
{
        struct desk d;
        struct chase c[8];

        need_server();
        desk_begin(&d, server, &desk_patient);
        desk_ready(&d);
        for (size_t i = 0; i < 8; i++) {
                c[i] = (struct chase){.desk = &d, .rounds = 100};
                notes_add(d.notes, "chase", 5, NULL, on_chase_add, &c[i]);
        }
        desk_until(&d, chases_done, c);
        for (size_t i = 0; i < 8; i++)
                assert_int_equal(c[i].stale, 0);
        desk_end(&d);
}

static void writes_that_wait_go_in_one_statement(void **state)
{
        struct desk d;
        struct outcome o[64] = {0};
        uint64_t before;

        need_server();
        desk_begin(&d, server, &desk_patient);
        for (size_t i = 0; i < 64; i++)
                notes_add(d.notes, "batch", 5, NULL, on_outcome, &o[i]);
        before = statements("Com_stmt_execute");
        desk_ready(&d);
        desk_until_done(&d, o, 64);
        assert_int_equal(statements("Com_stmt_execute") - before, 5);
        for (size_t i = 0; i < 64; i++) {
                assert_int_equal(o[i].outcome, NOTE_CREATED);
                for (size_t j = 0; j < i; j++)
                        assert_true(o[i].id != o[j].id);
        }
        assert_int_equal(mariadb_number(server, "SELECT COUNT(*) FROM notes"), 64);
        desk_end(&d);
}

/* 64 of the longest texts are more than a small server takes in one packet. */
static void a_batch_fits_into_a_packet(void **state)
{
        struct desk d;
        struct outcome o[64] = {0};
        char *text = mem_new(4 * NOTE_TEXT_CHARS_MAX);

        need_server();
        for (size_t i = 0; i < NOTE_TEXT_CHARS_MAX; i++)
                memcpy(text + 4 * i, "\xF0\x9F\xA6\x84", 4);
        mariadb_sql(server, "SET GLOBAL max_allowed_packet = 1048576");
        desk_begin(&d, server, &desk_patient);
        for (size_t i = 0; i < 64; i++)
                notes_add(d.notes, text, (size_t)4 * NOTE_TEXT_CHARS_MAX, NULL, on_outcome, &o[i]);
        desk_ready(&d);
        desk_until_done(&d, o, 64);
        for (size_t i = 0; i < 64; i++)
                assert_int_equal(o[i].outcome, NOTE_CREATED);
        assert_int_equal(mariadb_number(server, "SELECT COUNT(*) FROM notes"), 64);
        mariadb_sql(server, "SET GLOBAL max_allowed_packet = DEFAULT");
        desk_end(&d);
        mem_free(text);
}

/* Where one text alone is more than that, it alone is refused. */
static void a_text_longer_than_a_packet_fails_alone(void **state)
{
        struct desk d;
        struct outcome o[3] = {0};
        char *text = mem_new(4 * NOTE_TEXT_CHARS_MAX);

        need_server();
        memset(text, 'x', 4 * NOTE_TEXT_CHARS_MAX);
        mariadb_sql(server, "SET GLOBAL max_allowed_packet = 4096");
        desk_begin(&d, server, &desk_patient);
        for (size_t i = 0; i < array_len(o); i++)
                notes_add(d.notes, text, i == 1 ? (size_t)4 * NOTE_TEXT_CHARS_MAX : 10, NULL, on_outcome, &o[i]);
        desk_ready(&d);
        desk_until_done(&d, o, array_len(o));
        for (size_t i = 0; i < array_len(o); i++)
                assert_int_equal(o[i].outcome, i == 1 ? NOTE_UNAVAILABLE : NOTE_CREATED);
        mariadb_sql(server, "SET GLOBAL max_allowed_packet = DEFAULT");
        desk_end(&d);
        mem_free(text);
}

static void a_bad_note_in_a_batch_fails_alone(void **state)
{
        struct desk d;
        struct outcome o[20] = {0};

        need_server();
        desk_begin(&d, server, &desk_patient);
        for (size_t i = 0; i < 20; i++)
                notes_add(d.notes, i == 7 ? "\xFF" : "y", 1, NULL, on_outcome, &o[i]);
        desk_ready(&d);
        desk_until_done(&d, o, 20);
        for (size_t i = 0; i < 20; i++)
                assert_int_equal(o[i].outcome, i == 7 ? NOTE_UNAVAILABLE : NOTE_CREATED);
        assert_int_equal(mariadb_number(server, "SELECT COUNT(*) FROM notes"), 19);
        desk_end(&d);
}

static void the_same_key_and_text_is_the_same_note(void **state)
{
        struct desk d;
        struct outcome first, second, other;

        need_server();
        desk_begin(&d, server, &desk_patient);
        desk_ready(&d);
        first = desk_add(&d, "text", "key-1");
        second = desk_add(&d, "text", "key-1");
        other = desk_add(&d, "text ", "key-1");
        assert_int_equal(first.outcome, NOTE_CREATED);
        assert_int_equal(second.outcome, NOTE_OK);
        assert_int_equal(second.id, first.id);
        assert_int_equal(other.outcome, NOTE_KEY_REUSED);
        assert_int_equal(desk_add(&d, "text", "KEY-1").outcome, NOTE_CREATED);
        assert_int_equal(mariadb_number(server, "SELECT COUNT(*) FROM notes"), 2);
        desk_end(&d);
}

/* Twins that wait together: the first decides. Others in their batch are not held up by old keys among them. */
static void keys_hold_within_a_batch(void **state)
{
        struct desk d;
        struct outcome old, o[8] = {0};
        static const char *const texts[8] = {"a", "a", "b", "old", "c", "d", "other", "e"};
        static const char *const keys[8] = {"k", "k", "k", "old", NULL, NULL, "old", "k2"};
        static const enum note_outcome want[8] = {NOTE_CREATED, NOTE_OK,      NOTE_KEY_REUSED, NOTE_OK,
                                                  NOTE_CREATED, NOTE_CREATED, NOTE_KEY_REUSED, NOTE_CREATED};

        need_server();
        desk_begin(&d, server, &desk_patient);
        desk_ready(&d);
        old = desk_add(&d, "old", "old");
        desk_end(&d);
        desk_begin(&d, server, &desk_patient);
        for (size_t i = 0; i < 8; i++)
                notes_add(d.notes, texts[i], strlen(texts[i]), keys[i], on_outcome, &o[i]);
        desk_ready(&d);
        desk_until_done(&d, o, 8);
        for (size_t i = 0; i < 8; i++)
                assert_int_equal(o[i].outcome, want[i]);
        assert_int_equal(o[1].id, o[0].id);
        assert_int_equal(o[3].id, old.id);
        assert_int_equal(mariadb_number(server, "SELECT COUNT(*) FROM notes"), 5);
        desk_end(&d);
}

static void made_up_keys_are_no_clients(void **state)
{
        struct desk d;

        need_server();
        desk_begin(&d, server, &desk_patient);
        desk_ready(&d);
        desk_add(&d, "x", NULL);
        assert_int_equal(mariadb_number(server, "SELECT COUNT(*) FROM notes WHERE ORD(idempotency_key) = 1 AND "
                                                "LENGTH(idempotency_key) = 17"),
                         1);
        desk_end(&d);
}

/* The key of an unknown outcome, given or made up, settles it when it is sent again. */
static void an_unknown_outcome_is_settled_by_its_key(void **state)
{
        /* What is asked again has the same time, and must be answered in it. */
        static const struct notes_config config = {.wait_usec = 2 * USEC_PER_SEC,
                                                   .settle_usec = 100 * USEC_PER_MSEC,
                                                   .deadline_usec = 60 * USEC_PER_SEC,
                                                   .queue_max = 10};
        struct desk d;
        struct outcome o[2] = {0}, again;

        need_server();
        desk_begin(&d, server, &config);
        desk_ready(&d);
        mariadb_pause(server);
        notes_add(d.notes, "mine", 4, NULL, on_outcome, &o[0]);
        desk_until_done(&d, &o[0], 1);
        mariadb_resume(server);
        assert_int_equal(o[0].outcome, NOTE_UNKNOWN);
        assert_in_range(strlen(o[0].key), 1, NOTE_KEY_MAX);
        for (const char *c = o[0].key; *c; c++)
                assert_in_range(*c, 0x21, 0x7e);
        again = desk_add(&d, "mine", o[0].key);
        assert_true(again.outcome == NOTE_OK || again.outcome == NOTE_CREATED);
        again = desk_add(&d, "mine", o[0].key);
        assert_int_equal(again.outcome, NOTE_OK);
        assert_int_equal(desk_add(&d, "other", o[0].key).outcome, NOTE_KEY_REUSED);
        assert_int_equal(mariadb_number(server, "SELECT COUNT(*) FROM notes"), 1);
        desk_end(&d);
}

static void without_credentials_calls_wait_and_then_fail(void **state)
{
        struct desk d;
        struct outcome o[3] = {0};
        uint64_t begin = clock_monotonic_usec();

        need_server();
        desk_begin(&d, server, &hurried);
        notes_list(d.notes, 1, 0, on_outcome, &o[0]);
        notes_get(d.notes, 1, on_outcome, &o[1]);
        notes_add(d.notes, "x", 1, NULL, on_outcome, &o[2]);
        desk_until_done(&d, o, 3);
        for (size_t i = 0; i < 3; i++) {
                assert_int_equal(o[i].outcome, NOTE_UNAVAILABLE);
                assert_int_equal(o[i].done_usec, begin + hurried.wait_usec);
                assert_non_null(strstr(o[i].reason, "credentials"));
        }
        desk_end(&d);
}

/* A server that hangs must not hold a read longer than --db-wait, nor a write longer than its deadline. */
static void a_hanging_server_does_not_hold_calls(void **state)
{
        struct desk d;
        struct outcome o[2] = {0};

        need_server();
        desk_begin(&d, server, &hurried);
        desk_ready(&d);
        mariadb_pause(server);
        notes_list(d.notes, 1, 0, on_outcome, &o[0]);
        notes_add(d.notes, "x", 1, "hang", on_outcome, &o[1]);
        desk_until_done(&d, o, 2);
        mariadb_resume(server);
        assert_int_equal(o[0].outcome, NOTE_UNAVAILABLE);
        assert_int_equal(o[1].outcome, NOTE_UNKNOWN);
        assert_string_equal(o[1].key, "hang");
        assert_true(o[0].done_usec < o[1].done_usec);
        desk_end(&d);
}

/* The server has the note, and has not answered. */
static void begin_write_under_way(struct desk *d, const struct notes_config *config, struct outcome *o)
{
        desk_begin(d, server, config);
        desk_ready(d);
        mariadb_hold_inserts(server);
        notes_add(d->notes, "mine", 4, "held", on_outcome, o);
        desk_until(d, mariadb_holds_an_insert, server);
}

/* The database dies under a write and stays away: the answer comes soon after the wait, not when a whole call's time is over. */
static void a_write_whose_server_died_is_told_soon(void **state)
{
        static const struct notes_config config = {.wait_usec = USEC_PER_SEC,
                                                   .settle_usec = 100 * USEC_PER_MSEC,
                                                   .deadline_usec = 60 * USEC_PER_SEC,
                                                   .queue_max = 10};
        struct desk d;
        struct outcome o = {0};
        uint64_t begin_usec = clock_monotonic_usec();

        need_server();
        begin_write_under_way(&d, &config, &o);
        mariadb_crash(server);
        desk_until_done(&d, &o, 1);
        mariadb_restart(server);
        assert_int_equal(o.outcome, NOTE_UNKNOWN);
        assert_string_equal(o.key, "held");
        assert_int_equal(o.done_usec, begin_usec + config.wait_usec + config.settle_usec);
        desk_end(&d);
}

/* What is settled after the wait, and within the time to settle, is told as it is. */
static void a_write_is_settled_after_the_wait(void **state)
{
        static const struct notes_config config = {.wait_usec = 500 * USEC_PER_MSEC,
                                                   .settle_usec = 15 * USEC_PER_SEC,
                                                   .deadline_usec = 60 * USEC_PER_SEC,
                                                   .queue_max = 10};
        struct desk d;
        struct outcome o = {0};
        uint64_t begin_usec;

        need_server();
        begin_write_under_way(&d, &config, &o);
        begin_usec = clock_monotonic_usec();
        desk_skip(&d, config.wait_usec + 100 * USEC_PER_MSEC);
        assert_false(o.done);
        mariadb_release_inserts(server);
        desk_until_done(&d, &o, 1);
        assert_int_equal(o.outcome, NOTE_CREATED);
        assert_true(o.done_usec >= begin_usec + config.wait_usec);
        assert_int_equal(mariadb_number(server, "SELECT COUNT(*) FROM notes WHERE text = 'mine'"), 1);
        desk_end(&d);
}

/* What a request took to arrive is part of its time: whoever began first is answered first, though it asked last. */
static void the_deadline_counts_from_the_requests_beginning(void **state)
{
        struct desk d;
        struct outcome o[4] = {0};

        need_server();
        desk_begin(&d, server, &hurried);
        notes_list(d.notes, 1, 0, on_outcome, &o[0]);
        notes_call_began(notes_list(d.notes, 1, 0, on_outcome, &o[1]), hurried.deadline_usec - 50 * USEC_PER_MSEC);
        desk_until_done(&d, o, 2);
        assert_int_equal(o[1].outcome, NOTE_UNAVAILABLE);
        assert_true(o[1].done_usec < o[0].done_usec);
        desk_ready(&d);
        mariadb_pause(server);
        notes_add(d.notes, "x", 1, "late", on_outcome, &o[2]);
        notes_call_began(notes_add(d.notes, "y", 1, "early", on_outcome, &o[3]), 1200 * USEC_PER_MSEC);
        desk_until_done(&d, &o[2], 2);
        mariadb_resume(server);
        assert_int_equal(o[2].outcome, NOTE_UNKNOWN);
        assert_true(o[3].done_usec < o[2].done_usec);
        desk_end(&d);
}

static void a_cancelled_call_says_nothing(void **state)
{
        struct desk d;
        struct outcome o[4] = {0}, last = {0};
        struct notes_call *calls[4];

        need_server();
        desk_begin(&d, server, &desk_patient);
        calls[0] = notes_list(d.notes, 1, 0, on_outcome, &o[0]);
        calls[1] = notes_add(d.notes, "no", 2, NULL, on_outcome, &o[1]);
        notes_cancel(calls[0]);
        notes_cancel(calls[1]);
        desk_ready(&d);
        calls[2] = notes_list(d.notes, 1, 0, on_outcome, &o[2]);
        calls[3] = notes_add(d.notes, "maybe", 5, NULL, on_outcome, &o[3]);
        notes_cancel(calls[2]);
        notes_cancel(calls[3]);
        last = desk_add(&d, "last", NULL);
        assert_int_equal(last.outcome, NOTE_CREATED);
        for (size_t i = 0; i < 4; i++)
                assert_false(o[i].done);
        assert_int_equal(mariadb_number(server, "SELECT COUNT(*) FROM notes WHERE text = 'no'"), 0);
        desk_end(&d);
}

static void freeing_ends_calls_without_a_word(void **state)
{
        struct desk d;
        struct outcome o[MANY] = {0};

        need_server();
        desk_begin(&d, server, &desk_patient);
        desk_ready(&d);
        for (size_t i = 0; i < MANY; i++) {
                if (i % 2)
                        notes_list(d.notes, 5, 0, on_outcome, &o[i]);
                else
                        notes_add(d.notes, "bye", 3, NULL, on_outcome, &o[i]);
        }
        desk_end(&d);
        for (size_t i = 0; i < MANY; i++)
                assert_false(o[i].done);
}

static bool stream_half(void *arg)
{
        const struct stream *s = arg;

        return s->left < 2000;
}

/* Sessions are killed in the midst of statements, again and again: no call fails, no note is lost or stands there twice. */
static void killed_sessions_lose_and_double_nothing(void **state)
{
        struct desk d;
        struct stream s;

        need_server();
        desk_begin(&d, server, &desk_patient);
        desk_ready(&d);
        stream_begin(&s, &d, 8000);
        while (!stream_is_done(&s)) {
                stream_go_on(&s, 40);
                if (s.bad)
                        break;
                mariadb_kill_user(server, "app");
        }
        stream_end(&s);
        desk_end(&d);
}

/* The same against a server without RETURNING, where a write is two statements and the session may die between them. */
static void killed_sessions_lose_and_double_nothing_on_mysql(void **state)
{
        struct mariadb *own = server;

        need_server();
        server = mariadb_new_posing("8.4.2");
        mariadb_add_user(server, "app", "p");
        killed_sessions_lose_and_double_nothing(state);
        mariadb_free(server);
        server = own;
}

static void a_crashed_server_loses_and_doubles_nothing(void **state)
{
        struct desk d;
        struct stream s;

        need_server();
        desk_begin(&d, server, &desk_patient);
        desk_ready(&d);
        stream_begin(&s, &d, 4000);
        desk_until(&d, stream_half, &s);
        mariadb_crash(server);
        desk_turn(&d, 20000);
        mariadb_restart(server);
        desk_until(&d, stream_is_done, &s);
        stream_end(&s);
        desk_end(&d);
}

static void dies_idle(struct desk *d)
{
        struct outcome o[2] = {0};

        desk_until_version(d, 1, 1);
        assert_int_equal(desk_add(d, "before", NULL).outcome, NOTE_CREATED);
        mariadb_crash(server);
        notes_add(d->notes, "after", 5, NULL, on_outcome, &o[0]);
        notes_list(d->notes, 1, 0, on_outcome, &o[1]);
        desk_until_done(d, o, 2);
        assert_int_equal(o[0].outcome, NOTE_UNAVAILABLE);
        assert_int_equal(o[1].outcome, NOTE_UNAVAILABLE);
        mariadb_restart(server);
        desk_end(d);
}

/* The server died while nobody asked it: no note is sent to it, so none is in doubt. */
static void a_server_that_died_idle_leaves_no_note_in_doubt(void **state)
{
        struct notes_config brief = {.wait_usec = USEC_PER_SEC,
                                     .settle_usec = USEC_PER_SEC,
                                     .deadline_usec = 3 * USEC_PER_SEC,
                                     .queue_max = 10};
        struct desk d;
        char host[32];

        need_server();
        desk_begin(&d, server, &brief);
        desk_ready(&d);
        dies_idle(&d);
        desk_begin(&d, server, &brief);
        snprintf(host, sizeof(host), "127.0.0.1:%u", mariadb_port(server));
        desk_hosts(&d, 1, host, false);
        desk_login(&d, 1, "app", "p", false);
        dies_idle(&d);
}

/* The server has no room for a statement now: the calls wait, and go through when it has. */
static void a_busy_server_is_waited_for(void **state)
{
        struct desk d;
        struct outcome o[2] = {0};

        need_server();
        desk_begin(&d, server, &desk_patient);
        desk_ready(&d);
        mariadb_sql(server, "SET GLOBAL read_only = 1");
        notes_add(d.notes, "patience", 8, NULL, on_outcome, &o[0]);
        desk_turn(&d, 100000);
        assert_false(o[0].done);
        mariadb_sql(server, "SET GLOBAL read_only = 0");
        desk_until_done(&d, o, 1);
        assert_int_equal(o[0].outcome, NOTE_CREATED);
        desk_end(&d);
}

static void a_revoked_grant_is_unavailable_not_unknown(void **state)
{
        struct desk d;
        struct outcome o;

        need_server();
        desk_begin(&d, server, &hurried);
        desk_ready(&d);
        mariadb_sql(server, "REVOKE INSERT ON notes FROM app");
        o = desk_add(&d, "x", NULL);
        assert_int_equal(o.outcome, NOTE_UNAVAILABLE);
        assert_int_equal(desk_list(&d, 1, 0).outcome, NOTE_OK);
        mariadb_sql(server, "GRANT INSERT ON notes TO app");
        desk_end(&d);
}

static void latency_is_counted_by_operation(void **state)
{
        struct desk d;
        struct buf out = BUF_INIT;

        need_server();
        desk_begin(&d, server, &desk_patient);
        desk_ready(&d);
        desk_add(&d, "x", NULL);
        desk_list(&d, 1, 0);
        desk_list(&d, 1, 0);
        metrics_write(d.metrics, &out);
        assert_non_null(
                strstr(buf_text(&out), "db_request_latency_seconds_count{operation=\"insert\",table=\"notes\"} 1\n"));
        assert_non_null(
                strstr(buf_text(&out), "db_request_latency_seconds_count{operation=\"select\",table=\"notes\"} 2\n"));
        assert_non_null(strstr(buf_text(&out), "notesd_db_connections{state=\"current\"} 2\n"));
        buf_done(&out);
        desk_end(&d);
}

int main(void)
{
        const struct CMUnitTest tests[] = {
                cmocka_unit_test_setup(a_call_never_answers_before_it_returns, fresh),
                cmocka_unit_test_setup(pages_end_with_no_next, fresh),
                cmocka_unit_test_setup(get_finds_or_says_not, fresh),
                cmocka_unit_test_setup(reads_that_nobody_waits_for_are_not_run, fresh),
                cmocka_unit_test_setup(a_write_that_nobody_waits_for_is_not_begun, fresh),
                cmocka_unit_test_setup(freeing_does_not_wait_for_added_latency, fresh),
                cmocka_unit_test_setup(reads_that_wait_share_a_query, fresh),
                cmocka_unit_test_setup(a_list_shows_what_was_answered_before_it, fresh),
                cmocka_unit_test_setup(writes_that_wait_go_in_one_statement, fresh),
                cmocka_unit_test_setup(a_batch_fits_into_a_packet, fresh),
                cmocka_unit_test_setup(a_text_longer_than_a_packet_fails_alone, fresh),
                cmocka_unit_test_setup(a_bad_note_in_a_batch_fails_alone, fresh),
                cmocka_unit_test_setup(the_same_key_and_text_is_the_same_note, fresh),
                cmocka_unit_test_setup(keys_hold_within_a_batch, fresh),
                cmocka_unit_test_setup(made_up_keys_are_no_clients, fresh),
                cmocka_unit_test_setup(an_unknown_outcome_is_settled_by_its_key, fresh),
                cmocka_unit_test_setup(without_credentials_calls_wait_and_then_fail, fresh),
                cmocka_unit_test_setup(a_hanging_server_does_not_hold_calls, fresh),
                cmocka_unit_test_setup(a_write_whose_server_died_is_told_soon, fresh),
                cmocka_unit_test_setup(a_write_is_settled_after_the_wait, fresh),
                cmocka_unit_test_setup(the_deadline_counts_from_the_requests_beginning, fresh),
                cmocka_unit_test_setup(a_cancelled_call_says_nothing, fresh),
                cmocka_unit_test_setup(freeing_ends_calls_without_a_word, fresh),
                cmocka_unit_test_setup(killed_sessions_lose_and_double_nothing, fresh),
                cmocka_unit_test_setup(killed_sessions_lose_and_double_nothing_on_mysql, fresh),
                cmocka_unit_test_setup(a_crashed_server_loses_and_doubles_nothing, fresh),
                cmocka_unit_test_setup(a_server_that_died_idle_leaves_no_note_in_doubt, fresh),
                cmocka_unit_test_setup(a_busy_server_is_waited_for, fresh),
                cmocka_unit_test_setup(a_revoked_grant_is_unavailable_not_unknown, fresh),
                cmocka_unit_test_setup(latency_is_counted_by_operation, fresh),
        };

        return cmocka_run_group_tests(tests, mariadb_set_up, mariadb_tear_down);
}
