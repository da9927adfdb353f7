/* tests/sim/test_outage.c: the pace of the whole agent during and after an outage (LEASES.md, rule 4). */
#include <setjmp.h>
#include <signal.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#include "agent/store/store.h"
#include "common/mem.h"
#include "tests/sim/world.h"

#define DB    "database/creds/notes"
#define KV    "kv/notes/dbinfo"
#define RENEW "sys/leases/renew"
#define THREE "http://127.0.0.1:1,http://127.0.0.1:2,http://127.0.0.1:3"
#define DAY   86400

/* The KV secret is read every minute, so the agent notices an outage that soon. */
static void start_and_seal(const char *more)
{
        cleanup_free char *text =
                mem_printf("secret \"kv\" { path = \"" KV "\"  refresh = \"1m\"  allow { user = 1 } }\n"
                           "listener \"unix\" { address = \"%s/agent.sock\" }\n%s",
                           world.dir, more);

        world_config(text);
        world_start();
        world_run_to(10);
        assert_non_null(world_served("kv"));
        world.sealed = true;
}

#define DB_BLOCK "secret \"db\" { path = \"" DB "\"  allow { user = 1 } }\n"

static unsigned probes_in(double seconds)
{
        unsigned before = world.probes;

        world_run_for(seconds);
        return world.probes - before;
}

/* Stops just after a probe, when the next slow one is furthest away. */
static void run_to_next_probe(void)
{
        while (probes_in(0.5) == 0)
                assert_true(world.now_s < DAY);
        world_run_for(0.5);
}

static void assert_speeds_up_at(double seconds)
{
        world_run_to(seconds - 300);
        assert_in_range(probes_in(295), 9, 11);
        world_run_to(seconds);
        assert_in_range(probes_in(20), 9, 11);
}

static void rule_4_probe_speeds_up_a_minute_before_the_last_tenth_of_a_lease(void **state)
{
        world.token_s = DAY;
        start_and_seal(DB_BLOCK);
        assert_speeds_up_at(3600 - 360 - 60);
        world_run_to(3595);
        world.sealed = false;
        world_run_to(3700);
        assert_int_equal(world.leases, 1);
        assert_int_equal(world_live(), 1);
        (void)state;
}

static void rule_4_probe_speeds_up_for_the_token(void **state)
{
        world.token_s = 1000;
        start_and_seal("");
        assert_speeds_up_at(1000 - 100 - 60);
        (void)state;
}

static void rule_4_probe_speeds_up_when_a_static_role_rotates(void **state)
{
        world.rotation_s = world.now_s + 1000;
        start_and_seal("secret \"role\" { path = \"database/static-creds/fixed\"  allow { user = 1 } }\n");
        assert_speeds_up_at(1000);
        (void)state;
}

static void rule_4_end_of_a_short_outage_is_noticed_soon(void **state)
{
        unsigned reads;

        start_and_seal("");
        run_to_next_probe();
        world_run_for(12);
        reads = world_asked(KV);
        world.sealed = false;
        world_run_for(3.5);
        assert_int_equal(world_asked(KV), reads + 1);
        (void)state;
}

static void rule_4_operator_or_consumer_does_not_wait_for_a_slow_probe(void **state)
{
        enum { ROTATE, REJECT, RELOAD, WAYS };

        for (int way = ROTATE; way < WAYS; way++) {
                unsigned reads;

                world_teardown(state);
                world_setup(state);
                start_and_seal("on_hup = \"reload\"\n" DB_BLOCK);
                world_run_to(600);
                run_to_next_probe();
                reads = world_asked(KV);
                world.sealed = false;
                assert_int_equal(probes_in(5), 0);
                if (way == ROTATE)
                        world_rotate("db");
                else if (way == REJECT)
                        world_reject("db");
                else
                        world_signal(SIGHUP);
                world_run_for(0.5);
                assert_int_equal(world_asked(KV), reads + 1);
                assert_int_equal(world.leases, way == ROTATE ? 2 : 1);
        }
}

