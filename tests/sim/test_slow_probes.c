/* tests/sim/test_slow_probes.c: a node that is too slow for the health probe, but can serve requests (LEASES.md, rule 4). */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#include "common/mem.h"
#include "tests/sim/world.h"

#define HEALTH "sys/health"

static void start(void)
{
        cleanup_free char *block =
                mem_printf("secret \"db\" { path = \"database/creds/notes\" file \"%s/db\" { } }\n", world.dir);

        world_config(block);
        world_start();
}

static void outage_ends_although_the_node_is_slower_than_the_probe(void **state)
{
        world.sealed = true;
        start();
        world_run_for(5);
        world_at(HEALTH)->back_s = 20;
        world.sealed = false;
        world_run_for(30);
        assert_non_null(world_served("db"));
        (void)state;
}

static void slow_node_is_used_while_the_other_one_hangs(void **state)
{
        world.address = "http://127.0.0.1:1,http://127.0.0.1:2";
        world.node[1].hangs = true;
        world.node[2].away = true;
        start();
        world_run_for(70);
        world_at(HEALTH)->back_s = 8;
        world.node[2].away = false;
        world_run_for(20);
        assert_non_null(world_served("db"));
        (void)state;
}

static void unanswered_probe_does_not_delay_the_recovery_of_a_hung_node(void **state)
{
        world.node[1].hangs = true;
        start();
        world_run_for(70);
        world.node[1].hangs = false;
        world_run_for(5);
        assert_non_null(world_served("db"));
        (void)state;
}

int main(void)
{
#define TEST(name) cmocka_unit_test_setup_teardown(name, world_setup, world_teardown)
        const struct CMUnitTest tests[] = {
                TEST(outage_ends_although_the_node_is_slower_than_the_probe),
                TEST(slow_node_is_used_while_the_other_one_hangs),
                TEST(unanswered_probe_does_not_delay_the_recovery_of_a_hung_node),
        };

        return cmocka_run_group_tests(tests, NULL, NULL);
}
