/* tests/unit/common/sys/test_thread.c: threads take no signal, and a wait for one has an end. */
#include <pthread.h>
#include <setjmp.h>
#include <signal.h>
#include <stdarg.h>
#include <stdatomic.h>
#include <stddef.h>
#include <stdint.h>
#include <unistd.h>

#include <cmocka.h>

#include "common/clock.h"
#include "common/sys/thread.h"

static void *look_at_mask(void *arg)
{
        pthread_sigmask(SIG_SETMASK, NULL, arg);
        return NULL;
}

static void all_signals_are_blocked_there_and_none_here(void **state)
{
        sigset_t here, there;

        (void)state;
        sigemptyset(&there);
        assert_true(thread_join(thread_new("mask", look_at_mask, &there), 10 * USEC_PER_SEC));
        pthread_sigmask(SIG_SETMASK, NULL, &here);
        for (int signo = 1; signo < SIGRTMIN; signo++) {
                if (signo == SIGKILL || signo == SIGSTOP || signo >= 32)
                        continue;
                assert_true(sigismember(&there, signo));
                assert_false(sigismember(&here, signo));
        }
        assert_false(thread_is_any_left());
}

static atomic_bool may_end;

static void *stay(void *arg)
{
        while (!may_end)
                usleep(1000);
        *(atomic_bool *)arg = true;
        return NULL;
}

static void a_wait_has_an_end_and_the_thread_goes_on(void **state)
{
        static atomic_bool has_ended;
        uint64_t begin_usec = clock_monotonic_usec();

        (void)state;
        assert_false(thread_join(thread_new("stay", stay, &has_ended), 50 * USEC_PER_MSEC));
        assert_true(clock_monotonic_usec() - begin_usec >= 50 * USEC_PER_MSEC);
        assert_true(thread_is_any_left());
        assert_false(has_ended);
        may_end = true;
        while (!has_ended)
                usleep(1000);
        assert_true(thread_join(NULL, 0));
        assert_true(thread_join(thread_new("stay", stay, &has_ended), USEC_NEVER));
}

int main(void)
{
        const struct CMUnitTest tests[] = {
                cmocka_unit_test(all_signals_are_blocked_there_and_none_here),
                cmocka_unit_test(a_wait_has_an_end_and_the_thread_goes_on),
        };

        return cmocka_run_group_tests(tests, NULL, NULL);
}
