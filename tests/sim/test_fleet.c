/*
 * tests/sim/test_fleet.c: what thousands of agents ask of one Vault, and that chance spreads it (docs/SCALE.md). With arguments it prints one
 * scene: test_fleet SCENE AGENTS jitter|none. A line a minute: seconds since the event, requests a second, the highest rate over 10 s in it, probes a second.
 * The last line has the number of leases that were lost, and that of the lookups which confirmed a lease's end.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "tests/sim/support_fleet.h"

#define HOUR   3600.0
#define SETTLE (26 * HOUR) /* all have started, and leases have been replaced at their max_ttl */
#define OUTAGE 600.0
#define SMALL  500

static void seal(struct fleet *f)
{
        fleet_away(f, true);
        fleet_run_to(f, SETTLE + OUTAGE);
        fleet_away(f, false);
}

static void seal_for_long(struct fleet *f)
{
        fleet_away(f, true);
        fleet_run_to(f, SETTLE + 2 * OUTAGE);
        fleet_away(f, false);
}

static void deploy_in_a_minute(struct fleet *f)
{
        fleet_restart(f, 60);
}

static void deploy_in_twenty_minutes(struct fleet *f)
{
        fleet_restart(f, 1200);
}

static const struct scene {
        const char *name;
        void (*happen)(struct fleet *f);
        double at_s, until_s;
        double start_s;
        double token_max_s;
        bool token_batch;
        unsigned certificates; /* Each agent has these in addition to its leases. */
        bool has_exec, is_untold;
} scenes[] = {
        {"steady", NULL, SETTLE, SETTLE + 4 * HOUR, 24 * HOUR, 0, false, 0, false, false},
        {"outage", seal, SETTLE, SETTLE + 4 * HOUR, 24 * HOUR, 0, false, 0, false, false},
        {"long-outage", seal_for_long, SETTLE, SETTLE + 4 * HOUR, 24 * HOUR, 0, false, 0, false, false},
        {"deploy", deploy_in_a_minute, SETTLE, SETTLE + 4 * HOUR, 24 * HOUR, 0, false, 0, false, false},
        {"slow-deploy", deploy_in_twenty_minutes, SETTLE, SETTLE + 4 * HOUR, 24 * HOUR, 0, false, 0, false, false},
        {"revoked", fleet_revoke_leases, SETTLE, SETTLE + 4 * HOUR, 24 * HOUR, 0, false, 0, false, false},
        {"lease-max", NULL, 22 * HOUR, 26 * HOUR, 60, 0, false, 0, false, false},
        {"lease-expiry", NULL, 22 * HOUR, 26 * HOUR, 60, 0, false, 0, false, true},
        {"token-max", NULL, 5 * HOUR, 9 * HOUR, 60, 8 * HOUR, false, 0, false, false},
        {"batch", NULL, 0.25 * HOUR, 4.25 * HOUR, 60, 0, true, 0, false, false},
        {"certificates", deploy_in_a_minute, SETTLE, SETTLE + 4 * HOUR, 24 * HOUR, 0, false, 3, false, false},
        {"exec", NULL, SETTLE, SETTLE + 4 * HOUR, 24 * HOUR, 0, false, 0, true, false},
};

static const struct scene *find(const char *name)
{
        for (size_t i = 0; i < sizeof(scenes) / sizeof(scenes[0]); i++)
                if (strcmp(scenes[i].name, name) == 0)
                        return &scenes[i];
        return NULL;
}

static struct fleet *run(const struct scene *s, unsigned agents, bool no_jitter)
{
        struct fleet *f = fleet_new(.agents = agents, .secrets = 3 + s->certificates, .certificates = s->certificates,
                                    .certificate_s = 24 * HOUR, .lease_s = HOUR, .max_s = 24 * HOUR, .token_s = HOUR,
                                    .token_max_s = s->token_max_s, .token_batch = s->token_batch, .start_s = s->start_s,
                                    .seconds = s->until_s, .has_exec = s->has_exec, .is_untold = s->is_untold,
                                    .no_jitter = no_jitter);

        fleet_run_to(f, s->at_s);
        if (s->happen)
                s->happen(f);
        fleet_run_to(f, s->until_s);
        return f;
}

static int print_scene(const char *name, unsigned agents, bool no_jitter)
{
        const struct scene *s = find(name);
        struct fleet *f;

        if (!s || agents == 0)
                return 2;
        f = run(s, agents, no_jitter);
        for (double at = s->at_s; at < s->until_s; at += 60)
                printf("%.0f %.1f %.1f %.1f\n", at - s->at_s, fleet_rate(f, at, at + 60),
                       fleet_peak(f, at, at + 60, 10), fleet_asked(f, FLEET_PROBE, at, at + 60) / 60.0);
        printf("lost %u confirmed %u\n", fleet_lost(f), fleet_asked(f, FLEET_CONFIRM, s->at_s, s->until_s));
        fleet_free(f);
        return 0;
}

/* --- tests: rates over a minute, in units of the steady one --- */

