/* tests/unit/support/thread_clock.c: see thread_clock.h. This file is not in libsupport.a, because it replaces poll() and read() for the whole program. */
#include "tests/unit/support/thread_clock.h"

#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <pthread.h>
#include <signal.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <string.h>
#include <sys/eventfd.h>
#include <sys/socket.h>
#include <sys/syscall.h>
#include <sys/time.h>
#include <sys/timerfd.h>
#include <time.h>
#include <unistd.h>

#include "common/clock.h"
#include "common/mem.h"
#include "common/sys/thread.h"
#include "tests/unit/support/support_mariadb.h"
#include "tests/unit/support/support_relay.h"

#define RECHECK_NSEC 5000000L /* real time after which the main thread checks its condition again */

enum worker_state {
        WORKER_RUNNING,
        WORKER_AT_CONDITION,
        WORKER_AT_PEER,
        WORKER_FINISHED,
};

struct worker {
        struct worker *next;
        struct thread *thread;
        void *(*fn)(void *arg);
        void *arg;
        enum worker_state state;
        const pthread_cond_t *cond; /* with WORKER_AT_CONDITION */
        struct pollfd peer;         /* with WORKER_AT_PEER */
        uint64_t due_usec;          /* when the wait times out */
        int wake_fd;
};

static _Atomic uint64_t now_usec = 1000 * USEC_PER_SEC;
static _Atomic uint64_t io_timeout_usec;
static _Thread_local struct worker *self; /* NULL in the threads that keep real time */

/* The lock protects the workers and the mark. */
static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
static pthread_cond_t became_idle = PTHREAD_COND_INITIALIZER;
static struct worker *workers;
static uint64_t current_mark;

static uint64_t loop_due_usec = USEC_NEVER;
static int loop_fd = -1;

uint64_t __wrap_clock_boottime_usec(void);
uint64_t __wrap_clock_monotonic_usec(void);
int __wrap_timerfd_settime(int fd, int flags, const struct itimerspec *when, struct itimerspec *old);
int __real_timerfd_settime(int fd, int flags, const struct itimerspec *when, struct itimerspec *old);
int __wrap_pthread_cond_wait(pthread_cond_t *cond, pthread_mutex_t *mutex);
int __wrap_pthread_cond_timedwait(pthread_cond_t *cond, pthread_mutex_t *mutex, const struct timespec *until);
int __wrap_pthread_cond_signal(pthread_cond_t *cond);
int __wrap_pthread_clockjoin_np(pthread_t id, void **ret_value, clockid_t clock, const struct timespec *until);
struct thread *__wrap_thread_new(const char *name, void *(*fn)(void *arg), void *arg);
struct thread *__real_thread_new(const char *name, void *(*fn)(void *arg), void *arg);
bool __wrap_thread_join(struct thread *t, uint64_t usec);
bool __real_thread_join(struct thread *t, uint64_t usec);

static uint64_t usec_of(const struct timespec *t)
{
        return ((uint64_t)t->tv_sec * USEC_PER_SEC) + ((uint64_t)t->tv_nsec / 1000);
}

static int kernel_poll(struct pollfd *fds, nfds_t len, int timeout_ms)
{
        struct timespec timeout = {.tv_sec = timeout_ms / 1000, .tv_nsec = timeout_ms % 1000 * 1000000L};

        return (int)syscall(SYS_ppoll, fds, len, timeout_ms < 0 ? NULL : &timeout, NULL, 0);
}

static bool is_silent(int fd)
{
        return mariadb_is_paused_peer(fd) || relay_is_hanging_peer(fd);
}

/* --- the clock and the loop's timer --- */

uint64_t __wrap_clock_boottime_usec(void)
{
        return now_usec;
}

uint64_t __wrap_clock_monotonic_usec(void)
{
        return now_usec;
}

int __wrap_timerfd_settime(int fd, int flags, const struct itimerspec *when, struct itimerspec *old)
{
        if (flags != TFD_TIMER_ABSTIME || old)
                abort();
        loop_fd = fd;
        loop_due_usec = usec_of(&when->it_value);
        return 0;
}

/* With random jitter, the number of attempts before a deadline would differ between runs. */
double __wrap_backoff_random(void);
double __wrap_backoff_random(void)
{
        return 0.5;
}

void thread_clock_forget_loop(void)
{
        loop_due_usec = USEC_NEVER;
}

static void fire_loop_timer(void)
{
        const struct itimerspec at_once = {.it_value.tv_nsec = 1};

        loop_due_usec = USEC_NEVER;
        if (__real_timerfd_settime(loop_fd, 0, &at_once, NULL) < 0)
                abort();
        while (kernel_poll(&(struct pollfd){.fd = loop_fd, .events = POLLIN}, 1, -1) < 0 && errno == EINTR)
                continue;
}

/* --- the workers --- */

/* The caller holds the lock. */
static void set_state(struct worker *w, enum worker_state state)
{
        w->state = state;
        current_mark++;
        if (state != WORKER_RUNNING && (state != WORKER_AT_PEER || is_silent(w->peer.fd)))
                pthread_cond_broadcast(&became_idle);
}

