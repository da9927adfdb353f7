/* tests/sim/test_revoking_stop.c: a stop that revokes leases keeps the templates' files, and warns about them. */
#include "common/log.h"
#include "tests/sim/world.h"
#include "tests/sim/world_outputs.h"
#include "tests/sim/world_runner.h"

#define ON_STOP(value) "on_stop = \"" value "\"\n"

static char named[16]; /* The last letter of each destination that a warning has named. */

static int note_warning(const char *line, size_t len)
{
        static const char text[] = " keeps credentials that on_stop is revoking";
        const char *at = memmem(line, len, text, strlen(text));

        if (at && strlen(named) + 1 < sizeof(named))
                named[strlen(named)] = at[-1];
        return 0;
}

static int setup(void **state)
{
        memset(named, 0, sizeof(named));
        return world_setup(state);
}

static void stop(void)
{
        log_setup("sim", LOG_LEVEL_WARN, false);
        log_set_copy(note_warning);
        world_signal(SIGTERM);
        world_run_for(20);
        log_set_copy(NULL);
        assert_false(world.running);
}

static void each_template_with_a_lease_is_named_once_and_kept(void **state)
{
        configure(ON_STOP("revoke") TEMPLATE("a", USER KV, "") TEMPLATE("b", USER, ""));
        stop();
        assert_int_equal(world_live(), 0);
        assert_true(strcmp(named, "ab") == 0 || strcmp(named, "ba") == 0);
        assert_file("b", "u1");
        world_start();
        world_run_for(5);
        assert_file("b", "u2");
        (void)state;
}

static void auto_warns_only_if_it_revokes(void **state)
{
        configure(ON_STOP("auto") TEMPLATE("a", USER, ""));
        store_count_watcher(world_store(), true);
        stop();
        assert_int_equal(world_live(), 1);
        assert_string_equal(named, "");
        world_start();
        world_run_for(5);
        stop();
        assert_int_equal(world_live(), 0);
        assert_string_equal(named, "a");
        (void)state;
}

static void template_without_a_lease_or_with_an_action_is_not_named(void **state)
{
        configure(ON_STOP("revoke") TEMPLATE("a", KV, "") TEMPLATE("b", USER, COMMAND("c"))
                          TEMPLATE("c", USER, ON_CHANGE("h")) TEMPLATE("d", USER, ON_FAILURE("f")));
        stop();
        assert_string_equal(named, "d");
        (void)state;
}

static void default_stop_does_not_warn(void **state)
{
        configure(TEMPLATE("a", USER, ""));
        stop();
        assert_string_equal(named, "");
        (void)state;
}

#define T(test) cmocka_unit_test_setup_teardown(test, setup, world_teardown)

int main(void)
{
        const struct CMUnitTest tests[] = {
                T(each_template_with_a_lease_is_named_once_and_kept),
                T(auto_warns_only_if_it_revokes),
                T(template_without_a_lease_or_with_an_action_is_not_named),
                T(default_stop_does_not_warn),
        };

        return cmocka_run_group_tests(tests, NULL, NULL);
}
