/* tests/unit/agent/rules/test_life.c: the rules around a save, which takes no time in the simulations. */
#include "agent/rules/life.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#define GRACE_S 30

static struct bucket bucket;
static struct life life;

static struct instant at(uint64_t seconds)
{
        return (struct instant){.boot_usec = (1000 + seconds) * USEC_PER_SEC, .wall_usec = 1, .random = 0.5};
}

static void begin_mint(void)
{
        const struct life_action action = life_next(&life, at(0));

        assert_int_equal(action.step, LIFE_MINT);
        life_begin(&life, at(0), &action);
}

static void finish_mint(const char *id)
{
        const struct lease_grant grant = {
                .id = id, .asked_usec = at(0).boot_usec, .duration_usec = 3600 * USEC_PER_SEC, .renewable = true};

        life_on_content(&life, at(0), &grant);
}

static int begin_rotation(void **state)
{
        const struct life_config config = {.grace_usec = GRACE_S * USEC_PER_SEC};

        bucket_init(&bucket, 3, at(0).boot_usec);
        life_init(&life, &config, KIND_DYNAMIC, &bucket, 0);
        begin_mint();
        finish_mint("old");
        life_on_request(&life, at(0));
        life_wish(&life, LIFE_WHY_ROTATE, 0);
        begin_mint();
        (void)state;
        return 0;
}

static int end_life(void **state)
{
        life_done(&life);
        (void)state;
        return 0;
}

/* The keeper saves this, so that a crash during the request does not lose the rotation. */
static void rule_10_rotation_stays_pending_until_its_response(void **state)
{
        assert_int_equal(life_open_wish(&life), LIFE_WHY_ROTATE);
        finish_mint("new");
        assert_int_equal(life_open_wish(&life), LIFE_WHY_NONE);
        (void)state;
}

/* No reader can switch to the new version before it is saved and published. */
static void rule_3_grace_period_does_not_run_during_a_save(void **state)
{
        const uint64_t save_s = 20;

        finish_mint("new");
        life_put_off(&life, save_s * USEC_PER_SEC);
        assert_int_equal(life_next(&life, at(save_s + GRACE_S - 1)).step, LIFE_WAIT);
        assert_int_equal(life_next(&life, at(save_s + GRACE_S)).step, LIFE_REVOKE);
        (void)state;
}

int main(void)
{
        const struct CMUnitTest tests[] = {
                cmocka_unit_test_setup_teardown(rule_10_rotation_stays_pending_until_its_response, begin_rotation,
                                                end_life),
                cmocka_unit_test_setup_teardown(rule_3_grace_period_does_not_run_during_a_save, begin_rotation,
                                                end_life),
        };

        return cmocka_run_group_tests(tests, NULL, NULL);
}
