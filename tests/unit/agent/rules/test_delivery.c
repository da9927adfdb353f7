/* tests/unit/agent/rules/test_delivery.c: the delivery rule by itself: when actions run, and which leases they hold. */
#include "agent/rules/delivery.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <string.h>

#include <cmocka.h>

#include "common/mem.h"

#define VERSIONS_MAX 9

static const struct instant now = {.boot_usec = 1000 * USEC_PER_SEC, .random = 0.5};
static struct delivery d;
static json_t *unclaimed;

static int setup(void **state)
{
        d = DELIVERY_INIT;
        (void)state;
        return 0;
}

static int teardown(void **state)
{
        delivery_done(&d);
        snapshot_set(&unclaimed, NULL);
        (void)state;
        return 0;
}

/* Each letter is an action: a capital is a command, any other a hook. Returns what delivery_set_actions() does. */
static bool configure(const char *letters)
{
        unsigned len = (unsigned)strlen(letters);
        struct action *actions = mem_array(len + 1, sizeof(*actions));

        for (unsigned i = 0; i < len; i++)
                actions[i] = (struct action){.id = mem_strndup(letters + i, 1),
                                             .role = letters[i] < 'a' ? ACTION_COMMAND : ACTION_HOOK};
        return delivery_set_actions(&d, actions, len, &unclaimed);
}

static json_t *snapshot_of(uint64_t version)
{
        json_t *snapshot = NULL;

        snapshot_add(&snapshot, "db", version);
        return snapshot;
}

static void write_version(uint64_t version, bool is_changed)
{
        cleanup_json json_t *snapshot = snapshot_of(version);

        delivery_on_written(&d, snapshot, is_changed);
}

static void end(unsigned i, bool succeeds)
{
        delivery_on_end(&d, &d.actions[i], now, succeeds ? NULL : mem_strdup("failed"), false);
}

static void run(unsigned i, bool succeeds)
{
        delivery_on_start(&d, &d.actions[i], 0);
        end(i, succeeds);
}

static bool is_due(unsigned i)
{
        return delivery_action_due(&d, &d.actions[i]) <= now.boot_usec;
}

/* `expected` has one digit for each version. */
static void assert_versions(const json_t *snapshot, const char *expected)
{
        char found[VERSIONS_MAX + 1] = "";

        for (unsigned version = 1, len = 0; version <= VERSIONS_MAX; version++) {
                cleanup_free char *key = snapshot_key("db", version);

                if (json_object_get(snapshot, key))
                        found[len++] = (char)('0' + version);
        }
        assert_string_equal(found, expected);
}

static void assert_holds(const char *expected)
{
        cleanup_json json_t *holds = delivery_holds(&d);

        assert_versions(holds, expected);
}

static void apply_first_and_write_second(const char *letters)
{
        configure(letters);
        write_version(1, true);
        for (unsigned i = 0; i < d.actions_len; i++)
                run(i, true);
        write_version(2, true);
}

/* A cache in front of Vault can return the same lease as a new version. */
static void pending_action_holds_the_same_content_under_its_new_number(void **state)
{
        configure("C");
        write_version(1, true);
        run(0, false);
        write_version(2, false);
        write_version(3, true);
        assert_holds("23");
        (void)state;
}

static void file_without_actions_holds_only_its_content(void **state)
{
        apply_first_and_write_second("");
        assert_holds("2");
        (void)state;
}

static void old_lease_is_held_until_every_action_has_succeeded(void **state)
{
        apply_first_and_write_second("ab");
        run(0, true);
        run(1, false);
        assert_holds("12");
        assert_int_equal(delivery_status(&d), ACTIONS_FAILING);
        assert_false(is_due(1));
        run(1, true);
        assert_holds("2");
        assert_int_equal(delivery_status(&d), ACTIONS_DONE);
        (void)state;
}

static void hook_waits_for_the_command(void **state)
{
        apply_first_and_write_second("Cb");
        assert_true(is_due(0));
        run(0, false);
        assert_false(is_due(1));
        run(0, true);
        assert_true(is_due(1));
        (void)state;
}

static void unchanged_content_moves_the_hold_without_a_run(void **state)
{
        configure("C");
        write_version(1, true);
        run(0, true);
        write_version(2, false);
        assert_false(is_due(0));
        assert_holds("2");
        (void)state;
}

static void run_that_a_write_overtakes_holds_what_it_started_with(void **state)
{
        apply_first_and_write_second("C");
        delivery_on_start(&d, &d.actions[0], 0);
        write_version(3, true);
        write_version(4, true);
        assert_holds("124");
        end(0, true);
        assert_holds("24");
        assert_true(is_due(0));
        (void)state;
}

