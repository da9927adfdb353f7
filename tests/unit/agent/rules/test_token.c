/* tests/unit/agent/rules/test_token.c: rule 6: renewed like a lease, replaced in time, measured anew by nothing but a renewal. */
#include "agent/rules/token.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "common/secret.h"

#define S USEC_PER_SEC

static struct instant at(uint64_t seconds)
{
        return (struct instant){.boot_usec = (1000 + seconds) * S, .wall_usec = 1, .random = 0.5};
}

static struct token *granted(uint64_t ttl_s, bool renewable, bool is_batch)
{
        struct token *t = token_new(1, secret_new_from("t", 1), "a");

        token_granted(t, at(0), at(0).boot_usec, ttl_s * S, renewable, is_batch);
        return t;
}

static enum token_step next(const struct token *t, uint64_t seconds)
{
        uint64_t when;

        return token_next(t, at(seconds), &when);
}

static void rule_6_renewed_like_a_lease(void **state)
{
        struct token *t = granted(1000, true, false);
        uint64_t when;

        assert_int_equal(token_next(t, at(0), &when), TOKEN_WAIT);
        assert_int_equal(when, at(650).boot_usec);
        assert_int_equal(next(t, 650), TOKEN_RENEW);
        token_renewed(t, at(650), at(650).boot_usec, 1000 * S, true);
        assert_int_equal(next(t, 1299), TOKEN_WAIT);
        assert_int_equal(next(t, 1300), TOKEN_RENEW);
        token_unref(t);
        (void)state;
}

static void rule_6_last_life_is_not_used_up(void **state)
{
        struct token *t = granted(1000, true, false);

        token_renewed(t, at(650), at(650).boot_usec, 600 * S, true); /* max_ttl caps it */
        assert_int_equal(next(t, 650 + 199), TOKEN_WAIT);
        assert_int_equal(next(t, 650 + 200), TOKEN_RENEW);
        token_renewed(t, at(850), at(850).boot_usec, 400 * S, true);
        assert_int_equal(next(t, 650 + 389), TOKEN_WAIT);
        assert_int_equal(next(t, 650 + 390), TOKEN_LOGIN);
        token_unref(t);

        t = granted(900, true, true); /* a batch token is never renewed, whatever the answer says */
        assert_int_equal(next(t, 584), TOKEN_WAIT);
        assert_int_equal(next(t, 585), TOKEN_LOGIN);
        token_unref(t);
        (void)state;
}

static void rule_6_look_up_of_a_last_life_starts_none(void **state)
{
        struct token *t = granted(1000, true, false);

        token_renewed(t, at(650), at(650).boot_usec, 600 * S, true);
        token_renewed(t, at(850), at(850).boot_usec, 400 * S, true);
        token_granted(t, at(950), at(950).boot_usec, 300 * S, true,
                      false); /* a 403 somewhere: lookup-self says renewable, as ever */
        assert_int_equal(next(t, 650 + 389), TOKEN_WAIT);
        assert_int_equal(next(t, 650 + 390), TOKEN_LOGIN);
        token_unref(t);
        (void)state;
}

static void rule_6_look_up_leaves_a_renewal_where_it_was(void **state)
{
        struct token *t = granted(1000, true, false);

        for (uint64_t s = 10; s < 640; s += 10)
                token_granted(t, at(s), at(s).boot_usec, (1000 - s) * S, true, false);
        assert_int_equal(next(t, 649), TOKEN_WAIT);
        assert_int_equal(next(t, 650), TOKEN_RENEW);
        token_unref(t);
        (void)state;
}

static void rule_6_look_up_that_finds_an_earlier_end_moves_the_renewal(void **state)
{
        for (int renewable = 0; renewable < 2; renewable++) {
                struct token *t = granted(1000, renewable, false);

                token_granted(t, at(100), at(100).boot_usec, 100 * S, renewable, false);
                assert_int_equal(next(t, 164), TOKEN_WAIT);
                assert_int_equal(next(t, 166), renewable ? TOKEN_RENEW : TOKEN_LOGIN);
                token_unref(t);
        }
        (void)state;
}

static void rule_6_token_renewed_by_somebody_else_has_a_new_life(void **state)
{
        struct token *t = granted(1000, true, false);

        token_granted(t, at(500), at(500).boot_usec, 1000 * S, true, false);
        assert_int_equal(next(t, 650), TOKEN_WAIT);
        assert_int_equal(next(t, 1150), TOKEN_RENEW);
        token_unref(t);
        (void)state;
}

