/* tests/sim/test_handover.c: no lease in use is revoked when an action is moved, interrupted, or loses its record. */
#include "tests/sim/world.h"
#include "tests/sim/world_outputs.h"
#include "tests/sim/world_runner.h"

static int setup(void **state)
{
        memset(programs, 0, sizeof(programs));
        return world_setup(state);
}

static void move_failing_command(const char *after, bool while_stopped)
{
        configure(SECRET("") TEMPLATE("out", USER, COMMAND("a")));
        programs['a'].exit_code = 1;
        rotate("db");
        if (while_stopped)
                world_kill();
        programs['a'].runs = 0;
        configure(after);
        assert_first_lease_is_held();
        assert_true(programs['a'].runs > 1);
        restart();
        assert_first_lease_is_held();
        programs['a'].exit_code = 0;
        assert_only_the_last_lease_remains();
}

static void rule_3_hook_of_the_secret_takes_over_from_a_command(void **state)
{
        move_failing_command(SECRET(ON_CHANGE("a")) TEMPLATE("out", USER, ""), false);
        (void)state;
}

static void rule_3_hook_of_the_secret_takes_over_across_a_restart(void **state)
{
        move_failing_command(SECRET(FILE_BLOCK("block") ON_CHANGE("a")), true);
        (void)state;
}

static void rule_3_command_keeps_its_hold_when_the_destination_moves(void **state)
{
        move_failing_command(SECRET("") TEMPLATE("other", USER, COMMAND("a")), false);
        (void)state;
}

static void rule_3_command_keeps_its_hold_when_the_destination_moves_across_a_restart(void **state)
{
        move_failing_command(SECRET("") TEMPLATE("other", USER, COMMAND("a")), true);
        (void)state;
}

static void rule_3_hook_of_a_new_block_takes_over_the_lease_of_an_implicit_secret(void **state)
{
        configure(TEMPLATE("out", USER, COMMAND("a")));
        programs['a'].exit_code = 1;
        configure(SECRET(FILE_BLOCK("out") ON_CHANGE("a")));
        assert_first_lease_is_held();
        programs['a'].exit_code = 0;
        assert_only_the_last_lease_remains();
        (void)state;
}

static void action_that_has_succeeded_does_not_take_over(void **state)
{
        configure(SECRET("") TEMPLATE("one", USER, COMMAND("a")) TEMPLATE("two", USER, COMMAND("b")));
        programs['a'].exit_code = 1;
        rotate("db");
        configure(SECRET("") TEMPLATE("two", USER, COMMAND("b")));
        assert_only_the_last_lease_remains();
        assert_int_equal(programs['b'].runs, 2);
        (void)state;
}

static void added_template_does_not_run_the_hooks_of_its_secret(void **state)
{
        configure(SECRET(FILE_BLOCK("out") ON_CHANGE("a")));
        configure(SECRET(FILE_BLOCK("out") ON_CHANGE("a")) TEMPLATE("two", USER KV, ""));
        world_run_for(10);
        assert_file("two", "u10");
        assert_int_equal(programs['a'].runs, 1);
        (void)state;
}

static void hooks_that_differ_only_in_how_arguments_are_split_both_run(void **state)
{
        configure(SECRET(FILE_BLOCK(
                "out") "on_change { exec = [\"a\", \"x y\"] }\non_change { exec = [\"a\", \"x\", \"y\"] }\n"));
        assert_int_equal(programs['a'].runs, 2);
        (void)state;
}

static void hanging_failure_hook_delays_no_change_hook(void **state)
{
        programs['p'].takes_s = 25;
        world_at("kv/a")->status = 404;
        configure(SECRET(FILE_BLOCK("out") ON_CHANGE("a")) TEMPLATE("two", KV, "required = false\n" ON_FAILURE("p")));
        rotate("db");
        assert_int_equal(programs['p'].runs, 1);
        assert_int_equal(programs['a'].runs, 2);
        (void)state;
}

static void rule_3_program_moves_its_hold_if_its_variables_stay_the_same(void **state)
{
        configure(SECRET("") "env_template \"P\" { contents = \"{{ (secret `" DB
                             "`).Data.password }}\" }\nexec { command = [\"a\"] }\n");
        rotate("db");
        assert_only_the_last_lease_remains();
        assert_int_equal(programs['a'].runs, 1);
        (void)state;
}

