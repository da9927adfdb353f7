/* tests/unit/agent/ctl/test_ctl_exec_recovery.c: the schedule of the repeated check, its reports, and the wait for a successor. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#include "agent/ctl/exec/ctl_exec_recovery.h"
#include "common/clock.h"

#define AT(seconds) ((uint64_t)(1000 + (seconds)) * USEC_PER_SEC)

static void only_an_error_causes_a_check_and_the_first_pass_ends_the_checks(void **state)
{
        struct exec_recovery r = {0};

        assert_true(exec_recovery_check_usec(&r, true) == USEC_NEVER);
        exec_recovery_on_error(&r, AT(0), 0.75);
        exec_recovery_on_error(&r, AT(2), 0.75);
        assert_int_equal(exec_recovery_check_usec(&r, false), AT(3));
        assert_int_equal(exec_recovery_on_result(&r, true, AT(3)), EXEC_QUIET);
        assert_true(exec_recovery_check_usec(&r, false) == USEC_NEVER);
        (void)state;
}

static void checks_are_eight_seconds_apart(void **state)
{
        struct exec_recovery r = {0};

        exec_recovery_on_error(&r, AT(0), 0.75);
        assert_true(exec_recovery_check_usec(&r, true) <= AT(0));
        (void)exec_recovery_on_result(&r, true, AT(0));
        exec_recovery_on_error(&r, AT(1), 0.75);
        assert_int_equal(exec_recovery_check_usec(&r, false), AT(8));
        assert_int_equal(exec_recovery_check_usec(&r, true), AT(8));
        (void)state;
}

static void fourth_failure_is_an_alarm_and_reports_are_a_minute_apart(void **state)
{
        static const enum exec_outcome outcomes[20] = {
                [0] = EXEC_SUSPECT, [3] = EXEC_ALARM, [11] = EXEC_SUSPECT, [19] = EXEC_SUSPECT};
        struct exec_recovery r = {0};

        exec_recovery_on_error(&r, AT(0), 0);
        for (int i = 0; i < 20; i++) {
                assert_int_equal(exec_recovery_check_usec(&r, false), AT(8 * i));
                assert_int_equal(exec_recovery_on_result(&r, false, AT(8 * i)), outcomes[i]);
                assert_int_equal(exec_recovery_is_alarmed(&r), i >= 3);
        }
        assert_int_equal(exec_recovery_on_result(&r, true, AT(160)), EXEC_ALL_CLEAR);
        exec_recovery_on_error(&r, AT(161), 0);
        assert_int_equal(exec_recovery_on_result(&r, false, AT(168)), EXEC_QUIET);
        (void)state;
}

static void slow_check_is_reported_but_is_no_failure(void **state)
{
        struct exec_recovery r = {0};

        exec_recovery_on_error(&r, AT(0), 0);
        assert_int_equal(exec_recovery_slow_usec(&r, AT(0)), AT(3));
        assert_int_equal(exec_recovery_on_slow_check(&r, AT(3)), EXEC_SUSPECT);
        assert_int_equal(exec_recovery_slow_usec(&r, AT(0)), AT(63));
        assert_false(exec_recovery_holds(&r, true, AT(3)));
        (void)state;
}

static void requests_wait_for_ten_seconds_if_an_outdated_process_fails(void **state)
{
        struct exec_recovery r = {0};

        exec_recovery_on_error(&r, AT(0), 0);
        assert_false(exec_recovery_holds(&r, true, AT(0)));
        (void)exec_recovery_on_result(&r, false, AT(0));
        assert_false(exec_recovery_holds(&r, false, AT(0)));
        assert_true(exec_recovery_holds(&r, true, AT(5)));
        (void)exec_recovery_on_result(&r, false, AT(8));
        assert_true(exec_recovery_holds(&r, true, AT(14)));
        assert_false(exec_recovery_holds(&r, true, AT(15)));
        (void)state;
}

static void passed_check_ends_the_wait(void **state)
{
        struct exec_recovery r = {0};

        exec_recovery_on_error(&r, AT(0), 0);
        (void)exec_recovery_on_result(&r, false, AT(0));
        assert_true(exec_recovery_holds(&r, true, AT(7)));
        (void)exec_recovery_on_result(&r, true, AT(8));
        assert_false(exec_recovery_holds(&r, true, AT(8)));
        (void)state;
}

static void errors_without_a_check_are_reported_at_growing_gaps(void **state)
{
        static const unsigned reports_s[] = {2, 10, 26, 58, 118, 178};
        struct exec_recovery r = {0};
        size_t len = 0;

        for (unsigned now = 0; now < 200; now++) {
                exec_recovery_on_error(&r, AT(now), 0.5);
                if (AT(now) < exec_recovery_check_usec(&r, false))
                        continue;
                assert_int_equal(exec_recovery_without_check(&r, AT(now)), EXEC_SUSPECT);
                assert_true(len < sizeof(reports_s) / sizeof(reports_s[0]) && now == reports_s[len++]);
        }
        assert_int_equal(len, 6);
        assert_false(exec_recovery_is_alarmed(&r) || exec_recovery_holds(&r, true, AT(200)));

        (void)exec_recovery_without_check(&r, AT(1000)); /* After a quiet time, the gaps are short again. */
        exec_recovery_on_error(&r, AT(1001), 0);
        assert_true(exec_recovery_check_usec(&r, false) == AT(1008));
        (void)state;
}

int main(void)
{
        const struct CMUnitTest tests[] = {
                cmocka_unit_test(only_an_error_causes_a_check_and_the_first_pass_ends_the_checks),
                cmocka_unit_test(checks_are_eight_seconds_apart),
                cmocka_unit_test(fourth_failure_is_an_alarm_and_reports_are_a_minute_apart),
                cmocka_unit_test(slow_check_is_reported_but_is_no_failure),
                cmocka_unit_test(requests_wait_for_ten_seconds_if_an_outdated_process_fails),
                cmocka_unit_test(passed_check_ends_the_wait),
                cmocka_unit_test(errors_without_a_check_are_reported_at_growing_gaps),
        };

        return cmocka_run_group_tests(tests, NULL, NULL);
}
