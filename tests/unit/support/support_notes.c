/* tests/unit/support/support_notes.c: the loop, the pool and the notes of one test, and what came of its calls. */
#include "tests/unit/support/support_notes.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <string.h>

#include <cmocka.h>

#include "app/db/db_login.h"
#include "app/db/db_place.h"
#include "common/clock.h"
#include "common/mem.h"
#include "common/metrics/metrics.h"
#include "common/secret.h"
#include "tests/unit/support/support_loop.h"
#include "tests/unit/support/support_mariadb.h"
#include "tests/unit/support/support_wait.h"
#include "tests/unit/support/thread_clock.h"

const struct notes_config desk_patient = {.wait_usec = 15 * USEC_PER_SEC,
                                          .settle_usec = 3 * USEC_PER_SEC,
                                          .deadline_usec = 18 * USEC_PER_SEC,
                                          .queue_max = 1000};

/* A copy of the open desk. A failed assertion discards the test's stack, but the threads keep running and keep their sessions. */
static struct desk open_desk;

static void on_change(const struct db_pool_status *status, void *arg)
{
        struct desk *d = arg;

        d->status = *status;
        snprintf(d->error, sizeof(d->error), "%s", status->error);
        snprintf(d->username, sizeof(d->username), "%s", status->username);
        snprintf(d->write_error, sizeof(d->write_error), "%s", status->write_error);
        d->status.error = d->error;
        d->status.write_error = d->write_error;
        d->status.username = d->username;
        d->changes++;
}

void desk_begin(struct desk *d, struct mariadb *mariadb, const struct notes_config *config)
{
        desk_begin_with_limit(d, mariadb, config, 0);
}

void desk_begin_with_limit(struct desk *d, struct mariadb *mariadb, const struct notes_config *config,
                           unsigned lockout_limit)
{
        *d = (struct desk){.mariadb = mariadb};
        d->loop = loop_new();
        d->metrics = metrics_new();
        d->pool = db_pool_new(d->loop, d->metrics, lockout_limit, on_change, d);
        d->notes = notes_new(d->loop, d->pool, d->metrics, config);
        open_desk = *d;
}

void desk_free_pool(struct desk *d)
{
        d->notes = notes_free(d->notes);
        d->pool = db_pool_free(d->pool);
        open_desk = *d;
}

void desk_end(struct desk *d)
{
        desk_free_pool(d);
        d->metrics = metrics_free(d->metrics);
        d->loop = loop_free(d->loop);
        thread_clock_forget_loop();
        open_desk = (struct desk){0};
}

int desk_fresh(void **state)
{
        struct desk left = open_desk;

        if (left.loop)
                desk_end(&left);
        return mariadb_fresh(state);
}

void desk_login(struct desk *d, uint64_t version, const char *user, const char *password, bool again)
{
        struct db_login login = {.version = version,
                                 .is_static = d->is_static,
                                 .username = secret_new_from(user, strlen(user)),
                                 .password = secret_new_from(password, strlen(password))};

        db_pool_offer_login(d->pool, &login, again);
}

void desk_place(struct desk *d, uint64_t version, const char *socket, bool again)
{
        struct db_place place = {.version = version,
                                 .socket = mem_strdup(socket ? socket : mariadb_socket(d->mariadb)),
                                 .database = mem_strdup(mariadb_database())};

        db_pool_offer_place(d->pool, &place, again);
}

void desk_hosts(struct desk *d, uint64_t version, const char *hosts, bool again)
{
        struct db_place place = {.version = version,
                                 .host = mem_strdup(hosts),
                                 .port = 3306,
                                 .database = mem_strdup(mariadb_database())};

        db_pool_offer_place(d->pool, &place, again);
}

void desk_ready(struct desk *d)
{
        desk_place(d, 1, NULL, false);
        desk_login(d, 1, "app", "p", false);
        desk_until_version(d, 1, 1);
}

/* Returns when the condition holds, or when the threads are idle at limit_usec. The condition may be NULL. */
static void run(struct desk *d, bool (*cond)(void *arg), void *arg, uint64_t limit_usec)
{
        uint64_t end = give_up_time(), mark;

        do {
                if (has_given_up(end))
                        fail_msg("what was waited for did not happen (error: %s)", d->error);
                mark = thread_clock_mark();
                turn_a_few_times(d->loop);
        } while (!(cond && cond(arg)) && !thread_clock_step(mark, limit_usec));
}

void desk_until(struct desk *d, bool (*cond)(void *arg), void *arg)
{
        run(d, cond, arg, USEC_NEVER);
}

struct span {
        struct outcome *outcomes;
        size_t len;
};

