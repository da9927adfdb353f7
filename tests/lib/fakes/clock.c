/*
 * tests/lib/fakes/clock.c: loaded before a program: a wall clock that a test can set, and a machine that has slept. In $FAKE_CLOCK: "offset"
 * and "slept" (seconds), "bell" (a FIFO). "slept" counts from the next SIGRTMIN: the moment of waking.
 */
#include <dlfcn.h>
#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/timerfd.h>
#include <time.h>
#include <unistd.h>

static int bell_fd = -1, boot_fd = -1;
static volatile time_t slept_sec;
static struct itimerspec boot_next; /* as the program wants it */

static void path_of(const char *name, char *ret, size_t cap)
{
        const char *folder = getenv("FAKE_CLOCK");

        snprintf(ret, cap, "%s/%s", folder ? folder : "", name);
}

static long seconds_in(const char *name)
{
        char path[512], text[32] = "";
        ssize_t len;
        int fd;

        path_of(name, path, sizeof(path));
        fd = open(path, O_RDONLY | O_CLOEXEC);
        if (fd < 0)
                return 0;
        len = pread(fd, text, sizeof(text) - 1, 0);
        close(fd);
        return len > 0 ? strtol(text, NULL, 10) : 0;
}

int clock_gettime(clockid_t clock, struct timespec *ret)
{
        static int (*real)(clockid_t, struct timespec *);
        int saved = errno, r;

        if (!real)
                *(void **)(void *)&real = dlsym(RTLD_NEXT, "clock_gettime");
        r = real(clock, ret);
        if (r == 0 && clock == CLOCK_REALTIME)
                ret->tv_sec += seconds_in("offset");
        if (r == 0 && clock == CLOCK_BOOTTIME)
                ret->tv_sec += slept_sec;
        errno = r == 0 ? saved : errno;
        return r;
}

/* The one timer on the wall clock is the one that tells of its steps. */
int timerfd_create(int clock, int flags)
{
        static int (*real)(int, int);
        char path[512];

        if (clock == CLOCK_REALTIME) {
                path_of("bell", path, sizeof(path));
                bell_fd = open(path, O_RDWR | O_NONBLOCK | O_CLOEXEC);
                return bell_fd;
        }
        if (!real)
                *(void **)(void *)&real = dlsym(RTLD_NEXT, "timerfd_create");
        if (clock == CLOCK_BOOTTIME)
                return boot_fd = real(clock, flags);
        return real(clock, flags);
}

/* An absolute time, which is past once the machine has slept long enough. */
static int set_boot_timer(void)
{
        static int (*real)(int, int, const struct itimerspec *, struct itimerspec *);
        struct itimerspec next = boot_next;

        if (!real)
                *(void **)(void *)&real = dlsym(RTLD_NEXT, "timerfd_settime");
        next.it_value.tv_sec -= slept_sec;
        if (next.it_value.tv_sec < 0)
                next.it_value = (struct timespec){.tv_nsec = 1};
        return real(boot_fd, TFD_TIMER_ABSTIME, &next, NULL);
}

/* The one timer on CLOCK_BOOTTIME is the loop's, and always absolute. */
int timerfd_settime(int fd, int flags, const struct itimerspec *next, struct itimerspec *ret_before)
{
        (void)flags;
        (void)ret_before;
        if (fd == bell_fd)
                return 0;
        boot_next = *next;
        return set_boot_timer();
}

static void on_waking(int signo)
{
        int saved = errno;

        (void)signo;
        slept_sec = seconds_in("slept");
        (void)set_boot_timer();
        errno = saved;
}

__attribute__((constructor)) static void begin(void)
{
        signal(SIGRTMIN, on_waking);
}

ssize_t read(int fd, void *bytes, size_t len)
{
        static ssize_t (*real)(int, void *, size_t);
        ssize_t r;

        if (!real)
                *(void **)(void *)&real = dlsym(RTLD_NEXT, "read");
        r = real(fd, bytes, len);
        if (fd == bell_fd && fd >= 0 && r > 0) {
                errno = ECANCELED;
                return -1;
        }
        return r;
}