static void rule_4_pending_rotation_keeps_the_probe_fast_until_the_outage_ends(void **state)
{
        start_and_seal(DB_BLOCK);
        world_run_to(300);
        world_rotate("db");
        world_run_to(600);
        assert_in_range(probes_in(60), 29, 31);
        world.sealed = false;
        world_run_to(700);
        world.sealed = true;
        world_run_to(1000);
        assert_in_range(probes_in(60), 2, 3);
        (void)state;
}

static void rule_4_shutdown_revokes_at_whichever_node_has_recovered(void **state)
{
        for (unsigned node = 1; node <= 3; node++) {
                world_teardown(state);
                world_setup(state);
                world.address = THREE;
                start_and_seal("on_stop = \"revoke\"\n" DB_BLOCK);
                world_run_to(600);
                run_to_next_probe();
                world.sealed = false;
                for (unsigned i = 1; i <= 3; i++)
                        world.node[i].away = i != node;
                world_signal(SIGTERM);
                world_run_for(1);
                assert_false(world.running);
                assert_int_equal(world_live(), 0);
        }
}

static void rule_4_shutdown_does_not_wait_for_a_sealed_vault(void **state)
{
        start_and_seal("on_stop = \"revoke\"\n" DB_BLOCK);
        world_run_to(600);
        world_signal(SIGTERM);
        world_run_for(0.5);
        assert_false(world.running);
        assert_int_equal(world_live(), 1);
        (void)state;
}

/* The lease is due by 2520 s and its last tenth begins at 3240 s. The probe finds Vault by 2630 s. */
static void rule_4_overdue_renewal_waits_for_up_to_half_of_its_slack(void **state)
{
        unsigned early = 0;

        for (unsigned seed = 1; seed <= 20; seed++) {
                world_teardown(state);
                world_setup(state);
                world.random += seed * UINT64_C(0x9e3779b97f4a7c15);
                world.token_s = DAY;
                start_and_seal(DB_BLOCK);
                world_run_to(2600);
                world.sealed = false;
                world_run_to(2770);
                early += world_asked(RENEW);
                world_run_to((2630 + 3240) / 2.0 + 1);
                assert_int_equal(world_asked(RENEW), 1);
                assert_false(world_served("db")->stale);
        }
        assert_in_range(early, 3, 17);
}

int main(void)
{
        const struct CMUnitTest tests[] = {
                cmocka_unit_test_setup_teardown(rule_4_probe_speeds_up_a_minute_before_the_last_tenth_of_a_lease,
                                                world_setup, world_teardown),
                cmocka_unit_test_setup_teardown(rule_4_probe_speeds_up_for_the_token, world_setup, world_teardown),
                cmocka_unit_test_setup_teardown(rule_4_probe_speeds_up_when_a_static_role_rotates, world_setup,
                                                world_teardown),
                cmocka_unit_test_setup_teardown(rule_4_end_of_a_short_outage_is_noticed_soon, world_setup,
                                                world_teardown),
                cmocka_unit_test_setup_teardown(rule_4_operator_or_consumer_does_not_wait_for_a_slow_probe, world_setup,
                                                world_teardown),
                cmocka_unit_test_setup_teardown(rule_4_pending_rotation_keeps_the_probe_fast_until_the_outage_ends,
                                                world_setup, world_teardown),
                cmocka_unit_test_setup_teardown(rule_4_shutdown_revokes_at_whichever_node_has_recovered, world_setup,
                                                world_teardown),
                cmocka_unit_test_setup_teardown(rule_4_shutdown_does_not_wait_for_a_sealed_vault, world_setup,
                                                world_teardown),
                cmocka_unit_test_setup_teardown(rule_4_overdue_renewal_waits_for_up_to_half_of_its_slack, world_setup,
                                                world_teardown),
        };

        return cmocka_run_group_tests(tests, NULL, NULL);
}