static bool all_done(void *arg)
{
        const struct span *s = arg;

        for (size_t i = 0; i < s->len; i++)
                if (!s->outcomes[i].done)
                        return false;
        return true;
}

void desk_until_done(struct desk *d, struct outcome *outcomes, size_t len)
{
        desk_until(d, all_done, &(struct span){outcomes, len});
}

struct versions {
        struct desk *desk;
        uint64_t login, place;
};

static bool is_in_use(void *arg)
{
        const struct versions *v = arg;
        const struct db_pool_status *s = &v->desk->status;

        return s->login_version == v->login && s->place_version == v->place && s->old_closed && s->working;
}

void desk_until_version(struct desk *d, uint64_t login, uint64_t place)
{
        desk_until(d, is_in_use, &(struct versions){d, login, place});
}

void desk_turn(struct desk *d, uint64_t usec)
{
        run(d, NULL, NULL, clock_monotonic_usec() + usec);
}

void desk_skip(struct desk *d, uint64_t usec)
{
        thread_clock_skip(usec);
        turn_a_few_times(d->loop);
}

bool desk_is_denied(void *desk)
{
        const struct desk *d = desk;

        return d->status.login_denied;
}

void on_outcome(const struct notes_result *r, void *outcome)
{
        struct outcome *o = outcome;

        assert_false(o->done);
        assert_true(r->len <= NOTES_LIMIT_MAX);
        *o = (struct outcome){.done = true, .outcome = r->outcome, .len = r->len, .next = r->next};
        o->done_usec = clock_monotonic_usec();
        for (size_t i = 0; i < r->len; i++)
                o->ids[i] = r->items[i].id;
        o->id = o->ids[0];
        snprintf(o->key, sizeof(o->key), "%s", r->key);
        snprintf(o->reason, sizeof(o->reason), "%s", r->reason);
}

struct outcome desk_add(struct desk *d, const char *text, const char *key)
{
        struct outcome o = {0};

        notes_add(d->notes, text, strlen(text), key, on_outcome, &o);
        desk_until_done(d, &o, 1);
        return o;
}

struct outcome desk_list(struct desk *d, unsigned limit, uint64_t before)
{
        struct outcome o = {0};

        notes_list(d->notes, limit, before, on_outcome, &o);
        desk_until_done(d, &o, 1);
        return o;
}

/* --- a stream of calls --- */

static void stream_next(struct stream *s);

static void on_stream(const struct notes_result *r, void *arg)
{
        struct stream *s = arg;

        s->under_way--;
        if (r->outcome == NOTE_CREATED)
                s->created++;
        else if (r->outcome == NOTE_OK)
                s->lists++;
        else if (s->bad++ == 0)
                snprintf(s->first_bad, sizeof(s->first_bad), "outcome %d: %s", r->outcome, r->reason);
        stream_next(s);
}

/* Of the notes every other one has a key of its client. */
static void stream_next(struct stream *s)
{
        char text[32];

        while (s->left && s->under_way < 16) {
                s->under_way++;
                if (s->left-- % 2) {
                        notes_list(s->desk->notes, 20, 0, on_stream, s);
                        continue;
                }
                snprintf(text, sizeof(text), "stream %llu", (unsigned long long)s->adds++);
                notes_add(s->desk->notes, text, strlen(text), s->adds % 2 ? text : NULL, on_stream, s);
        }
}

void stream_begin(struct stream *s, struct desk *d, unsigned calls)
{
        *s = (struct stream){.desk = d, .left = calls};
        stream_next(s);
}

bool stream_is_done(void *stream)
{
        const struct stream *s = stream;

        return !s->left && !s->under_way;
}

struct progress {
        struct stream *stream;
        uint64_t created, lists;
};

static bool has_progressed(void *arg)
{
        const struct progress *p = arg;
        struct stream *s = p->stream;

        return s->bad || stream_is_done(s) || (s->created >= p->created && s->lists >= p->lists);
}

void stream_go_on(struct stream *s, unsigned calls)
{
        desk_until(s->desk, has_progressed, &(struct progress){s, s->created + calls, s->lists + calls});
}

void stream_end(struct stream *s)
{
        s->left = 0;
        desk_until(s->desk, stream_is_done, s);
        if (s->bad)
                fail_msg("%u bad answers, the first: %s", s->bad, s->first_bad);
        assert_true(s->lists > 0);
        assert_int_equal(s->created, s->adds);
        assert_int_equal(mariadb_number(server, "SELECT COUNT(*) FROM notes"), s->adds);
        assert_int_equal(mariadb_number(server, "SELECT COUNT(DISTINCT text) FROM notes"), s->adds);
}
