/* tests/sim/test_num_retries.c: how many failed reads a template survives in an agent that may give up. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>

#include <cmocka.h>

#include "common/mem.h"
#include "tests/sim/world.h"

/* Returns the exit code of a one-shot run whose first reads fail. */
static int run(int num_retries, unsigned failures)
{
        cleanup_free char *block = mem_printf(
                "template { destination = \"%s/out\" contents = \"{{ with secret \\\"kv/app\\\" }}x{{ end }}\" }\n",
                world.dir);
        cleanup_free char *plain = NULL, *config = NULL;

        world.exit_after_auth = true;
        world_at("kv/app")->status = 404;
        world_at("kv/app")->back_s = 2; /* The agent evaluates its templates once a second. */
        world_config(block);
        plain = world_read("agent.hcl");
        config = mem_printf("vault { retry { num_retries = %d } %s", num_retries, plain + strlen("vault {"));
        world_file("agent.hcl", config);
        world_start();
        for (int second = 0; second < 200 && world.running; second++) {
                world_run_for(1);
                if (world_asked("kv/app") == failures)
                        world_at("kv/app")->status = 0;
        }
        assert_false(world.running);
        return world.exit_code;
}

static void last_retry_may_succeed(void **state)
{
        assert_int_equal(run(2, 2), 0);
        (void)state;
}

static void agent_gives_up_when_the_last_retry_fails(void **state)
{
        assert_int_equal(run(2, 3), 1);
        (void)state;
}

static void minus_one_means_no_retry(void **state)
{
        assert_int_equal(run(-1, 1), 1);
        (void)state;
}

static void zero_means_the_default(void **state)
{
        assert_int_equal(run(0, 3), 0);
        (void)state;
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, world_setup, world_teardown)

int main(void)
{
        const struct CMUnitTest tests[] = {
                TEST(last_retry_may_succeed),
                TEST(agent_gives_up_when_the_last_retry_fails),
                TEST(minus_one_means_no_retry),
                TEST(zero_means_the_default),
        };

        return cmocka_run_group_tests(tests, NULL, NULL);
}
