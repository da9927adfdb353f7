/* tests/sim/test_outputs_hold_leases.c: files, commands and hooks hold leases by one rule, and run in the documented order. */
#include <stdlib.h>
#include <sys/stat.h>
#include <sys/syscall.h>

#include "tests/sim/world.h"
#include "tests/sim/world_outputs.h"
#include "tests/sim/world_runner.h"

static char file_at_run[32]; /* The content of "out" when a program last started; see record_file(). */
static bool copies_state_at_write;

static int setup(void **state)
{
        memset(programs, 0, sizeof(programs));
        *file_at_run = '\0';
        return world_setup(state);
}

static void *record_file(const struct program *p)
{
        cleanup_free char *text = world_read("out");

        (void)p;
        snprintf(file_at_run, sizeof(file_at_run), "%s", text ? text : "(missing)");
        return NULL;
}

/* --- holds --- */

static void rule_3_failing_failure_hook_holds_no_lease(void **state)
{
        programs['p'].exit_code = 1;
        configure(TEMPLATE("out", USER, ON_CHANGE("a") ON_FAILURE("p")));
        world_at(DB)->status = 500;
        assert_int_equal(world_rotate(DB), 202);
        world_run_for(30);
        assert_true(programs['p'].runs > 0);
        world_at(DB)->status = 0;
        assert_only_the_last_lease_remains();
        assert_int_equal(programs['a'].runs, 2);
        restart();
        assert_int_equal(programs['a'].runs, 2);
        (void)state;
}

/* Permissions would not stop a test that runs as root, so a regular file takes the place of the directory. */
static void set_directory_usable(bool usable)
{
        cleanup_free char *path = mem_printf("%s/dir", world.dir), *moved = mem_printf("%s/moved", world.dir);

        if (usable) {
                delete_file("dir");
                assert_int_equal(rename(moved, path), 0);
        } else {
                assert_int_equal(rename(path, moved), 0);
                world_file("dir", "not a directory");
        }
}

static void rule_3_file_block_that_cannot_be_rewritten_holds_its_lease(void **state)
{
        cleanup_free char *directory = mem_printf("%s/dir", world.dir);

        assert_int_equal(mkdir(directory, 0700), 0);
        configure(SECRET(FILE_BLOCK("dir/out")));
        set_directory_usable(false);
        rotate("db");
        assert_first_lease_is_held();
        restart();
        assert_first_lease_is_held();
        assert_file("moved/out", "u1");
        set_directory_usable(true);
        assert_only_the_last_lease_remains();
        assert_file("dir/out", "u2");
        (void)state;
}

static void rule_3_secret_hook_that_never_succeeded_holds_the_first_lease(void **state)
{
        programs['a'].exit_code = 1;
        configure(SECRET(FILE_BLOCK("out") ON_CHANGE("a")));
        rotate("db");
        assert_first_lease_is_held();
        restart();
        assert_first_lease_is_held();
        programs['a'].exit_code = 0;
        assert_only_the_last_lease_remains();
        (void)state;
}

static void rule_3_running_secret_hook_holds_the_lease_that_it_started_with(void **state)
{
        configure(SECRET(FILE_BLOCK("out") ON_CHANGE("a")));
        programs['a'].takes_s = 25;
        rotate("db");
        rotate("db");
        world_run_for(10);
        assert_true(world_lease_lives(&world.lease[1]));
        assert_only_the_last_lease_remains();
        (void)state;
}

static void rule_3_held_lease_is_not_evicted_by_leases_that_cannot_be_revoked(void **state)
{
        world_at("sys/leases/revoke")->status = 403;
        configure(SECRET(FILE_BLOCK("out") ON_CHANGE("a")));
        world_acknowledge("db");
        programs['a'].exit_code = 1;
        for (int i = 0; i < 8; i++) {
                rotate("db");
                world_acknowledge("db");
        }
        assert_first_lease_is_held();
        (void)state;
}

static void replace_failing_action(const char *before, const char *after, bool while_stopped)
{
        configure(before);
        programs['a'].exit_code = programs['b'].exit_code = 1;
        rotate(DB);
        if (while_stopped)
                world_kill();
        configure(after);
        assert_first_lease_is_held();
        assert_true(programs['b'].runs > 0);
        programs['b'].exit_code = 0;
        assert_only_the_last_lease_remains();
}

static void rule_3_hook_takes_over_from_a_failing_command(void **state)
{
        replace_failing_action(TEMPLATE("out", USER, COMMAND("a")), TEMPLATE("out", USER, ON_CHANGE("b")), false);
        (void)state;
}

