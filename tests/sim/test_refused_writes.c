/* tests/sim/test_refused_writes.c: a write that would destroy something is never sent, and the refusal ends with its cause. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#include "common/mem.h"
#include "tests/sim/world.h"

#define LONGEST_BACKOFF_S 400

static void configure_block(const char *path)
{
        cleanup_free char *text =
                mem_printf("secret \"x\" { path = \"%s\" parameters { a = 1 } file \"%s/x\" { } }\n", path, world.dir);

        world_config(text);
}

static void refusal_ends_when_another_engine_replaces_kv(void **state)
{
        (void)state;
        world.engine_mount = (struct world_mount){"transit/", "kv", "1"};
        configure_block("transit/random");
        world_start();
        world_run_for(3600);
        assert_int_equal(world_asked("transit/random"), 0);
        assert_in_range(world_asked("sys/internal/ui/mounts/transit/random"), 2, 60);
        world.engine_mount = (struct world_mount){"transit/", "transit", ""};
        world_run_for(LONGEST_BACKOFF_S);
        assert_non_null(world_served("x"));
}

static void spelling_decides_only_while_the_mount_is_hidden(void **state)
{
        (void)state;
        configure_block("secret/compute");
        world_start();
        world_run_for(3600);
        assert_int_equal(world_asked("secret/compute"), 0);
        world.engine_mount = (struct world_mount){"secret/", "some-plugin", ""};
        world_run_for(LONGEST_BACKOFF_S);
        assert_true(world_asked("secret/compute") > 0);
}

#define T(test) cmocka_unit_test_setup_teardown(test, world_setup, world_teardown)

int main(void)
{
        const struct CMUnitTest tests[] = {
                T(refusal_ends_when_another_engine_replaces_kv),
                T(spelling_decides_only_while_the_mount_is_hidden),
        };

        return cmocka_run_group_tests(tests, NULL, NULL);
}
