/* tests/sim/test_lease_threshold.c: lease_renewal_threshold decides when a template's non-renewable lease is replaced. */
#include <setjmp.h>
#include <signal.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#include "agent/render/render_config.h"
#include "common/mem.h"
#include "tests/sim/world.h"

static void configure(const char *setting)
{
        cleanup_free char *text =
                mem_printf("on_hup = \"reload\"\ntemplate_config { %s }\n"
                           "template { contents = \"{{ (secret \\\"database/creds/notes\\\").LeaseID }}\"\n"
                           " destination = \"%s/out\" perms = \"0600\" }\n",
                           setting, world.dir);

        world_config(text);
}

static void start(const char *setting, bool is_renewable)
{
        world.lease_s = 1000;
        world.max_s = world.token_s = world.token_max_s = 100000;
        world.leases_not_renewable = !is_renewable;
        configure(setting);
        world_start();
}

static void assert_replaced_between(double from_s, double to_s)
{
        world_run_to(from_s);
        assert_int_equal(world.leases, 1);
        world_run_to(to_s);
        assert_int_equal(world.leases, 2);
}

static void lease_is_replaced_before_the_threshold(void **state)
{
        (void)state;
        start("lease_renewal_threshold = 0.45", false);
        assert_replaced_between(349, 451);
}

static void high_threshold_leaves_time_for_the_replacement(void **state)
{
        (void)state;
        start("lease_renewal_threshold = 1", false);
        assert_replaced_between(699, 901);
}

static void reload_applies_the_threshold(void **state)
{
        (void)state;
        start("", false);
        world_run_to(10);
        configure("lease_renewal_threshold = 0.18");
        world_signal(SIGHUP);
        assert_replaced_between(139, 181);
}

static void renewable_lease_is_not_affected(void **state)
{
        (void)state;
        start("lease_renewal_threshold = 0.45", true);
        world_run_to(5000);
        assert_int_equal(world.leases, 1);
        assert_int_equal(world_live(), 1);
}

static float renew_at_with(const char *settings)
{
        cleanup_free char *path = mem_printf("%s/agent.hcl", world.dir);
        struct config_findings findings;
        const struct renders_config *templates;
        struct config *config;
        float renew_at;

        configure(settings);
        config = config_load((const char *const[]){path}, 1, CONFIG_SYNTAX, &findings);
        assert_non_null(config);
        templates = config_part(config, &render_part);
        renew_at = templates->items[0].renew_at;
        config_findings_done(&findings);
        config_free(config);
        return renew_at;
}

static void threshold_is_the_default_of_renew_at(void **state)
{
        (void)state;
        assert_true(renew_at_with("lease_renewal_threshold = 0.5") == 0.5F);
        assert_true(renew_at_with("lease_renewal_threshold = 0.5 renew_at = 0.25") == 0.25F);
}

int main(void)
{
        const struct CMUnitTest tests[] = {
                cmocka_unit_test_setup_teardown(lease_is_replaced_before_the_threshold, world_setup, world_teardown),
                cmocka_unit_test_setup_teardown(high_threshold_leaves_time_for_the_replacement, world_setup,
                                                world_teardown),
                cmocka_unit_test_setup_teardown(reload_applies_the_threshold, world_setup, world_teardown),
                cmocka_unit_test_setup_teardown(renewable_lease_is_not_affected, world_setup, world_teardown),
                cmocka_unit_test_setup_teardown(threshold_is_the_default_of_renew_at, world_setup, world_teardown),
        };

        return cmocka_run_group_tests_name("lease_threshold", tests, NULL, NULL);
}
