/* tests/sim/test_refused_writes.c: a write that would destroy something is never sent, and the refusal ends with its cause. */
#include <setjmp.h>
#include <signal.h>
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

static void configure_template(const char *function)
{
        cleanup_free char *text = mem_printf("on_hup = \"reload\"\ntemplate { destination = \"%s/out\"\n"
                                             "contents = \"{{ %s \\\"kv/app\\\" \\\"a=b\\\" }}\" }\n",
                                             world.dir, function);

        world_config(text);
}

static void refusal_ends_when_a_reload_changes_only_the_function(void **state)
{
        (void)state;
        configure_template("pkiCert");
        world_start();
        world_run_for(60);
        assert_int_equal(world_asked("kv/app"), 0);
        configure_template("secret");
        world_signal(SIGHUP);
        world_run_for(LONGEST_BACKOFF_S);
        assert_true(world_asked("kv/app") > 0);
}

static void assert_one_shot_run_fails_at_once(void)
{
        world.exit_after_auth = true;
        world_start();
        world_run_for(3);
        assert_false(world.running);
        assert_int_equal(world.exit_code, 1);
        assert_int_equal(world_asked("kv/app"), 0);
}

static void one_shot_run_does_not_retry_a_refused_template(void **state)
{
        (void)state;
        configure_template("pkiCert");
        assert_one_shot_run_fails_at_once();
}

static void one_shot_run_does_not_retry_a_refused_block(void **state)
{
        (void)state;
        configure_block("kv/app");
        assert_one_shot_run_fails_at_once();
}

#define T(test) cmocka_unit_test_setup_teardown(test, world_setup, world_teardown)

int main(void)
{
        const struct CMUnitTest tests[] = {
                T(refusal_ends_when_another_engine_replaces_kv),
                T(spelling_decides_only_while_the_mount_is_hidden),
                T(refusal_ends_when_a_reload_changes_only_the_function),
                T(one_shot_run_does_not_retry_a_refused_template),
                T(one_shot_run_does_not_retry_a_refused_block),
        };

        return cmocka_run_group_tests(tests, NULL, NULL);
}
