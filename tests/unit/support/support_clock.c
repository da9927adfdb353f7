/* tests/unit/support/support_clock.c: see support_clock.h. */
#include "tests/unit/support/support_clock.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <sys/select.h>
#include <sys/syscall.h>
#include <sys/timerfd.h>
#include <unistd.h>

#include <cmocka.h>

#include "common/clock.h"
#include "common/loop/loop.h"
#include "tests/unit/support/support_loop.h"

static uint64_t now_usec = 1000 * USEC_PER_SEC;
static uint64_t due_usec = USEC_NEVER; /* of the loop's timer descriptor */
static int loop_fd = -1, real_fd = -1;

uint64_t __wrap_clock_boottime_usec(void);
uint64_t __wrap_clock_monotonic_usec(void);
int __wrap_timerfd_settime(int fd, int flags, const struct itimerspec *when, struct itimerspec *old);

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
        assert_true(flags == TFD_TIMER_ABSTIME && !old);
        loop_fd = fd;
        due_usec = (uint64_t)when->it_value.tv_sec * USEC_PER_SEC + (uint64_t)when->it_value.tv_nsec / 1000;
        return 0;
}

static void fire_in(int fd, long nsec)
{
        const struct itimerspec when = {.it_value.tv_nsec = nsec};

        assert_int_equal(syscall(SYS_timerfd_settime, fd, 0, &when, NULL), 0);
}

static void on_millisecond(int fd, unsigned what, void *loop)
{
        (void)fd;
        (void)what;
        loop_stop(loop);
}

void stepped_skip(uint64_t usec)
{
        fd_set fired;

        assert_int_equal(clock_boottime_usec(), now_usec); /* or the program is not linked for this clock */
        now_usec += usec;
        if (due_usec > now_usec)
                return;
        due_usec = USEC_NEVER;
        fire_in(loop_fd, 1);
        /* poll() would fail in the tests that lower the limit on descriptors to zero. */
        FD_ZERO(&fired);
        FD_SET(loop_fd, &fired);
        assert_int_equal(select(loop_fd + 1, &fired, NULL, NULL, NULL), 1);
}

void stepped_pass(struct loop *loop, uint64_t usec)
{
        turn_a_few_times(loop);
        while (usec > 0) {
                uint64_t step_usec = usec < 10 * USEC_PER_MSEC ? usec : 10 * USEC_PER_MSEC;

                stepped_skip(step_usec);
                turn_a_few_times(loop);
                usec -= step_usec;
        }
}

void stepped_run(struct loop *loop)
{
        struct loop_watch *watch;

        stepped_skip(USEC_PER_MSEC);
        if (real_fd < 0)
                real_fd = timerfd_create(CLOCK_MONOTONIC, TFD_CLOEXEC);
        fire_in(real_fd, 1000 * 1000);
        watch = loop_watch_new(loop, real_fd, LOOP_READ, on_millisecond, loop);
        assert_int_equal(loop_run(loop), 0);
        loop_watch_free(watch);
        turn_a_few_times(loop);
}

void stepped_forget(void)
{
        due_usec = USEC_NEVER;
}