/* The worker counts as running from here on, even if the kernel does not schedule it for a long time. */
static void wake(struct worker *w)
{
        set_state(w, WORKER_RUNNING);
        (void)eventfd_write(w->wake_fd, 1);
}

static int wait_for_condition(const pthread_cond_t *cond, pthread_mutex_t *mutex, uint64_t due_usec)
{
        eventfd_t count;

        if (!self)
                abort();
        pthread_mutex_lock(&lock);
        self->cond = cond;
        self->due_usec = due_usec;
        set_state(self, WORKER_AT_CONDITION);
        if (due_usec <= now_usec)
                wake(self);
        pthread_mutex_unlock(&lock);
        pthread_mutex_unlock(mutex);
        (void)eventfd_read(self->wake_fd, &count);
        pthread_mutex_lock(mutex);
        return due_usec <= now_usec ? ETIMEDOUT : 0;
}

int __wrap_pthread_cond_wait(pthread_cond_t *cond, pthread_mutex_t *mutex)
{
        return wait_for_condition(cond, mutex, USEC_NEVER);
}

int __wrap_pthread_cond_timedwait(pthread_cond_t *cond, pthread_mutex_t *mutex, const struct timespec *until)
{
        return wait_for_condition(cond, mutex, usec_of(until));
}

int __wrap_pthread_cond_signal(pthread_cond_t *cond)
{
        pthread_mutex_lock(&lock);
        for (struct worker *w = workers; w; w = w->next) {
                if (w->state == WORKER_AT_CONDITION && w->cond == cond) {
                        wake(w);
                        break;
                }
        }
        pthread_mutex_unlock(&lock);
        return 0;
}

/*
 * The client library implements its connect, read and write timeouts with poll(). The function has another name in C, because
 * some versions of glibc declare the first argument of poll() as write-only.
 */
int simulated_poll(struct pollfd *fds, nfds_t nfds, int timeout) __asm__("poll");
int simulated_poll(struct pollfd *fds, nfds_t nfds, int timeout)
{
        struct pollfd both[2];
        eventfd_t count;

        if (!self || nfds != 1 || timeout <= 0)
                return kernel_poll(fds, nfds, timeout);
        both[0] = (struct pollfd){.fd = fds->fd, .events = fds->events};
        both[1] = (struct pollfd){.fd = self->wake_fd, .events = POLLIN};
        io_timeout_usec = (uint64_t)timeout * USEC_PER_MSEC;
        pthread_mutex_lock(&lock);
        self->peer = both[0];
        self->due_usec = now_usec + ((uint64_t)timeout * USEC_PER_MSEC);
        set_state(self, WORKER_AT_PEER);
        pthread_mutex_unlock(&lock);

        while (kernel_poll(both, 2, -1) < 0 && errno == EINTR)
                continue;

        pthread_mutex_lock(&lock);
        if (self->state == WORKER_RUNNING)
                (void)eventfd_read(self->wake_fd, &count);
        set_state(self, WORKER_RUNNING);
        pthread_mutex_unlock(&lock);
        fds->revents = both[0].revents;
        return fds->revents != 0;
}

/* Oracle's library uses ppoll() instead, without a signal mask. */
int simulated_ppoll(struct pollfd *fds, nfds_t nfds, const struct timespec *timeout) __asm__("ppoll");
int simulated_ppoll(struct pollfd *fds, nfds_t nfds, const struct timespec *timeout)
{
        return simulated_poll(fds, nfds, timeout ? (int)(usec_of(timeout) / USEC_PER_MSEC) : -1);
}

/* Returns how long a read from fd would block, or 0 if it does not block or has no timeout. */
static int receive_timeout_ms(int fd)
{
        struct timeval timeout = {0};
        socklen_t len = sizeof(timeout);

        if (getsockopt(fd, SOL_SOCKET, SO_RCVTIMEO, &timeout, &len) < 0 || (fcntl(fd, F_GETFL) & O_NONBLOCK))
                return 0;
        return (int)((timeout.tv_sec * 1000) + (timeout.tv_usec / 1000));
}

/* Over TLS, the library blocks in read() instead, and relies on the socket's timeout. */
ssize_t simulated_read(int fd, void *bytes, size_t len) __asm__("read");
ssize_t simulated_read(int fd, void *bytes, size_t len)
{
        int saved_errno = errno, timeout_ms = self ? receive_timeout_ms(fd) : 0;

        if (timeout_ms > 0 && simulated_poll(&(struct pollfd){.fd = fd, .events = POLLIN}, 1, timeout_ms) == 0) {
                errno = EAGAIN;
                return -1;
        }
        /* OpenSSL checks errno even at the end of the stream, and would retry for ever after is_silent()'s ENOTCONN. */
        errno = saved_errno;
        return syscall(SYS_read, fd, bytes, len);
}

