/* common/secret.c: bytes that must not be copied, printed or left behind. */
#include "common/secret.h"

#include "common/mem.h"

#include <errno.h>
#include <fcntl.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

struct secret {
        char *bytes; /* NULL while nothing was added; else `room` + 1 bytes, NUL after the content */
        uint32_t len, room, cap;
        uint32_t extra_refs;
        struct secret_watch *watch;
};

#define SECRET_ROOM_MIN ((size_t)64)
#define SECRET_MAPPED   ((size_t)1 << 20) /* A larger block takes memory only as it is written; see mem_setup(). */
#define SECRET_CAP_MAX  (UINT32_MAX / 4)  /* so that no sum below can wrap */

static char *wiped_free(char *bytes, size_t size)
{
        if (bytes)
                explicit_bzero(bytes, size);
        return mem_free(bytes);
}

/* Room for `len` bytes in all. Never realloc(): it may leave the old bytes behind. Return: the old block, to be wiped. */
static char *grow(struct secret *s, size_t len, size_t *ret_old_size)
{
        char *old = s->bytes;
        size_t room = s->room * 2;

        if (room < SECRET_ROOM_MIN)
                room = SECRET_ROOM_MIN;
        if (room < len)
                room = len;
        if (room >= SECRET_MAPPED && room < 32 * SECRET_MAPPED) /* Each move needs the memory twice. */
                room = 32 * SECRET_MAPPED;
        if (room > s->cap)
                room = s->cap;

        *ret_old_size = old ? s->len + 1 : 0;
        s->bytes = mem_resize(NULL, room + 1, 1);
        s->room = (uint32_t)room;
        if (s->len)
                memcpy(s->bytes, old, s->len);
        return old;
}

struct secret *secret_new(size_t cap)
{
        struct secret *s = mem_new(sizeof(*s));

        s->cap = cap < SECRET_CAP_MAX ? (uint32_t)cap : SECRET_CAP_MAX;
        return s;
}

struct secret *secret_new_from(const void *bytes, size_t len)
{
        struct secret *s = secret_new(len);
        size_t old_size;

        if (len > s->cap) /* gigabytes: nothing that we read may be as long */
                abort();
        if (len) {
                grow(s, len, &old_size);
                memcpy(s->bytes, bytes, len);
                s->len = (uint32_t)len;
                s->bytes[len] = '\0';
        }
        return s;
}

struct secret *secret_free(struct secret *s)
{
        if (!s || s->extra_refs-- > 0)
                return NULL;
        wiped_free(s->bytes, s->len + 1);
        if (s->watch)
                s->watch->on_free(s->watch);
        return mem_free(s);
}

/* A const secret promises only that its content stays the same. */
static struct secret *unconst(const struct secret *s)
{
        return (struct secret *)(uintptr_t)s;
}

struct secret *secret_ref(const struct secret *s)
{
        unconst(s)->extra_refs++;
        return unconst(s);
}

void secret_watch(const struct secret *s, struct secret_watch *w)
{
        unconst(s)->watch = w;
}

bool secret_is_watched(const struct secret *s)
{
        return s && s->watch;
}

void secret_freep(struct secret **s)
{
        secret_free(*s);
}

int secret_append(struct secret *s, const void *bytes, size_t len)
{
        char *old = NULL;
        size_t old_size = 0;

        if (len > s->cap - s->len)
                return -EMSGSIZE;
        if (len == 0)
                return 0;
        if (!s->bytes || len > s->room - s->len)
                old = grow(s, s->len + len, &old_size);
        memcpy(s->bytes + s->len, bytes, len);
        s->len += (uint32_t)len;
        s->bytes[s->len] = '\0';
        wiped_free(old, old_size);
        return 0;
}

int secret_append_str(struct secret *s, const char *text)
{
        return secret_append(s, text, strlen(text));
}

void secret_reset(struct secret *s)
{
        s->bytes = wiped_free(s->bytes, s->len + 1);
        s->len = 0;
        s->room = 0;
}

const char *secret_bytes(const struct secret *s)
{
        return s->bytes ? s->bytes : "";
}

size_t secret_len(const struct secret *s)
{
        return s ? s->len : 0;
}

bool secret_equal(const struct secret *a, const struct secret *b)
{
        volatile unsigned char differ = 0;

        if (!a || !b)
                return a == b;
        if (a->len != b->len)
                return false;
        for (size_t i = 0; i < a->len; i++)
                differ |= (unsigned char)(a->bytes[i] ^ b->bytes[i]);
        return differ == 0;
}

/* Reads to the end of the file straight into the secret: a buffer between would be one more copy to wipe. */
static int read_all(int fd, size_t size_hint, struct secret *s)
{
        for (;;) {
                size_t old_size;
                ssize_t n;

                if (!s->bytes || s->len == s->room) {
                        if (s->bytes && s->room == s->cap)
                                break;

                        char *old = grow(s, s->len ? s->len + 1 : size_hint, &old_size);

                        wiped_free(old, old_size);
                }
                n = read(fd, s->bytes + s->len, s->room - s->len);
                if (n < 0 && errno == EINTR)
                        continue;
                if (n < 0)
                        return -errno;
                if (n == 0)
                        break;
                s->len += (uint32_t)n;
        }
        s->bytes[s->len] = '\0';
        return 0;
}

/* Without stdio, whose buffers would keep a copy. */
int secret_read_fd(int fd, size_t cap, struct secret **ret_s)
{
        cleanup_secret struct secret *s = secret_new(cap);
        struct stat st;
        char beyond;
        int r = 0;

        if (fstat(fd, &st) < 0)
                r = -errno;
        else if (!S_ISREG(st.st_mode))
                r = S_ISDIR(st.st_mode) ? -EISDIR : -EINVAL;
        else if (st.st_size > 0 && (uint64_t)st.st_size > cap)
                r = -EMSGSIZE;
        if (r == 0)
                r = read_all(fd, (size_t)st.st_size, s);
        if (r == 0 && s->len == s->cap && read(fd, &beyond, 1) > 0) {
                explicit_bzero(&beyond, 1);
                r = -EMSGSIZE;
        }
        if (r < 0)
                return r;
        *ret_s = s;
        s = NULL;
        return 0;
}

int secret_read_file(const char *path, size_t cap, struct secret **ret_s)
{
        /* O_NONBLOCK: opening a FIFO that nobody writes to would wait for ever. */
        int fd = open(path, O_RDONLY | O_CLOEXEC | O_NOCTTY | O_NONBLOCK), r;

        if (fd < 0)
                return -errno;
        r = secret_read_fd(fd, cap, ret_s);
        close(fd);
        return r;
}

void secret_wipe(void *bytes, size_t len)
{
        if (bytes && len)
                explicit_bzero(bytes, len);
}

void secret_replace(struct secret **slot, struct secret *value)
{
        if (*slot != value)
                secret_free(*slot);
        *slot = value;
}
