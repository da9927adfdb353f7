/* tests/unit/support/support_loop.c: see support_loop.h. */
#include "tests/unit/support/support_loop.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#include "common/loop/loop.h"

#define FEW_TURNS 4

struct turns {
        struct loop *loop;
        unsigned left;
};

static void on_turn(void *arg)
{
        struct turns *t = arg;

        if (t->left-- > 0)
                loop_defer(t->loop, on_turn, t);
        else
                loop_stop(t->loop);
}

void turn_a_few_times(struct loop *loop)
{
        struct turns t = {loop, FEW_TURNS};

        loop_defer(loop, on_turn, &t);
        assert_int_equal(loop_run(loop), 0);
        loop_defer_cancel(loop, on_turn, &t); /* somebody else may have stopped the loop */
}

static void on_time(void *loop)
{
        loop_stop(loop);
}

void turn_for(struct loop *loop, uint64_t usec)
{
        struct loop_timer *timer = loop_timer_new(loop, on_time, loop);

        loop_timer_in(timer, usec);
        assert_int_equal(loop_run(loop), 0);
        loop_timer_free(timer);
        turn_a_few_times(loop);
}