static void rule_3_command_takes_over_from_a_failing_hook(void **state)
{
        replace_failing_action(TEMPLATE("out", USER, ON_CHANGE("a")), TEMPLATE("out", USER, COMMAND("b")), false);
        (void)state;
}

static void rule_3_hook_takes_over_from_a_failing_command_across_a_restart(void **state)
{
        replace_failing_action(TEMPLATE("out", USER, COMMAND("a")), TEMPLATE("out", USER, ON_CHANGE("b")), true);
        (void)state;
}

static void rule_3_new_command_takes_over_from_a_failing_hook_beside_a_new_hook(void **state)
{
        replace_failing_action(TEMPLATE("out", USER, ON_CHANGE("a")),
                               TEMPLATE("out", USER, COMMAND("b") ON_CHANGE("c")), false);
        (void)state;
}

static void rule_3_hook_that_is_added_while_a_file_is_stuck_runs_when_it_is_written(void **state)
{
        cleanup_free char *directory = mem_printf("%s/dir", world.dir);

        assert_int_equal(mkdir(directory, 0700), 0);
        configure(SECRET(FILE_BLOCK("dir/out")));
        set_directory_usable(false);
        rotate("db");
        programs['a'].exit_code = 1;
        configure(SECRET(FILE_BLOCK("dir/out") ON_CHANGE("a")));
        set_directory_usable(true);
        assert_first_lease_is_held();
        assert_true(programs['a'].runs > 0);
        programs['a'].exit_code = 0;
        assert_only_the_last_lease_remains();
        (void)state;
}

static void rule_3_command_that_never_succeeded_holds_the_first_lease(void **state)
{
        programs['a'].exit_code = 1;
        configure(TEMPLATE("out", USER, COMMAND("a")));
        rotate(DB);
        assert_first_lease_is_held();
        programs['a'].exit_code = 0;
        assert_only_the_last_lease_remains();
        (void)state;
}

static void *fail_from_the_third_run(const struct program *p)
{
        programs['a'].exit_code = p->runs >= 3;
        return NULL;
}

static void rule_3_run_that_succeeds_after_a_rotation_holds_the_lease_that_it_started_with(void **state)
{
        programs['a'].on_begin = fail_from_the_third_run;
        configure(SECRET(FILE_BLOCK("out") ON_CHANGE("a")));
        programs['a'].takes_s = 25;
        rotate("db");
        rotate("db");
        world_run_for(2 * world.lease_s);
        assert_false(first_lease_lives());
        assert_true(world_lease_lives(&world.lease[1]));
        (void)state;
}

static void rule_3_lease_is_held_until_its_last_holder_releases_it(void **state)
{
        configure(TEMPLATE("one", USER, COMMAND("a")) TEMPLATE("two", USER, COMMAND("b")));
        programs['b'].exit_code = 1;
        rotate(DB);
        assert_first_lease_is_held();
        programs['b'].exit_code = 0;
        assert_only_the_last_lease_remains();
        (void)state;
}

/* The interrupted run may have reached the program. */
static void rule_3_lease_of_a_run_that_a_crash_interrupts_is_held(void **state)
{
        configure(SECRET(FILE_BLOCK("out") ON_CHANGE("a")));
        programs['a'].takes_s = 25;
        rotate("db");
        rotate("db");
        programs['a'] = (struct program){.exit_code = 1};
        restart();
        assert_first_lease_is_held();
        assert_true(world_lease_lives(&world.lease[1]));
        programs['a'].exit_code = 0;
        assert_only_the_last_lease_remains();
        (void)state;
}

static void copy_directory(const char *from, const char *to)
{
        cleanup_free char *command = mem_printf("cd %s && rm -rf %s && cp -a %s %s", world.dir, to, from, to);

        assert_int_equal(system(command), 0); /* NOLINT(cert-env33-c): all names are the test's own */
}

/* Keeps the state directory as a crash would leave it just after "out" is replaced. */
/* NOLINTNEXTLINE(readability-inconsistent-declaration-parameter-name): libc uses reserved names */
int renameat(int old_fd, const char *old_name, int new_fd, const char *new_name)
{
        if (strcmp(new_name, "out") == 0 && copies_state_at_write)
                copy_directory("state", "crashed");
        return (int)syscall(SYS_renameat2, old_fd, old_name, new_fd, new_name, 0);
}

static void rule_3_command_is_pending_after_a_crash_just_after_the_write(void **state)
{
        configure(TEMPLATE("out", USER, COMMAND("a")));
        programs['a'] = (struct program){.exit_code = 1};
        copies_state_at_write = true;
        rotate(DB);
        copies_state_at_write = false;
        world_kill();
        copy_directory("crashed", "state");
        programs['a'].runs = 0;
        world_start();
        assert_first_lease_is_held();
        assert_true(programs['a'].runs > 0);
        programs['a'].exit_code = 0;
        assert_only_the_last_lease_remains();
        (void)state;
}

