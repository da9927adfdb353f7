/* common/secret.h: bytes that must not be copied, printed or left behind. */
#ifndef COMMON_SECRET_H
#define COMMON_SECRET_H

#include <stdbool.h>
#include <stddef.h>

struct secret;

struct secret *secret_new(size_t cap);                              /* new, empty. Never grows past cap */
struct secret *secret_new_from(const void *bytes, size_t len);      /* new, cap = len */
struct secret *secret_free(struct secret *s);                       /* wipes; takes NULL; returns NULL */
void secret_replace(struct secret **slot, struct secret *value);    /* frees what was there, steals value, which may be NULL */
void secret_freep(struct secret **s);                               /* for cleanup_secret */
int secret_append(struct secret *s, const void *bytes, size_t len); /* -EMSGSIZE past cap: s unchanged. bytes may lie in s */
int secret_append_str(struct secret *s, const char *text);          /* the same for a string */
void secret_reset(struct secret *s);                                /* wipes the content, keeps the cap */
const char *secret_bytes(const struct secret *s); /* borrowed until the next call on s, ends in NUL; the one way out */
size_t secret_len(const struct secret *s);        /* takes NULL: 0 */
bool secret_equal(const struct secret *a, const struct secret *b); /* constant time for equal lengths; takes NULL */
/* New. Of a regular file, links are followed. -EMSGSIZE past cap; -EISDIR; -EINVAL for a FIFO, a socket, a device. */
int secret_read_file(const char *path, size_t cap, struct secret **ret_s);
int secret_read_fd(int fd, size_t cap, struct secret **ret_s); /* the same of one that is open; fd stays the caller's */
void secret_wipe(void *bytes, size_t len);                                 /* for the few bytes that others own */

/* Returns one more reference, for secret_free(). A secret with several must not be changed, or be used by another thread. */
struct secret *secret_ref(const struct secret *s);

struct secret_watch {
        void (*on_free)(struct secret_watch *w); /* Called after the last reference is gone. */
};

void secret_watch(const struct secret *s, struct secret_watch *w); /* Borrows w. A secret can have only one. */
bool secret_is_watched(const struct secret *s);

#define cleanup_secret __attribute__((cleanup(secret_freep)))

#endif
