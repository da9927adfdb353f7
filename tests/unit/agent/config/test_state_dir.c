/* tests/unit/agent/config/test_state_dir.c: where the state lies when no configuration says it. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>
#include <sys/wait.h>
#include <unistd.h>

#include <cmocka.h>

#include "agent/config/config_read.h"
#include "common/fs/fs.h"
#include "common/mem.h"

#define SOMEBODY    64005
#define SOMEBODY_ID "64005"

/* Return: is it that for a process of this user? */
static bool is_default(uid_t uid, const char *runtime, enum config_depth depth, const char *expected)
{
        const struct config_reader r = {.depth = depth};
        pid_t pid = fork();
        int status;

        assert_true(pid >= 0);
        if (pid == 0) {
                cleanup_free char *dir = NULL;

                if (runtime)
                        setenv("RUNTIME_DIRECTORY", runtime, 1);
                else
                        unsetenv("RUNTIME_DIRECTORY");
                if (setresuid(uid, uid, uid) < 0)
                        _exit(2);
                dir = config_default_state_dir(&r);
                _exit(strcmp(dir, expected) != 0);
        }
        assert_int_equal(waitpid(pid, &status, 0), pid);
        return WIFEXITED(status) && WEXITSTATUS(status) == 0;
}

static void the_service_managers_folder_goes_first(void **state)
{
        (void)state;
        assert_true(is_default(getuid(), "/run/lk:/run/other", CONFIG_FULL, "/run/lk/state"));
        assert_true(is_default(getuid(), "lk", CONFIG_SYNTAX, "/run/leasekeeper/state"));
}

/* systemd sorts the list, and the other directories are for applications and containers. */
static void our_runtime_directory_is_preferred(void **state)
{
        static const char *const cases[][2] = {
                {"/run/app:/run/leasekeeper:/run/leasekeeper-containers", "/run/leasekeeper/state"},
                {"/run/leasekeeper-containers:/run/leasekeeper.d/staging", "/run/leasekeeper.d/staging/state"},
                {"/run/app:/run/leasekeeper-vault-agent:/run/web", "/run/leasekeeper-vault-agent/state"},
                {"/run/agent:/run/leasekeeper-files", "/run/agent/state"},
                {"/run/leasekeeper-containers:/run/vault", "/run/vault/state"},
                {"/run/leasekeeper-files:/run/leasekeeper-vault-agent", "/run/leasekeeper-vault-agent/state"},
        };

        (void)state;
        for (size_t i = 0; i < array_len(cases); i++)
                assert_true(is_default(getuid(), cases[i][0], CONFIG_SYNTAX, cases[i][1]));
}

/* A file of Vault Agent's names no folder, and whoever tries it out is not root. */
static void who_cannot_write_to_run_has_a_folder_too(void **state)
{
        bool has_shm = false;

        (void)state;
        if (geteuid() != 0 || fs_is_memory("/dev/shm", &has_shm) < 0 || !has_shm)
                skip();
        assert_true(is_default(SOMEBODY, NULL, CONFIG_FULL, "/dev/shm/leasekeeper-" SOMEBODY_ID "/state"));
        assert_true(
                is_default(SOMEBODY, NULL, CONFIG_SYNTAX, "/run/leasekeeper/state")); /* for another machine, maybe */
}

int main(void)
{
        const struct CMUnitTest tests[] = {
                cmocka_unit_test(the_service_managers_folder_goes_first),
                cmocka_unit_test(our_runtime_directory_is_preferred),
                cmocka_unit_test(who_cannot_write_to_run_has_a_folder_too),
        };

        return cmocka_run_group_tests_name("state_dir", tests, NULL, NULL);
}
