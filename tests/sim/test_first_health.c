/* tests/sim/test_first_health.c: which files health waits for at a start (LEASES.md, rule 10). */
#include "tests/sim/world.h"
#include "tests/sim/world_outputs.h"

static void record_health(struct store_secret *s, enum store_change change, void *arg)
{
        const char **status = arg;

        (void)s;
        if (change == STORE_NEW)
                *status = health();
}

/* Return: the health at the moment when the secret has arrived, and the template "out" is queued but not written. */
static const char *health_before_the_write(const char *config)
{
        const char *status = "(not recorded)";

        world_at(DB)->back_s = 1.5;
        configure(config);
        store_subscribe(world_store(), record_health, &status);
        world_run_for(5);
        store_unsubscribe(world_store(), record_health, &status);
        assert_file("out", "u1");
        assert_string_equal(health(), "ok");
        return status;
}

static void rule_10_required_template_delays_health(void **state)
{
        assert_string_equal(health_before_the_write(SECRET(FILE_BLOCK("db")) TEMPLATE("out", USER, "")), "starting");
        (void)state;
}

static void rule_10_optional_template_does_not_delay_health(void **state)
{
        assert_string_equal(
                health_before_the_write(SECRET(FILE_BLOCK("db")) TEMPLATE("out", USER, "required = false\n")), "ok");
        (void)state;
}

static void rule_10_file_of_a_denied_optional_secret_does_not_delay_health(void **state)
{
        world_at(DB)->status = 403;
        configure(SECRET(FILE_BLOCK("db") "required = false\n") TEMPLATE("out", KV, ""));
        assert_string_equal(health(), "degraded");
        (void)state;
}

#define T(test) cmocka_unit_test_setup_teardown(test, world_setup, world_teardown)

int main(void)
{
        const struct CMUnitTest tests[] = {
                T(rule_10_required_template_delays_health),
                T(rule_10_optional_template_does_not_delay_health),
                T(rule_10_file_of_a_denied_optional_secret_does_not_delay_health),
        };

        return cmocka_run_group_tests(tests, NULL, NULL);
}