/* --- when hooks run --- */

static void rule_3_secret_hook_waits_for_the_first_file_of_a_template(void **state)
{
        programs['a'].on_begin = record_file;
        world_at("kv/a")->back_s = 8;
        configure(SECRET(ON_CHANGE("a")) TEMPLATE("out", USER ":" KV, ""));
        world_run_for(60);
        assert_int_equal(programs['a'].runs, 1);
        assert_string_equal(file_at_run, "u1:0");
        (void)state;
}

static void rule_3_template_hook_runs_after_the_command_has_succeeded(void **state)
{
        programs['a'].takes_s = 10;
        configure(TEMPLATE("out", USER, COMMAND("a") ON_CHANGE("b")));
        world_run_for(5);
        assert_int_equal(programs['a'].runs, 1);
        assert_int_equal(programs['b'].runs, 0);
        world_run_for(10);
        assert_int_equal(programs['b'].runs, 1);

        programs['a'].exit_code = 1;
        rotate(DB);
        world_run_for(300);
        restart();
        assert_int_equal(programs['b'].runs, 1);
        programs['a'].exit_code = 0;
        assert_only_the_last_lease_remains();
        assert_int_equal(programs['b'].runs, 2);
        (void)state;
}

static void failure_hook_runs_when_a_template_starts_to_read_a_failing_secret(void **state)
{
        world_at("kv/a")->status = 500;
        world_file("switch", "off");
        configure(TEMPLATE("one", KV, ON_FAILURE("p"))
                          TEMPLATE("two", "{{ if eq (file `@/switch`) `on` }}" KV "{{ end }}.", ON_FAILURE("q")));
        world_run_for(30);
        assert_int_equal(programs['q'].runs, 0);
        world_file("switch", "on");
        world_run_for(120);
        assert_int_equal(programs['p'].runs, 1);
        assert_int_equal(programs['q'].runs, 1);
        (void)state;
}

static void failure_hook_runs_when_a_reload_adds_a_template_for_a_failing_secret(void **state)
{
        world_at("kv/a")->status = 500;
        configure(TEMPLATE("one", KV, ON_FAILURE("p")));
        world_run_for(30);
        configure(TEMPLATE("one", KV, ON_FAILURE("p")) TEMPLATE("two", KV, ON_FAILURE("q")));
        world_run_for(120);
        assert_int_equal(programs['p'].runs, 1);
        assert_int_equal(programs['q'].runs, 1);
        (void)state;
}

#define world_test(name) cmocka_unit_test_setup_teardown(name, setup, world_teardown)

int main(void)
{
        const struct CMUnitTest tests[] = {
                world_test(rule_3_failing_failure_hook_holds_no_lease),
                world_test(rule_3_file_block_that_cannot_be_rewritten_holds_its_lease),
                world_test(rule_3_secret_hook_that_never_succeeded_holds_the_first_lease),
                world_test(rule_3_running_secret_hook_holds_the_lease_that_it_started_with),
                world_test(rule_3_held_lease_is_not_evicted_by_leases_that_cannot_be_revoked),
                world_test(rule_3_hook_takes_over_from_a_failing_command),
                world_test(rule_3_command_takes_over_from_a_failing_hook),
                world_test(rule_3_hook_takes_over_from_a_failing_command_across_a_restart),
                world_test(rule_3_new_command_takes_over_from_a_failing_hook_beside_a_new_hook),
                world_test(rule_3_hook_that_is_added_while_a_file_is_stuck_runs_when_it_is_written),
                world_test(rule_3_command_that_never_succeeded_holds_the_first_lease),
                world_test(rule_3_run_that_succeeds_after_a_rotation_holds_the_lease_that_it_started_with),
                world_test(rule_3_lease_is_held_until_its_last_holder_releases_it),
                world_test(rule_3_lease_of_a_run_that_a_crash_interrupts_is_held),
                world_test(rule_3_command_is_pending_after_a_crash_just_after_the_write),
                world_test(rule_3_secret_hook_waits_for_the_first_file_of_a_template),
                world_test(rule_3_template_hook_runs_after_the_command_has_succeeded),
                world_test(failure_hook_runs_when_a_template_starts_to_read_a_failing_secret),
                world_test(failure_hook_runs_when_a_reload_adds_a_template_for_a_failing_secret),
        };

        return cmocka_run_group_tests(tests, NULL, NULL);
}