static void failed_write_keeps_the_file_and_is_retried(void **state)
{
        write_version(1, true);
        delivery_on_failed(&d, now);
        assert_holds("1");
        assert_in_range(d.due_usec, now.boot_usec + 1, now.boot_usec + USEC_PER_SEC);
        (void)state;
}

static void changes_postpone_a_write_only_up_to_the_limit(void **state)
{
        delivery_on_change(&d, 100, 10, 25);
        assert_int_equal(d.due_usec, 110);
        delivery_on_change(&d, 109, 10, 25);
        delivery_on_change(&d, 118, 10, 25);
        assert_int_equal(d.due_usec, 125);
        (void)state;
}

static void new_action_takes_over_from_a_removed_one(void **state)
{
        apply_first_and_write_second("Cb");
        assert_false(configure("x"));
        assert_true(is_due(0));
        assert_holds("12");
        (void)state;
}

static void work_without_an_heir_is_handed_back(void **state)
{
        apply_first_and_write_second("ab");
        run(1, true);
        assert_true(configure("b"));
        assert_versions(unclaimed, "1");
        assert_false(is_due(0));
        assert_holds("2");
        (void)state;
}

static void only_new_and_pending_actions_inherit(void **state)
{
        cleanup_json json_t *orphan = snapshot_of(7);

        apply_first_and_write_second("ab");
        run(0, true);
        configure("abc");
        delivery_inherit(&d, orphan, false);
        assert_true(!is_due(0) && is_due(1) && is_due(2));
        run(1, true);
        assert_holds("27");
        run(2, true);
        assert_holds("2");
        delivery_inherit(&d, orphan, true);
        assert_true(is_due(0));
        (void)state;
}

static void interrupted_run_is_repeated_once_and_its_leases_stay(void **state)
{
        apply_first_and_write_second("C");
        for (int i = 0; i < 2; i++) {
                assert_false(delivery_on_restart(&d.actions[0]));
                delivery_on_start(&d, &d.actions[0], 0);
                delivery_on_end(&d, &d.actions[0], now, mem_strdup("killed"), true);
        }
        assert_true(delivery_on_restart(&d.actions[0]));
        write_version(2, false);
        assert_false(d.actions[0].is_pending);
        assert_holds("12");
        write_version(3, true);
        run(0, true);
        assert_holds("3");
        (void)state;
}

static void command_that_fails_by_itself_is_never_given_up(void **state)
{
        apply_first_and_write_second("C");
        for (int i = 0; i < 5; i++)
                run(0, false);
        assert_false(delivery_on_restart(&d.actions[0]));
        (void)state;
}

/* The first hook may install the file that the program reads, so a program that started before its success needs the signal. */
static void success_renews_the_first_attempt_of_later_hooks(void **state)
{
        apply_first_and_write_second("abc");
        for (unsigned i = 0; i < 3; i++) {
                delivery_on_start(&d, &d.actions[i], 1);
                end(i, false);
        }
        run(1, false);
        assert_int_equal(d.actions[2].first_usec, 1);
        run(1, true);
        assert_int_equal(d.actions[0].first_usec, 1);
        assert_int_equal(d.actions[2].first_usec, now.boot_usec);
        (void)state;
}

#define delivery_test(name) cmocka_unit_test_setup_teardown(name, setup, teardown)

int main(void)
{
        const struct CMUnitTest tests[] = {
                delivery_test(file_without_actions_holds_only_its_content),
                delivery_test(old_lease_is_held_until_every_action_has_succeeded),
                delivery_test(hook_waits_for_the_command),
                delivery_test(unchanged_content_moves_the_hold_without_a_run),
                delivery_test(pending_action_holds_the_same_content_under_its_new_number),
                delivery_test(run_that_a_write_overtakes_holds_what_it_started_with),
                delivery_test(failed_write_keeps_the_file_and_is_retried),
                delivery_test(changes_postpone_a_write_only_up_to_the_limit),
                delivery_test(new_action_takes_over_from_a_removed_one),
                delivery_test(work_without_an_heir_is_handed_back),
                delivery_test(only_new_and_pending_actions_inherit),
                delivery_test(interrupted_run_is_repeated_once_and_its_leases_stay),
                delivery_test(command_that_fails_by_itself_is_never_given_up),
                delivery_test(success_renews_the_first_attempt_of_later_hooks),
        };

        return cmocka_run_group_tests(tests, NULL, NULL);
}