static void rule_6_failing_renewals_lead_to_a_login_in_the_last_tenth(void **state)
{
        struct token *t = granted(1000, true, false);
        uint64_t when;

        token_renew_failed(t, at(899), 50 * S);
        assert_int_equal(token_next(t, at(899), &when), TOKEN_WAIT);
        assert_int_equal(when, at(900).boot_usec);
        assert_int_equal(next(t, 900), TOKEN_LOGIN);
        assert_int_equal(next(t, 949), TOKEN_RENEW); /* and is tried all the same */
        token_granted(t, at(920), at(920).boot_usec, 80 * S, true, false);
        assert_int_equal(next(t, 921), TOKEN_LOGIN); /* alive is not renewed */
        token_renewed(t, at(949), at(949).boot_usec, 1000 * S, true);
        assert_int_equal(next(t, 950), TOKEN_WAIT);
        token_unref(t);
        (void)state;
}

/* Rule 4 for the token: 2 % of its life x2, at most a tenth. */
static void rule_6_failing_renewals_are_apart(void **state)
{
        struct token *t = granted(1000, true, false);
        uint64_t now = 650, least = 0;
        unsigned tries = 0;

        while (now < 900) { /* from there on a login is due between two tries */
                uint64_t retry = token_renew_failed(t, at(now), 0);

                assert_true(retry >= at(now).boot_usec + least);
                assert_int_equal(next(t, now), TOKEN_WAIT);
                least = 5 * S; /* a quarter of 20 s; the draw is one half here */
                now = (retry - at(0).boot_usec) / S + 1;
                tries++;
        }
        assert_in_range(tries, 3, 12);
        assert_true(token_renew_failed(t, at(899), 50 * S) >= at(899 + 50).boot_usec);
        token_unref(t);
        (void)state;
}

/* Rule 4 for the token: an overdue renewal or login is spread by its slack and by the length of the outage. */
static void rule_6_overdue_token_work_is_spread(void **state)
{
        for (int renewable = 0; renewable < 2; renewable++) {
                struct token *t = granted(1000, renewable, false);
                uint64_t when;

                token_vault_back(t, at(600), 0);
                assert_int_equal(next(t, 649), TOKEN_WAIT);
                token_vault_back(t, at(800), 0);
                assert_int_equal(token_next(t, at(800), &when), TOKEN_WAIT);
                assert_int_equal(when, at(800).boot_usec + S / 2);
                assert_int_equal(next(t, 801), renewable ? TOKEN_RENEW : TOKEN_LOGIN);
                token_vault_back(t, at(820), 600 * S); /* Up to half of the 80 s before its last tenth. */
                assert_int_equal(token_next(t, at(820), &when), TOKEN_WAIT);
                assert_int_equal(when, at(840).boot_usec);
                token_vault_back(t, at(900), 600 * S); /* the last tenth */
                assert_int_equal(next(t, 900), renewable ? TOKEN_RENEW : TOKEN_LOGIN);
                token_unref(t);
        }
        (void)state;
}

static void rule_6_refused_renewal_is_retried_before_the_login(void **state)
{
        struct token *t = granted(1000, true, false);

        token_renew_refused(t, at(650), false);
        assert_int_equal(next(t, 750), TOKEN_WAIT);
        assert_int_equal(next(t, 775), TOKEN_RENEW);
        token_renew_refused(t, at(775), false);
        assert_int_equal(next(t, 855), TOKEN_WAIT);
        assert_int_equal(next(t, 896), TOKEN_LOGIN);
        assert_int_equal(next(t, 940), TOKEN_RENEW);
        token_unref(t);
        (void)state;
}

/* Vault counts in whole seconds: 0 is the last of them, not for ever. */
static void rule_6_no_seconds_left_is_not_for_ever(void **state)
{
        struct token *t = granted(10, true, false);

        token_granted(t, at(10) /* a moment before its end */, at(10).boot_usec, 0, true, false);
        assert_true(t->end_usec <= at(11).boot_usec);
        token_unref(t);

        t = granted(10, true, false);
        token_renewed(t, at(9), at(9).boot_usec, 0, true);
        assert_int_equal(t->end_usec, at(10).boot_usec);
        assert_int_equal(next(t, 10), TOKEN_LOGIN);
        token_unref(t);
        (void)state;
}

