/*
 * tests/lib/fakes/failing.c: loaded before a program: its Nth malloc, write, fsync or getrandom fails.
 *
 * $FAILING: "malloc:17", "write:3:ENOSPC" (also by number), "fsync:1:5:all" (that one and all after it). $FAILING_IN: the name of the
 * program that is meant; what starts it, and what it forks, is left alone. $FAILING_COUNT: a file that gets the number of calls at the end.
 */
#include <dlfcn.h>
#include <errno.h>
#include <fcntl.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/types.h>
#include <unistd.h>

extern void *__libc_malloc(size_t size);
extern void *__libc_calloc(size_t count, size_t size);
extern void *__libc_realloc(void *p, size_t size);

static char call_name[16];
static int error = ENOMEM;
static unsigned long nth;
static bool all_after, armed;
static atomic_ulong count;

static bool fails(const char *name)
{
        unsigned long number;

        if (!armed || strcmp(name, call_name) != 0)
                return false;
        number = atomic_fetch_add(&count, 1) + 1;
        if (nth == 0 || number < nth || (number > nth && !all_after))
                return false;
        errno = error;
        return true;
}

static int error_of(const char *word)
{
        static const struct {
                const char *name;
                int number;
        } names[] = {{"ENOMEM", ENOMEM}, {"ENOSPC", ENOSPC}, {"EIO", EIO},
                     {"ENOSYS", ENOSYS}, {"EINTR", EINTR},   {"EROFS", EROFS}};

        for (size_t i = 0; i < sizeof(names) / sizeof(names[0]); i++)
                if (strcmp(word, names[i].name) == 0)
                        return names[i].number;
        return atoi(word);
}

static void disarm(void)
{
        armed = false;
}

__attribute__((constructor)) static void begin(void)
{
        const char *what = getenv("FAILING"), *in = getenv("FAILING_IN");
        char word[16] = "", after[8] = "";

        if (!what || (in && strcmp(in, program_invocation_short_name) != 0))
                return;
        if (sscanf(what, "%15[a-z]:%lu:%15[A-Z0-9]:%7s", call_name, &nth, word, after) < 2)
                return;
        if (word[0])
                error = error_of(word);
        all_after = strcmp(after, "all") == 0;
        pthread_atfork(NULL, NULL, disarm);
        armed = true;
}

__attribute__((destructor)) static void end(void)
{
        const char *path = getenv("FAILING_COUNT");
        int fd;

        if (!armed || !path)
                return;
        armed = false;
        fd = open(path, O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC, 0600);
        if (fd >= 0) {
                dprintf(fd, "%lu\n", atomic_load(&count));
                close(fd);
        }
}

void *malloc(size_t size)
{
        return fails("malloc") ? NULL : __libc_malloc(size);
}

void *calloc(size_t number, size_t size)
{
        return fails("malloc") ? NULL : __libc_calloc(number, size);
}

void *realloc(void *p, size_t size)
{
        return fails("malloc") ? NULL : __libc_realloc(p, size);
}

#define REAL(name)                                                                                                     \
        static __typeof__(&name) real;                                                                                 \
        if (!real)                                                                                                     \
        *(void **)(void *)&real = dlsym(RTLD_NEXT, #name)

/* To files alone: what else is written to has no disk that could be full, and libevent tells itself of signals by write(2). */
ssize_t write(int fd, const void *bytes, size_t len)
{
        struct stat st;

        REAL(write);
        return fstat(fd, &st) == 0 && S_ISREG(st.st_mode) && fails("write") ? -1 : real(fd, bytes, len);
}

int fsync(int fd)
{
        REAL(fsync);
        return fails("fsync") ? -1 : real(fd);
}

ssize_t getrandom(void *bytes, size_t len, unsigned int flags)
{
        REAL(getrandom);
        return fails("getrandom") ? -1 : real(bytes, len, flags);
}