/* Neither run is known to have reached the program, so the first lease is kept until a later one succeeds. */
static void command_that_restarts_the_agent_is_repeated_once(void **state)
{
        configure(SECRET("") TEMPLATE("out", USER, COMMAND("a")));
        programs['a'] = (struct program){.takes_s = 25};
        rotate("db");
        for (int i = 0; i < 5; i++)
                restart();
        assert_int_equal(programs['a'].runs, 2);
        assert_first_lease_is_held();
        programs['a'].takes_s = 0;
        rotate("db");
        assert_only_the_last_lease_remains();
        assert_int_equal(programs['a'].runs, 3);
        (void)state;
}

static void lose_records_of_a_failing_command(const char *name, const char *content)
{
        cleanup_free char *journal = mem_printf("%s/state/outputs.jsonl", world.dir);

        configure(SECRET("") TEMPLATE("out", USER, COMMAND("a")) TEMPLATE("static", KV, COMMAND("b")));
        programs['a'].exit_code = 1;
        rotate("db");
        world_kill();
        assert_int_equal(unlink(journal), 0);
        world_file(name, content);
        world_start();
        assert_first_lease_is_held();
        programs['a'].exit_code = 0;
        assert_only_the_last_lease_remains();
        restart();
}

static void rule_10_damaged_journal_makes_every_action_pending(void **state)
{
        lose_records_of_a_failing_command("state/outputs.jsonl", "\n{\"format\":1,\"key\":\"temp");
        assert_int_equal(programs['b'].runs, 2);
        (void)state;
}

static void rule_10_incomplete_journal_makes_actions_on_replaced_leases_pending(void **state)
{
        lose_records_of_a_failing_command("state/outputs.incomplete", "");
        assert_int_equal(programs['b'].runs, 1);
        (void)state;
}

static void rule_10_pending_hook_in_the_journal_of_0_4_0_is_the_only_one_that_runs(void **state)
{
        cleanup_free char *journal = NULL;

        configure(TEMPLATE("out", KV, ON_CHANGE("a") ON_CHANGE("b")));
        world_kill();
        journal = mem_printf(
                "\n{\"format\":1,\"key\":\"template:%s/out\",\"actions\":[{\"id\":\"a\",\"role\":1,\"pending\":true},"
                "{\"id\":\"b\",\"role\":1,\"pending\":false}]}",
                world.dir);
        world_file("state/outputs.jsonl", journal);
        world_start();
        world_run_for(10);
        assert_int_equal(programs['a'].runs, 2);
        assert_int_equal(programs['b'].runs, 1);
        (void)state;
}

static void rule_3_inherited_command_waits_for_its_new_file(void **state)
{
        configure(SECRET("") TEMPLATE("out", USER, COMMAND("a")));
        programs['a'].exit_code = 1;
        rotate("db");
        configure(SECRET("") TEMPLATE(
                "other",
                USER "{{ if eq (print (secret `kv/a`).Data.content) `0` }}{{ (secret `kv/a`).Data.none }}{{ end }}",
                "error_on_missing_key = true\n" COMMAND("a")));
        programs['a'].exit_code = 0;
        assert_first_lease_is_held();
        world.content = 1;
        assert_only_the_last_lease_remains();
        (void)state;
}

#define world_test(name) cmocka_unit_test_setup_teardown(name, setup, world_teardown)

int main(void)
{
        const struct CMUnitTest tests[] = {
                world_test(rule_3_hook_of_the_secret_takes_over_from_a_command),
                world_test(rule_3_hook_of_the_secret_takes_over_across_a_restart),
                world_test(rule_3_command_keeps_its_hold_when_the_destination_moves),
                world_test(rule_3_inherited_command_waits_for_its_new_file),
                world_test(rule_3_command_keeps_its_hold_when_the_destination_moves_across_a_restart),
                world_test(rule_3_hook_of_a_new_block_takes_over_the_lease_of_an_implicit_secret),
                world_test(action_that_has_succeeded_does_not_take_over),
                world_test(added_template_does_not_run_the_hooks_of_its_secret),
                world_test(hooks_that_differ_only_in_how_arguments_are_split_both_run),
                world_test(hanging_failure_hook_delays_no_change_hook),
                world_test(rule_3_program_moves_its_hold_if_its_variables_stay_the_same),
                world_test(command_that_restarts_the_agent_is_repeated_once),
                world_test(rule_10_damaged_journal_makes_every_action_pending),
                world_test(rule_10_incomplete_journal_makes_actions_on_replaced_leases_pending),
                world_test(rule_10_pending_hook_in_the_journal_of_0_4_0_is_the_only_one_that_runs),
        };

        return cmocka_run_group_tests(tests, NULL, NULL);
}
