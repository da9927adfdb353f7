/* tests/sim/test_leaks.c: LeakSanitizer fails a simulation in which the agent leaks, whether it stops or is killed. */
#include <setjmp.h>
#include <signal.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/wait.h>
#include <unistd.h>

#include <cmocka.h>

#include "agent/keeper/keeper.h"
#include "common/mem.h"
#include "tests/sim/world.h"

static bool is_leaking;

void __real_keeper_step(struct keeper *keeper);
void __wrap_keeper_step(struct keeper *keeper);
void __wrap_keeper_step(struct keeper *keeper)
{
        if (is_leaking)
                assert_non_null(mem_strdup("leaked"));
        __real_keeper_step(keeper);
}

static void stop(void)
{
        world_signal(SIGTERM);
        world_run_for(60);
}

/* LeakSanitizer reports when a process exits, so the agent runs in a child. Return: new, the report; NULL if the child passed. */
static char *leak_report(bool leaks, void (*end)(void))
{
        cleanup_free char *path = mem_printf("%s/stderr", world.dir);
        cleanup_free char *config =
                mem_printf("secret \"db\" { path = \"database/creds/notes\"  file \"%s/db.json\" { } }", world.dir);
        int status;
        pid_t child;

        is_leaking = leaks;
        world_config(config);
        assert_int_equal(fflush(NULL), 0);
        child = fork();
        assert_true(child >= 0);
        if (child == 0) {
                setenv("CMOCKA_TEST_ABORT", "1", 1);
                assert_non_null(freopen(path, "w", stderr));
                /* The second run replaces the global pointers to the memory of the first. */
                for (int run = 0; run < 2; run++) {
                        world_start();
                        world_run_for(7200);
                        assert_non_null(world_served("db"));
                        end();
                        assert_false(world.running);
                }
                exit(0);
        }
        assert_int_equal(waitpid(child, &status, 0), child);
        return status == 0 ? NULL : world_read("stderr");
}

static void assert_only_a_leak_fails(void (*end)(void))
{
        cleanup_free char *report = leak_report(false, end);

        if (report)
                fail_msg("the simulation failed without the planted leak:\n%s", report);
        report = leak_report(true, end);
        assert_true(report && strstr(report, "LeakSanitizer: detected memory leaks"));
}

static void leak_of_a_stopped_agent_is_caught(void **state)
{
        (void)state;
        assert_only_a_leak_fails(stop);
}

static void leak_of_a_killed_agent_is_caught(void **state)
{
        (void)state;
        assert_only_a_leak_fails(world_kill);
}

int main(void)
{
        const struct CMUnitTest tests[] = {
                cmocka_unit_test_setup_teardown(leak_of_a_stopped_agent_is_caught, world_setup, world_teardown),
                cmocka_unit_test_setup_teardown(leak_of_a_killed_agent_is_caught, world_setup, world_teardown),
        };

        return cmocka_run_group_tests(tests, NULL, NULL);
}
