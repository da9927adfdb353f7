/* app/service/notes.h: the notes themselves: list, get, add, as calls that answer on the loop. Knows no HTTP and no SQL. */
#ifndef APP_NOTES_H
#define APP_NOTES_H

#include <stddef.h>
#include <stdint.h>

#include "app/db/note.h"
#include "app/db/note_key.h"

#define NOTES_LIMIT_MAX 100

struct db_pool;
struct loop;
struct metrics;
struct notes;
struct notes_call;

struct notes_result { /* borrowed while the callback runs */
        enum note_outcome outcome;
        const struct note *items;
        size_t len;
        uint64_t next;           /* list: `before` of the next page; 0: this was the last */
        const char *key;         /* NOTE_UNKNOWN: the key, given or generated */
        const char *reason;      /* NOTE_UNAVAILABLE: for people; "" otherwise */
};

typedef void (*notes_fn)(const struct notes_result *r, void *arg);

struct notes_config {
        uint64_t wait_usec;      /* --db-wait: how long a call waits for credentials or the database */
        uint64_t settle_usec;    /* beyond wait_usec, for a write that was tried and may be committed */
        uint64_t deadline_usec;  /* a whole call, at most */
        size_t queue_max;        /* waiting reads, waiting writes: each */
};

/* Starts the database threads. config: copied, the rest is borrowed. */
struct notes *notes_new(struct loop *loop, struct db_pool *db, struct metrics *metrics, const struct notes_config *config);
struct notes *notes_free(struct notes *n); /* not from a callback; calls that wait end without theirs */

/* Each calls fn once, from the loop, never before it returns, unless notes_cancel() comes first. Borrowed until then. */
struct notes_call *notes_list(struct notes *n, unsigned limit, uint64_t before, notes_fn fn, void *arg); /* before 0: the newest */
struct notes_call *notes_probe(struct notes *n, notes_fn fn, void *arg); /* NOTE_OK: they can be read */
struct notes_call *notes_get(struct notes *n, uint64_t id, notes_fn fn, void *arg);
/* text: valid UTF-8, checked by the caller; key: see note_key.h; NULL: one is generated. Both copied. */
struct notes_call *notes_add(struct notes *n, const char *text, size_t len, const char *key, notes_fn fn, void *arg);
/* Its deadline counts from so long ago: what the request took to arrive is part of the time that its client was promised. */
void notes_call_began(struct notes_call *call, uint64_t ago_usec);
void notes_cancel(struct notes_call *call); /* fn is not called any more; a write may still happen */

#endif
