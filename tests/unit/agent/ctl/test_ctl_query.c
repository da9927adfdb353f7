/* tests/unit/agent/ctl/test_ctl_query.c: a command that names a secret makes the agent describe only that one. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>
#include <string.h>
#include <time.h>
#include <unistd.h>

#include <cmocka.h>

#include "agent/ctl/ctl.h"
#include "common/clock.h"
#include "common/mem.h"
#include "tests/unit/support/support_command.h"

#define SECRETS   50
#define LONG_LIST 1000 /* These names do not fit into one request. */

static bool is_command;
static uint64_t skipped_usec;

int __real_nanosleep(const struct timespec *pause, struct timespec *left);
int __wrap_nanosleep(const struct timespec *pause, struct timespec *left);
uint64_t __real_clock_monotonic_usec(void);
uint64_t __wrap_clock_monotonic_usec(void);

/* The first pause of rotate outlasts its time limit, so it polls twice. */
int __wrap_nanosleep(const struct timespec *pause, struct timespec *left)
{
        if (!is_command)
                return __real_nanosleep(pause, left);
        skipped_usec += 60 * USEC_PER_SEC;
        return 0;
}

uint64_t __wrap_clock_monotonic_usec(void)
{
        return __real_clock_monotonic_usec() + skipped_usec;
}

static int set_up(void **state)
{
        struct world *w;

        assert_int_equal(world_new(state), 0);
        w = *state;
        for (int i = 0; i < SECRETS; i++) {
                cleanup_free char *name = mem_printf("s%d", i), *path = mem_printf("kv/%d", i / 2);

                world_add(w, name, path, getuid());
        }
        json_decref(w->status);
        w->status = json_pack("{s:s, s:[]}", "version", "0.1.0", "unfinished");
        return 0;
}

static int status(struct world *w, const char *name)
{
        cleanup_free char *copy = mem_strdup(name);

        return ctl_status(w->path, false, (char *[]){copy, NULL});
}

static int status_of_long_list(struct world *w, const char *name)
{
        cleanup_free char *copy = mem_strdup(name);
        char *names[LONG_LIST + 1] = {0};

        for (size_t i = 0; i < LONG_LIST; i++)
                names[i] = copy;
        return ctl_status(w->path, false, names);
}

static int wait_once(struct world *w, const char *name)
{
        cleanup_free char *copy = mem_strdup(name);

        return ctl_wait(w->path, "0", false, (char *[]){copy, NULL});
}

static int rotate(struct world *w, const char *name)
{
        is_command = true;
        return ctl_rotate(w->path, name, true);
}

static void status_and_wait_describe_one_secret(void **state)
{
        struct world *w = *state;

        assert_run(w, status, "s7", CTL_DONE, NULL, "");
        assert_int_equal(w->described, 1);
        assert_run(w, wait_once, "s7", CTL_DONE, "", "");
        assert_int_equal(w->described, 2);
}

static void unknown_name_describes_nothing(void **state)
{
        struct world *w = *state;

        assert_run(w, status, "s7&name=s8", CTL_FAILED, "",
                   "leasekeeper: s7&name=s8: no such secret; \"leasekeeper status\" lists them\n");
        assert_int_equal(w->described, 0);
}

static void long_list_gets_the_whole_status(void **state)
{
        struct world *w = *state;

        assert_run(w, status_of_long_list, "s7", CTL_DONE, NULL, "");
        assert_int_equal(w->described, SECRETS);
}

static void rotate_describes_only_the_secrets_of_its_path(void **state)
{
        struct world *w = *state;

        assert_run(w, rotate, "kv/3", CTL_FAILED, "",
                   "leasekeeper: s6: no new version after 30 s\nleasekeeper: s7: no new version after 30 s\n");
        assert_int_equal(w->described, 2 * 3); /* Each is described before the request, and in both polls. */
}

/* A template's secret is named after its path. In KV version 2, that path has two forms. */
static void rotate_of_a_kv_value_selects_both_forms(void **state)
{
        static const char *const secrets[][2] = {
                {"kv2/data/x", "kv2/data/x"}, {"a", "kv2/x"}, {"z", "kv2/x"}, {"other", "kv2/data/xy"}};
        struct world *w = *state;

        for (size_t i = 0; i < array_len(secrets); i++)
                store_set_mount(world_add(w, secrets[i][0], secrets[i][1], getuid()), "kv2/", "kv", 2);
        assert_run(w, rotate, "kv2/data/x", CTL_FAILED, "",
                   "leasekeeper: a: no new version after 30 s\nleasekeeper: kv2/data/x: no new version after 30 s\n"
                   "leasekeeper: z: no new version after 30 s\n");
}

static void rotate_names_the_request_limit(void **state)
{
        struct world *w = *state;

        json_object_set_new(w->status, "vault",
                            json_pack("{s:{s:f, s:i}}", "rate_limit", "per_second", 100.0, "waiting", 6900));
        assert_run(w, rotate, "s7", CTL_FAILED, "",
                   "leasekeeper: s7: no new version after 30 s\n"
                   "leasekeeper: the agent has reached vault.rate_limit (100 per second), and needs at least 69 s more "
                   "for its queued requests; the rotations continue, so run \"leasekeeper wait\" with a longer "
                   "-timeout\n");
}

#define T(name) cmocka_unit_test_setup_teardown(name, set_up, world_free)

int main(void)
{
        const struct CMUnitTest tests[] = {
                T(status_and_wait_describe_one_secret),     T(unknown_name_describes_nothing),
                T(long_list_gets_the_whole_status),         T(rotate_describes_only_the_secrets_of_its_path),
                T(rotate_of_a_kv_value_selects_both_forms), T(rotate_names_the_request_limit),
        };

        return cmocka_run_group_tests_name("ctl_query", tests, NULL, NULL);
}