static double steady(void)
{
        static double rate;
        struct fleet *f;

        if (rate > 0)
                return rate;
        f = run(find("steady"), SMALL, false);
        rate = fleet_rate(f, SETTLE, SETTLE + 4 * HOUR);
        assert_true(fleet_peak(f, SETTLE, SETTLE + 4 * HOUR, 60) < 2 * rate);
        assert_true(fleet_nothing_s(f) == 0);
        fleet_free(f);
        return rate;
}

static double peak(const char *name, double after_s, bool no_jitter)
{
        const struct scene *s = find(name);
        struct fleet *f = run(s, SMALL, no_jitter);
        double rate = fleet_peak(f, s->at_s + after_s, s->until_s, 60) / steady();

        fleet_free(f);
        return rate;
}

static void fleet_asks_evenly(void **state)
{
        double each = steady() / SMALL * HOUR; /* one token and three leases, renewed and looked up */

        assert_true(each > 13 && each < 17);
        (void)state;
}

/* Pacing must not cost a lease: what is lost has expired before the first probe that an urgent agent sends. */
static void end_of_an_outage_has_no_peak_and_costs_no_lease(void **state)
{
        enum { AGENTS = 2000 };
        const double end_s = SETTLE + OUTAGE;
        const struct scene *s = find("outage");
        struct fleet *f = fleet_new(.agents = AGENTS, .secrets = 3, .lease_s = HOUR, .max_s = 24 * HOUR,
                                    .token_s = HOUR, .start_s = s->start_s, .seconds = s->until_s);
        unsigned lost;

        fleet_run_to(f, SETTLE);
        s->happen(f);
        assert_true(fleet_asked(f, FLEET_PROBE, end_s - 60, end_s) < AGENTS * 60 / 20);
        fleet_run_to(f, end_s + 2.1);
        lost = fleet_lost(f);
        fleet_run_to(f, s->until_s);
        assert_int_equal(fleet_lost(f), lost);
        assert_true(fleet_peak(f, end_s, s->until_s, 30) < 3 * steady() * AGENTS / SMALL);
        fleet_free(f);
        (void)state;
}

static void slow_deploy_has_no_peak(void **state)
{
        assert_true(peak("slow-deploy", 0, false) < 2.5);
        (void)state;
}

/* Without chance all that a deploy began in one minute is done in one minute for ever. */
static void deploy_fades(void **state)
{
        assert_true(peak("deploy", 120, false) < 4);
        assert_true(peak("deploy", 120, true) > 10);
        (void)state;
}

static void revoked_leases_are_replaced_without_a_rush(void **state)
{
        assert_true(peak("revoked", 0, false) < 3);
        (void)state;
}

static void what_ends_together_is_replaced_apart(void **state)
{
        assert_true(peak("lease-max", 0, false) < 3.5);
        assert_true(peak("lease-max", 0, true) > 10);
        assert_true(peak("token-max", 0, false) < 8);
        assert_true(peak("token-max", 0, true) > 20);
        assert_true(peak("batch", 0, false) < 9);
        (void)state;
}

/* Certificates that were issued in the same minute are looked up evenly from the first hour on. */
static void certificates_are_looked_up_hourly_and_apart(void **state)
{
        const struct scene *s = find("certificates");
        const unsigned hourly = SMALL * s->certificates;
        struct fleet *f = run(s, SMALL, false);

        assert_in_range(fleet_asked(f, FLEET_SERIAL, SETTLE, SETTLE + 4 * HOUR), 3.9 * hourly, 4 * hourly);
        for (unsigned minute = 0; minute < 4 * 60; minute++)
                assert_true(fleet_asked(f, FLEET_SERIAL, SETTLE + 60 * minute, SETTLE + 60 * (minute + 1)) <
                            2 * hourly / 60);
        assert_int_equal(fleet_lost(f), 0);
        fleet_free(f);
        (void)state;
}

static void lease_under_exec_costs_one_lookup_a_minute(void **state)
{
        enum { AGENTS = 50 };
        struct fleet *f = run(find("exec"), AGENTS, false);
        double more = fleet_rate(f, SETTLE, SETTLE + 4 * HOUR) / AGENTS - steady() / SMALL;

        assert_true(more * HOUR > 50 && more * HOUR < 60);
        assert_int_equal(fleet_lost(f), 0);
        fleet_free(f);
        (void)state;
}

int main(int argc, char **argv)
{
        const struct CMUnitTest tests[] = {
                cmocka_unit_test(fleet_asks_evenly),
                cmocka_unit_test(end_of_an_outage_has_no_peak_and_costs_no_lease),
                cmocka_unit_test(slow_deploy_has_no_peak),
                cmocka_unit_test(deploy_fades),
                cmocka_unit_test(revoked_leases_are_replaced_without_a_rush),
                cmocka_unit_test(what_ends_together_is_replaced_apart),
                cmocka_unit_test(certificates_are_looked_up_hourly_and_apart),
                cmocka_unit_test(lease_under_exec_costs_one_lookup_a_minute),
        };

        if (argc == 4)
                return print_scene(argv[1], (unsigned)atoi(argv[2]), strcmp(argv[3], "none") == 0);
        return cmocka_run_group_tests(tests, NULL, NULL);
}
