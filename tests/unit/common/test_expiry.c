/* tests/unit/common/test_expiry.c: when the warning of an expiry begins. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>

#include <cmocka.h>
#include <openssl/x509.h>

#include "common/clock.h"
#include "common/expiry.h"

#define DAY   (86400 * USEC_PER_SEC)
#define BEGIN (20000 * DAY)

static uint64_t notice_for(uint64_t life_usec)
{
        struct expiry e = expiry_plan(BEGIN, BEGIN + life_usec);

        assert_int_equal(e.end_usec, BEGIN + life_usec);
        return e.end_usec - e.warn_usec;
}

static void notice_is_a_tenth_of_the_lifetime_up_to_30_days(void **state)
{
        assert_int_equal(notice_for(8 * DAY), 8 * DAY / 10);
        assert_int_equal(notice_for(90 * DAY), 9 * DAY);
        assert_int_equal(notice_for(301 * DAY), 30 * DAY);
        assert_int_equal(notice_for(2900000 * DAY), 30 * DAY);
        (void)state;
}

static void short_or_negative_lifetime_gets_no_notice(void **state)
{
        assert_int_equal(notice_for(8 * DAY - 1), 0);
        assert_int_equal(expiry_plan(BEGIN, BEGIN + DAY).due_usec, USEC_NEVER);
        assert_int_equal(expiry_plan(BEGIN, BEGIN - DAY).due_usec, USEC_NEVER);
        assert_int_equal(expiry_plan(BEGIN, 0).end_usec, 0);
        assert_int_equal(expiry_read(NULL).end_usec, 0);
        (void)state;
}

static void subject_is_escaped_and_truncated(void **state)
{
        X509_NAME *name = X509_NAME_new();
        X509 *cert = X509_new();
        struct expiry e;

        for (int i = 0; i < 20; i++)
                X509_NAME_add_entry_by_txt(name, "OU", MBSTRING_UTF8, (const unsigned char *)"\n\033\303\251", -1, -1,
                                           0);
        X509_set_subject_name(cert, name);
        e = expiry_read(cert);
        assert_int_equal(e.end_usec, 0);
        assert_int_equal(strlen(e.subject), sizeof(e.subject) - 1);
        for (const char *c = e.subject; *c; c++)
                assert_in_range(*c, ' ', '~');
        X509_NAME_free(name);
        X509_free(cert);
        (void)state;
}

int main(void)
{
        const struct CMUnitTest tests[] = {
                cmocka_unit_test(notice_is_a_tenth_of_the_lifetime_up_to_30_days),
                cmocka_unit_test(short_or_negative_lifetime_gets_no_notice),
                cmocka_unit_test(subject_is_escaped_and_truncated),
        };

        return cmocka_run_group_tests(tests, NULL, NULL);
}
