/* tests/unit/common/loop/test_loop_signal.c: signals reach the loop, and leave nothing of the registers behind. */
#include <setjmp.h>
#include <signal.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>
#include <sys/syscall.h>
#include <unistd.h>

#include <cmocka.h>

#include "common/loop/loop_signal.h"
#include "tests/unit/support/support_memscan.h"

struct scene {
        struct loop *loop;
        unsigned told;
};

static int set_up(void **state)
{
        static struct scene scene;

        scene = (struct scene){.loop = loop_new()};
        *state = &scene;
        return 0;
}

static int tear_down(void **state)
{
        loop_free(((struct scene *)*state)->loop);
        return 0;
}

static void on_signal(void *arg)
{
        struct scene *s = arg;

        s->told++;
        loop_stop(s->loop);
}

static void it_is_told_on_the_loop(void **state)
{
        struct scene *s = *state;
        struct loop_signal *usr1 = loop_signal_new(s->loop, SIGUSR1, on_signal, s);

        for (unsigned i = 1; i <= 3; i++) {
                kill(getpid(), SIGUSR1);
                assert_int_equal(s->told, i - 1);
                assert_int_equal(loop_run(s->loop), 0);
                assert_int_equal(s->told, i);
        }
        loop_signal_free(usr1);
}

/* nohup(1) starts us so. */
static void one_that_was_ignored_is_told_and_then_ignored_again(void **state)
{
        struct scene *s = *state;
        struct loop_signal *hup;

        (void)signal(SIGHUP, SIG_IGN);
        hup = loop_signal_new(s->loop, SIGHUP, on_signal, s);
        kill(getpid(), SIGHUP);
        assert_int_equal(loop_run(s->loop), 0);
        assert_int_equal(s->told, 1);
        loop_signal_free(hup);
        assert_ptr_equal(signal(SIGHUP, SIG_DFL), SIG_IGN);
}

static void one_that_comes_at_the_end_kills_nobody(void **state)
{
        struct scene *s = *state;
        struct loop_signal *term = loop_signal_new(s->loop, SIGTERM, on_signal, s);

        kill(getpid(), SIGTERM);
        loop_signal_free(term);
        assert_int_equal(s->told, 0);
}

#ifdef __x86_64__
/* Deep enough on the stack that nothing overwrites what is left there. */
static __attribute__((noinline)) void signal_deep(const char *bytes, int signo)
{
        volatile char depth[65536];
        long call = SYS_kill;

        depth[0] = 0;
        __asm__ volatile("movups (%[bytes]), %%xmm0\n\t"
                         "movups 16(%[bytes]), %%xmm1\n\t"
                         "syscall\n\t"
                         "pxor %%xmm0, %%xmm0\n\t"
                         "pxor %%xmm1, %%xmm1"
                         : "+a"(call)
                         : "D"((long)getpid()), "S"((long)signo), [bytes] "r"(bytes), "r"(depth)
                         : "rcx", "r11", "xmm0", "xmm1", "memory");
        assert_int_equal(call, 0);
}

/* What memcpy(3) copied last stands in vector registers still. */
static void it_leaves_no_registers_on_the_stack(void **state)
{
        const unsigned seed = (unsigned)getpid() + 17;
        struct scene *s = *state;
        struct loop_signal *usr1 = loop_signal_new(s->loop, SIGUSR1, on_signal, s);
        char bytes[32] = {0};

        memscan_fill(seed, bytes);
        signal_deep(bytes, SIGUSR1);
        assert_int_equal(memscan_count(seed), 1);
        explicit_bzero(bytes, sizeof(bytes));
        assert_int_equal(loop_run(s->loop), 0);
        assert_int_equal(s->told, 1);
        loop_signal_free(usr1);
}
#endif

int main(void)
{
        const struct CMUnitTest tests[] = {
                cmocka_unit_test_setup_teardown(it_is_told_on_the_loop, set_up, tear_down),
                cmocka_unit_test_setup_teardown(one_that_was_ignored_is_told_and_then_ignored_again, set_up, tear_down),
                cmocka_unit_test_setup_teardown(one_that_comes_at_the_end_kills_nobody, set_up, tear_down),
#ifdef __x86_64__
                cmocka_unit_test_setup_teardown(it_leaves_no_registers_on_the_stack, set_up, tear_down),
#endif
        };

        return cmocka_run_group_tests(tests, NULL, NULL);
}