static void *run_worker(void *arg)
{
        void *result;

        self = arg;
        result = self->fn(self->arg);
        pthread_mutex_lock(&lock);
        set_state(self, WORKER_FINISHED);
        self = NULL;
        pthread_mutex_unlock(&lock);
        return result;
}

struct thread *__wrap_thread_new(const char *name, void *(*fn)(void *arg), void *arg)
{
        struct worker *w;

        if (strncmp(name, "db-", strlen("db-")) != 0)
                return __real_thread_new(name, fn, arg);
        w = mem_new(sizeof(*w));
        *w = (struct worker){.fn = fn, .arg = arg, .state = WORKER_RUNNING, .wake_fd = eventfd(0, EFD_CLOEXEC)};
        if (w->wake_fd < 0)
                abort();
        pthread_mutex_lock(&lock);
        w->next = workers;
        workers = w;
        pthread_mutex_unlock(&lock);
        w->thread = __real_thread_new(name, run_worker, w);
        return w->thread;
}

static bool has_finished(const struct worker *w)
{
        bool is_finished;

        pthread_mutex_lock(&lock);
        is_finished = w->state == WORKER_FINISHED;
        pthread_mutex_unlock(&lock);
        return is_finished;
}

/* __wrap_thread_join() has already waited, on the simulated clock. */
int __wrap_pthread_clockjoin_np(pthread_t id, void **ret_value, clockid_t clock, const struct timespec *until)
{
        (void)clock;
        (void)until;
        return pthread_tryjoin_np(id, ret_value);
}

bool __wrap_thread_join(struct thread *t, uint64_t usec)
{
        uint64_t limit_usec = usec == USEC_NEVER ? USEC_NEVER : now_usec + usec;
        struct worker **at = &workers;
        struct worker *w;

        while (*at && (*at)->thread != t)
                at = &(*at)->next;
        w = *at;
        if (!t || !w)
                return __real_thread_join(t, usec);
        for (uint64_t mark = thread_clock_mark(); !has_finished(w); mark = thread_clock_mark()) {
                if (thread_clock_step(mark, limit_usec)) {
                        w->thread = NULL;
                        return __real_thread_join(t, 0);
                }
        }
        pthread_mutex_lock(&lock);
        *at = w->next;
        pthread_mutex_unlock(&lock);
        close(w->wake_fd);
        mem_free(w);
        return __real_thread_join(t, USEC_NEVER);
}

/* --- moving the clock --- */

static bool is_waiting(const struct worker *w)
{
        struct pollfd peer = w->peer;

        if (w->state == WORKER_AT_PEER)
                return is_silent(peer.fd) && kernel_poll(&peer, 1, 0) == 0;
        return w->state == WORKER_AT_CONDITION;
}

/* Returns false if a worker is busy. Otherwise *ret_due_usec is the earliest deadline, or USEC_NEVER. */
static bool are_all_idle(uint64_t *ret_due_usec)
{
        *ret_due_usec = loop_due_usec;
        for (const struct worker *w = workers; w; w = w->next) {
                if (w->state == WORKER_FINISHED)
                        continue;
                if (!is_waiting(w))
                        return false;
                if (w->due_usec < *ret_due_usec)
                        *ret_due_usec = w->due_usec;
        }
        return true;
}

static void move_to(uint64_t usec)
{
        if (usec > now_usec)
                now_usec = usec;
        for (struct worker *w = workers; w; w = w->next) {
                if (w->due_usec <= now_usec && is_waiting(w))
                        wake(w);
        }
        if (loop_due_usec <= now_usec)
                fire_loop_timer();
}

static void wait_for_a_worker(void)
{
        struct timespec until;

        clock_gettime(CLOCK_MONOTONIC, &until);
        until.tv_sec += (until.tv_nsec + RECHECK_NSEC) / 1000000000L;
        until.tv_nsec = (until.tv_nsec + RECHECK_NSEC) % 1000000000L;
        (void)pthread_cond_clockwait(&became_idle, &lock, CLOCK_MONOTONIC, &until);
}

uint64_t thread_clock_mark(void)
{
        uint64_t mark;

        pthread_mutex_lock(&lock);
        mark = current_mark;
        pthread_mutex_unlock(&lock);
        return mark;
}

bool thread_clock_step(uint64_t mark, uint64_t limit_usec)
{
        bool is_at_limit = false;
        uint64_t due_usec;

        pthread_mutex_lock(&lock);
        if (!are_all_idle(&due_usec) || (mark == current_mark && due_usec == USEC_NEVER && limit_usec == USEC_NEVER)) {
                wait_for_a_worker();
        } else if (mark == current_mark) {
                is_at_limit = now_usec >= limit_usec && due_usec > now_usec;
                move_to(due_usec < limit_usec ? due_usec : limit_usec);
        }
        pthread_mutex_unlock(&lock);
        return is_at_limit;
}

void thread_clock_skip(uint64_t usec)
{
        pthread_mutex_lock(&lock);
        move_to(now_usec + usec);
        pthread_mutex_unlock(&lock);
}

uint64_t thread_clock_io_timeout_usec(void)
{
        return io_timeout_usec;
}
