/* tests/sim/test_lagging_standby.c: a standby that has not caught up responds with 412, which is a warning only if it is repeated. */
#include "common/log.h"
#include "tests/sim/world.h"
#include "tests/sim/world_outputs.h"

static unsigned warnings;

static int count_warning(const char *line, size_t len)
{
        warnings += memmem(line, len, "try in", strlen("try in")) != NULL;
        return 0;
}

/* Runs until the path has failed that many times, and has then been requested again. */
static unsigned warnings_after(const char *path, int status, unsigned times)
{
        struct world_path *p = world_at(path);
        unsigned asked = p->asked;

        p->status = status;
        p->error = "required index state not present";
        p->times = times;
        warnings = 0;
        while (p->asked <= asked + times) {
                assert_true(world.now_s < 100000);
                world_run_for(1);
        }
        world_run_for(1);
        return warnings;
}

static void assert_only_a_first_412_is_quiet(const char *path)
{
        world.token_max_s = world.max_s = 1000000;
        configure(SECRET(FILE_BLOCK("out")) TEMPLATE("kv", KV, ""));
        log_setup("sim", LOG_LEVEL_WARN, false);
        log_set_copy(count_warning);
        assert_int_equal(warnings_after(path, 412, 1), 0);
        assert_int_equal(warnings_after(path, 412, 3), 2);
        assert_int_equal(warnings_after(path, 412, 1), 0);
        assert_int_equal(warnings_after(path, 500, 1), 1);
        log_set_copy(NULL);
}

static void first_412_of_a_read_is_quiet(void **state)
{
        assert_only_a_first_412_is_quiet("kv/a");
        (void)state;
}

static void first_412_of_a_lease_renewal_is_quiet(void **state)
{
        assert_only_a_first_412_is_quiet("sys/leases/renew");
        (void)state;
}

static void first_412_of_a_token_renewal_is_quiet(void **state)
{
        assert_only_a_first_412_is_quiet("auth/token/renew-self");
        (void)state;
}

#define T(test) cmocka_unit_test_setup_teardown(test, world_setup, world_teardown)

int main(void)
{
        const struct CMUnitTest tests[] = {
                T(first_412_of_a_read_is_quiet),
                T(first_412_of_a_lease_renewal_is_quiet),
                T(first_412_of_a_token_renewal_is_quiet),
        };

        return cmocka_run_group_tests(tests, NULL, NULL);
}
