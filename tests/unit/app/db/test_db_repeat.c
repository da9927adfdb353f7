/* tests/unit/app/db/test_db_repeat.c: a line that repeats is told a few times a minute, and no fault that lasts is left out for ever. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>

#include <cmocka.h>

#include "app/db/db_repeat.h"
#include "common/clock.h"

#define BEGIN_USEC (500 * USEC_PER_SEC)

static void the_last_line_of_a_minute_says_so(void **state)
{
        struct db_repeat r = {0};

        (void)state;
        for (unsigned i = 1; i < DB_REPEAT_MAX; i++)
                assert_string_equal(db_repeat_tell(&r, true, BEGIN_USEC + i), "");
        assert_non_null(strstr(db_repeat_tell(&r, true, BEGIN_USEC + 10), "suppressed"));
        assert_null(db_repeat_tell(&r, true, BEGIN_USEC + 59 * USEC_PER_SEC));
        assert_string_equal(db_repeat_tell(&r, true, BEGIN_USEC + 61 * USEC_PER_SEC), "");
}

static void a_row_of_faults_is_one_line(void **state)
{
        struct db_repeat r = {0};

        (void)state;
        assert_non_null(db_repeat_tell(&r, true, BEGIN_USEC));
        for (unsigned i = 1; i < 200; i++)
                assert_null(db_repeat_tell(&r, false, BEGIN_USEC + i * USEC_PER_SEC));
        assert_non_null(db_repeat_tell(&r, true, BEGIN_USEC + 200 * USEC_PER_SEC));
}

/* It began when too much had been told already. */
static void a_fault_that_lasts_is_told_in_the_end(void **state)
{
        struct db_repeat r = {0};

        (void)state;
        for (unsigned i = 0; i < DB_REPEAT_MAX; i++)
                assert_non_null(db_repeat_tell(&r, true, BEGIN_USEC));
        assert_null(db_repeat_tell(&r, true, BEGIN_USEC + USEC_PER_SEC));
        assert_null(db_repeat_tell(&r, false, BEGIN_USEC + 2 * USEC_PER_SEC));
        assert_non_null(db_repeat_tell(&r, false, BEGIN_USEC + 60 * USEC_PER_SEC));
        assert_null(db_repeat_tell(&r, false, BEGIN_USEC + 61 * USEC_PER_SEC));
}

int main(void)
{
        const struct CMUnitTest tests[] = {
                cmocka_unit_test(the_last_line_of_a_minute_says_so),
                cmocka_unit_test(a_row_of_faults_is_one_line),
                cmocka_unit_test(a_fault_that_lasts_is_told_in_the_end),
        };

        return cmocka_run_group_tests(tests, NULL, NULL);
}
