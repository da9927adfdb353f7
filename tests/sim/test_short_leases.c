/* Leases of a few seconds. A real-time test of them would fail whenever the machine stalls, so they run on the simulated clock. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "tests/sim/support_sim.h"

#define RUN_S 600.0
#define SEEDS 3

/* Runs a healthy Vault for RUN_S, and checks that a valid version is available throughout. */
static struct sim *run_without_a_gap(double lease_s, double max_s, unsigned seed)
{
        struct sim *s =
                sim_new_(&(struct sim_options){.lease_s = lease_s, .max_s = max_s, .token_ttl_s = 3600, .seed = seed});

        sim_run_to(s, 0.5);
        s->nothing_s = 0;
        sim_run_to(s, RUN_S);
        sim_check(s, s->nothing_s == 0);
        sim_check(s, sim_count(s, LIFE_LOSE) == 0);
        return s;
}

static void short_lease_is_renewed_and_never_replaced(void **state)
{
        for (unsigned lease_s = 2; lease_s <= 5; lease_s++)
                for (unsigned seed = 0; seed < SEEDS; seed++) {
                        struct sim *s = run_without_a_gap(lease_s, 3600, seed);

                        sim_check(s, sim_count(s, SIM_MINT) == 1);
                        sim_check(s, sim_count(s, SIM_RENEW) >= RUN_S / (0.71 * lease_s));
                        sim_check(s, sim_count(s, SIM_RENEW) <= RUN_S / (0.59 * lease_s));
                        sim_free(s);
                }
        (void)state;
}

/* A lease of 5 s, capped at 10 s, is replaced when its grace period (1 s) and a tenth of its TTL are left: every 8.5 s. */
static void capped_short_lease_is_replaced_and_revoked_in_time(void **state)
{
        for (unsigned seed = 0; seed < SEEDS; seed++) {
                struct sim *s = run_without_a_gap(5, 10, seed);

                sim_check(s, sim_count(s, SIM_MINT) >= RUN_S / 9);
                sim_check(s, sim_count(s, SIM_MINT) <= RUN_S / 8);
                sim_check(s, sim_count(s, SIM_REVOKE) + 2 >= sim_count(s, SIM_MINT));
                sim_free(s);
        }
        (void)state;
}

int main(void)
{
        const struct CMUnitTest tests[] = {
                cmocka_unit_test(short_lease_is_renewed_and_never_replaced),
                cmocka_unit_test(capped_short_lease_is_replaced_and_revoked_in_time),
        };

        return cmocka_run_group_tests(tests, NULL, NULL);
}
