/* tests/unit/common/test_expiry.c: when the warning of an expiry begins. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>

#include <cmocka.h>
#include <openssl/x509.h>

#include "common/buf.h"
#include "common/clock.h"
#include "common/expiry.h"
#include "common/mem.h"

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

/* The subject has one attribute, whose value is `prefix` and then `count` times `text`. */
static struct expiry with_subject(const char *prefix, const char *text, unsigned count)
{
        cleanup_buf struct buf value = BUF_INIT;
        X509_NAME *name = X509_NAME_new();
        X509 *cert = X509_new();
        struct expiry e;

        buf_printf(&value, "%s", prefix);
        while (count-- > 0)
                buf_printf(&value, "%s", text);
        assert_true(X509_NAME_add_entry_by_txt(name, "CN", V_ASN1_UTF8STRING, (const unsigned char *)buf_text(&value),
                                               -1, -1, 0));
        assert_true(X509_set_subject_name(cert, name));
        e = expiry_read(cert);
        X509_NAME_free(name);
        X509_free(cert);
        return e;
}

static void subject_shows_letters_and_escapes_what_could_disguise_it(void **state)
{
        static const char *const cases[][2] = {
                {"M\303\274ller \346\227\245\360\237\224\221", "CN=M\303\274ller \346\227\245\360\237\224\221"},
                {"a\n\033\177", "CN=a\\0A\\1B\\7F"},
                {"a,b\\c", "CN=a\\,b\\\\c"},
                {"a\302\233", "CN=a\\C2\\9B"},                                 /* the control sequence introducer */
                {"a\342\200\217", "CN=a\\E2\\80\\8F"},                         /* the right-to-left mark */
                {"a\342\200\256\342\200\254", "CN=a\\E2\\80\\AE\\E2\\80\\AC"}, /* an override, and its end */
                {"a\342\201\247\342\201\251", "CN=a\\E2\\81\\A7\\E2\\81\\A9"}, /* an isolate, and its end */
        };

        for (size_t i = 0; i < array_len(cases); i++) {
                struct expiry e = with_subject("", cases[i][0], 1);

                assert_string_equal(e.subject, cases[i][1]);
        }
        (void)state;
}

static void long_subject_is_cut_between_characters_and_marked(void **state)
{
        static const char *const cases[][2] = {{"a", "a..."},
                                               {"\346\227\245", "\346\227\245..."},
                                               {"\n", "\\0A..."},
                                               {",", "\\,..."},
                                               {"\302\233", "\\C2\\9B..."}};
        struct expiry e = with_subject("", "a", sizeof(e.subject) - sizeof("CN="));

        assert_int_equal(strlen(e.subject), sizeof(e.subject) - 1);
        assert_null(strchr(e.subject, '.'));
        for (size_t i = 0; i < array_len(cases); i++) {
                for (const char *prefix = "xxxxxx"; *prefix; prefix++) {
                        e = with_subject(prefix, cases[i][0], sizeof(e.subject));
                        assert_in_range(strlen(e.subject), sizeof(e.subject) - 6, sizeof(e.subject) - 1);
                        assert_string_equal(e.subject + strlen(e.subject) - strlen(cases[i][1]), cases[i][1]);
                }
        }
        (void)state;
}

int main(void)
{
        const struct CMUnitTest tests[] = {
                cmocka_unit_test(notice_is_a_tenth_of_the_lifetime_up_to_30_days),
                cmocka_unit_test(short_or_negative_lifetime_gets_no_notice),
                cmocka_unit_test(subject_shows_letters_and_escapes_what_could_disguise_it),
                cmocka_unit_test(long_subject_is_cut_between_characters_and_marked),
        };

        return cmocka_run_group_tests(tests, NULL, NULL);
}