static void rule_6_root_does_not_end(void **state)
{
        struct token *t = granted(0, false, false);

        assert_int_equal(next(t, 1000000000), TOKEN_WAIT);
        token_granted(t, at(5), at(5).boot_usec, 0, false, false);
        assert_int_equal(next(t, 1000000000), TOKEN_WAIT);
        assert_true(token_alive(t, at(1000000000)));
        t->dead = true;
        assert_int_equal(next(t, 1), TOKEN_LOGIN);
        token_unref(t);
        (void)state;
}

/* A token from a file is met in the middle of its life: the longest life seen is what the cap is measured by. */
static void rule_6_cap_is_noticed_though_the_first_life_was_short(void **state)
{
        struct token *t = granted(10, true, false);

        token_renewed(t, at(6), at(6).boot_usec, 3600 * S, true);
        token_renewed(t, at(2400), at(2400).boot_usec, 2000 * S, true);
        assert_false(token_is_extendable(t));
        token_renewed(t, at(3067), at(3067).boot_usec, 1333 * S, true);
        assert_int_equal(next(t, 2400 + 1334), TOKEN_LOGIN);
        token_unref(t);
        (void)state;
}

static void rule_6_lowered_ttl_is_not_max_ttl(void **state)
{
        struct token *t = granted(1000, true, false);

        token_renewed(t, at(650), at(650).boot_usec, 600 * S, true);
        token_renewed(t, at(850), at(850).boot_usec, 600 * S, true);
        assert_true(token_is_extendable(t));
        assert_int_equal(next(t, 850 + 389), TOKEN_WAIT);
        assert_int_equal(next(t, 850 + 390), TOKEN_RENEW);
        token_renewed(t, at(1240), at(1240).boot_usec, 600 * S, true);
        assert_true(token_is_extendable(t));
        token_unref(t);
        (void)state;
}

static void rule_6_renewals_at_max_ttl_are_few_and_do_not_delay_the_login(void **state)
{
        struct token *t = granted(1000, true, false);
        unsigned renewals = 0;

        for (uint64_t s = 650; s < 1250; s++) {
                if (next(t, s) == TOKEN_RENEW) {
                        token_renewed(t, at(s), at(s).boot_usec, (1250 - s) * S, true);
                        renewals++;
                }
                assert_int_equal(next(t, s), s < 650 + 390 ? TOKEN_WAIT : TOKEN_LOGIN);
        }
        assert_in_range(renewals, 4, 8);
        token_unref(t);
        (void)state;
}

static void rule_6_overdue_login_at_max_ttl_is_spread_after_an_outage(void **state)
{
        struct token *t = granted(1000, true, false);

        token_renewed(t, at(650), at(650).boot_usec, 900 * S, true);
        token_vault_back(t, at(1300), 600 * S);
        assert_int_equal(next(t, 1301), TOKEN_WAIT);
        token_unref(t);
        (void)state;
}

int main(void)
{
        const struct CMUnitTest tests[] = {
                cmocka_unit_test(rule_6_renewed_like_a_lease),
                cmocka_unit_test(rule_6_last_life_is_not_used_up),
                cmocka_unit_test(rule_6_look_up_of_a_last_life_starts_none),
                cmocka_unit_test(rule_6_look_up_leaves_a_renewal_where_it_was),
                cmocka_unit_test(rule_6_look_up_that_finds_an_earlier_end_moves_the_renewal),
                cmocka_unit_test(rule_6_token_renewed_by_somebody_else_has_a_new_life),
                cmocka_unit_test(rule_6_failing_renewals_lead_to_a_login_in_the_last_tenth),
                cmocka_unit_test(rule_6_failing_renewals_are_apart),
                cmocka_unit_test(rule_6_overdue_token_work_is_spread),
                cmocka_unit_test(rule_6_refused_renewal_is_retried_before_the_login),
                cmocka_unit_test(rule_6_no_seconds_left_is_not_for_ever),
                cmocka_unit_test(rule_6_root_does_not_end),
                cmocka_unit_test(rule_6_cap_is_noticed_though_the_first_life_was_short),
                cmocka_unit_test(rule_6_lowered_ttl_is_not_max_ttl),
                cmocka_unit_test(rule_6_renewals_at_max_ttl_are_few_and_do_not_delay_the_login),
                cmocka_unit_test(rule_6_overdue_login_at_max_ttl_is_spread_after_an_outage),
        };

        return cmocka_run_group_tests(tests, NULL, NULL);
}
