/* common/client/leasekeeper.h: libleasekeeper, the client of leasekeeperd's socket: watch secrets, acknowledge, reject. C99. */
#ifndef LEASEKEEPER_H
#define LEASEKEEPER_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#ifdef __cplusplus
extern "C" {
#endif

#define LK_NEVER INT64_MAX /* expires_at of what has no end */

struct lk;
struct lk_members;

enum lk_event_type {
        LK_SECRET = 1, /* another version is current: swap to it, then lk_ack() */
        LK_LEASE,      /* of the version that was told last only expires_at or stale changed */
        LK_LOST,       /* a version has ended and none follows yet: keep what still works */
        LK_UP,         /* the agent is there, and shows the secrets */
        LK_DOWN,       /* it is not, or refuses; it is tried again for ever. What was told stays good to its end */
        LK_SKIPPED,    /* log the reason: a message could not be parsed or, if version is not 0, the agent refused lk_keep() */
};

struct lk_event { /* all pointers are borrowed until the next lk_next(), lk_wait() or lk_close() */
        enum lk_event_type type;
        const char *name;   /* of the secret; "" if the event is not about one secret */
        const char *kind;   /* LK_SECRET: "dynamic", "static", "certificate"; else "" */
        const char *reason; /* LK_LOST, LK_DOWN, LK_SKIPPED: for people; else "" */
        uint64_t version;   /* LK_SECRET, LK_LEASE, a refused lk_keep(); else 0 */
        int64_t expires_at; /* Unix time in seconds, LK_NEVER without an end. Advice: the server that the secret is for decides */
        bool stale;         /* the agent cannot renew it at present */
        bool again;         /* LK_SECRET: the answer to lk_reread(), maybe the version that is in use already */
        const char *data;   /* LK_SECRET: all of its data, a JSON object as Vault sent it; else NULL */
        size_t data_len;
        const struct lk_members *members; /* for lk_text() */
};

/*
 * Watches secrets. socket: the agent's path; consumer: what this process calls itself (1 to 64 of A-Z a-z 0-9 _ . -), the same
 * one after a restart; names: NULL-terminated, 1 to 256. All are copied. It does not wait for the agent.
 * Return: new; NULL with errno: EINVAL, ENAMETOOLONG (the path), ENOMEM, EMFILE.
 */
struct lk *lk_open(const char *socket, const char *consumer, const char *const *names);
/* Closes and wipes everything; acknowledgements that are still to be said are dropped. Takes NULL. */
void lk_close(struct lk *lk);

/* Poll it for reading; readable means: call lk_next(). It is the library's: do not read, do not close. */
int lk_fd(const struct lk *lk);
/* Return: 1: an event is in *ret; 0: nothing yet; -ENOMEM or another -errno: *ret is untouched, try again later. Never blocks. */
int lk_next(struct lk *lk, struct lk_event *ret);
/* The same for programs without a loop: waits up to timeout_ms (-1: for ever). Return: as lk_next(); -EINTR: a signal came. */
int lk_wait(struct lk *lk, struct lk_event *ret, int timeout_ms);

/*
 * A member of an LK_SECRET event's data: a string's text; anything else as the JSON text that Vault sent ("0.10", "[\"a\"]").
 * NULL: absent, null, or a text with a NUL character in it (data has it). Borrowed as the event is.
 */
const char *lk_text(const struct lk_event *event, const char *member);

/*
 * "I use that version, and nothing older": the agent may revoke the replaced one. Said in the background, again until it is, also
 * over a reconnect; a newer one takes its place. Return: 0; -ENOENT: not a name of this handle; -EINVAL: version 0.
 */
int lk_ack(struct lk *lk, const char *name, uint64_t version);
/*
 * "That version does not work." reason: "denied" where a server refused the login (the agent then asks Vault, and replaces it if
 * needed); any other text is only logged, so it must not contain secrets. Tried once: say it again while it stays so. Return: as lk_ack(), or -ENOMEM.
 */
int lk_reject(struct lk *lk, const char *name, uint64_t version, const char *reason);
/*
 * Asks the agent not to revoke a version that is still in use. The request is repeated in the background until lk_ack() names a later
 * version or the agent refuses, so go on calling lk_next() or lk_wait(). A refusal arrives as an LK_SKIPPED event with the name and
 * the version. Return: as lk_reject().
 */
int lk_keep(struct lk *lk, const char *name, uint64_t version);
/* Has each secret told once more by an LK_SECRET event with again set, the same version too. Return: 0. */
int lk_reread(struct lk *lk);

#ifdef __cplusplus
}
#endif
#endif
