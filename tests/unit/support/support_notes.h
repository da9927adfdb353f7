/* tests/unit/support/support_notes.h: the loop, the pool and the notes of one test, and what came of its calls. They run on thread_clock.h. */
#ifndef TESTS_SUPPORT_NOTES_H
#define TESTS_SUPPORT_NOTES_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "app/db/db_pool.h"
#include "app/service/notes.h"
#include "common/loop/loop.h"

struct mariadb;

struct outcome { /* of one call */
        bool done;
        enum note_outcome outcome;
        size_t len;
        uint64_t id, next; /* id: of the first item */
        uint64_t ids[NOTES_LIMIT_MAX];
        char key[NOTE_KEY_MAX + 1], reason[256];
        uint64_t done_usec; /* monotonic */
};

struct desk {
        struct mariadb *mariadb;
        struct loop *loop;
        struct metrics *metrics;
        struct db_pool *pool;
        struct notes *notes;
        struct db_pool_status status; /* as told last; its texts are below */
        char error[256], username[256], write_error[256];
        unsigned changes;
        bool is_static; /* for desk_login() */
};

/* Calls one after the other, 16 at a time, half of them adds: each must be answered well. */
struct stream {
        struct desk *desk;
        unsigned left; /* calls that are not begun yet */
        unsigned under_way, bad;
        uint64_t adds, created, lists;
        char first_bad[300];
};

extern const struct notes_config desk_patient; /* longer than any trouble that a test makes */

void desk_begin(struct desk *d, struct mariadb *mariadb, const struct notes_config *config);
void desk_begin_with_limit(struct desk *d, struct mariadb *mariadb, const struct notes_config *config, unsigned lockout_limit);
void desk_end(struct desk *d);
void desk_free_pool(struct desk *d); /* Frees the notes and the pool, and keeps the loop. */
int desk_fresh(void **state);        /* The setup of a test: ends the desk of a test that has failed, and resets the server. */
void desk_login(struct desk *d, uint64_t version, const char *user, const char *password, bool again);
void desk_place(struct desk *d, uint64_t version, const char *socket, bool again); /* socket NULL: the server's */
void desk_hosts(struct desk *d, uint64_t version, const char *hosts, bool again);
void desk_ready(struct desk *d); /* user "app", password "p", version 1 of both; returns when they are in use */
/* Turns the loop until cond is true; the simulated clock moves whenever the threads are idle. */
void desk_until(struct desk *d, bool (*cond)(void *arg), void *arg);
void desk_until_done(struct desk *d, struct outcome *outcomes, size_t len);
void desk_until_version(struct desk *d, uint64_t login, uint64_t place); /* in use, and all older sessions closed */
void desk_turn(struct desk *d, uint64_t usec); /* Lets this much time pass, and returns when the threads are idle. */
void desk_skip(struct desk *d, uint64_t usec); /* Lets this much time pass at once, while a statement is still running. */
struct outcome desk_add(struct desk *d, const char *text, const char *key); /* and what came of it */
struct outcome desk_list(struct desk *d, unsigned limit, uint64_t before);
bool desk_is_denied(void *desk); /* for desk_until(): the newest login is refused */
void stream_begin(struct stream *s, struct desk *d, unsigned calls);
void stream_go_on(struct stream *s, unsigned calls); /* Waits for this many more reads, and as many writes, or for the last call. */
bool stream_is_done(void *stream); /* for desk_until() */
/* What is not begun is not; fails the test unless all were answered well and each note stands in the table exactly once. */
void stream_end(struct stream *s);
void on_outcome(const struct notes_result *r, void *outcome); /* a notes_fn */

#endif
