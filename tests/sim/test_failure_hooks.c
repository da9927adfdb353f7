/* tests/sim/test_failure_hooks.c: when on_failure runs during and after an outage (LEASES.md, rule 9). */
#include "agent/keeper/demand.h"
#include "common/buf.h"
#include "tests/sim/world.h"
#include "tests/sim/world_outputs.h"
#include "tests/sim/world_pki.h"
#include "tests/sim/world_runner.h"

#define CROWD       12 /* More secrets than there may be lookups in flight. */
#define LEASE       "path = \"" DB "\"\n"
#define CERTIFICATE "path = \"" PKI_ISSUE "\"\n parameters { common_name = \"a.test\" }\n"
#define WATCHED     SECRET(FILE_BLOCK("out") ON_FAILURE("f"))
/* This secret's requests notice an outage or a revoked token before any other request does. */
#define SENTINEL "secret \"kv\" {\n path = \"kv/a\"\n refresh = \"5s\"\n file \"@/kv\" {}\n}\n"

static int setup(void **state)
{
        int r = world_setup(state);

        memset(programs, 0, sizeof(programs));
        world.token_s = world.token_max_s = world.max_s = 1e8;
        world.lease_s = 3600;
        return r;
}

static void assert_one_run_ten_seconds_after_the_loss(void)
{
        programs['f'].runs = 0;
        assert_non_null(world_served("db"));
        for (int i = 0; i < 4000 && world_served("db"); i++)
                world_run_for(1);
        world_run_for(8);
        assert_int_equal(programs['f'].runs, 0);
        world_run_for(3);
        assert_int_equal(programs['f'].runs, 1);
        world_run_for(3600);
        assert_int_equal(programs['f'].runs, 1);
}

static void hook_runs_once_for_each_expiry_in_an_outage(void **state)
{
        configure(WATCHED SENTINEL);
        for (int i = 0; i < 2; i++) {
                world.sealed = true;
                assert_one_run_ten_seconds_after_the_loss();
                world.sealed = false;
                world_run_for(60);
        }
        (void)state;
}

static void hook_of_a_template_runs_for_an_expiry_in_an_outage(void **state)
{
        configure(SECRET(FILE_BLOCK("out")) TEMPLATE("conf", USER, ON_FAILURE("f")) SENTINEL);
        world.away = true;
        assert_one_run_ten_seconds_after_the_loss();
        (void)state;
}

static void hook_runs_for_a_loss_while_the_login_is_refused(void **state)
{
        world.token_s = world.token_max_s = 600;
        configure(WATCHED);
        world.refuses_logins = true;
        assert_one_run_ten_seconds_after_the_loss();
        (void)state;
}

static void expiry_does_not_repeat_the_hook_of_a_failed_renewal(void **state)
{
        configure(SECRET(FILE_BLOCK("out") ON_FAILURE("f") "verify = 0\n"));
        world.away = true;
        world_run_for(3000);
        assert_int_equal(programs['f'].runs, 1);
        world_run_for(3000);
        assert_null(world_served("db"));
        assert_int_equal(programs['f'].runs, 1);
        (void)state;
}

static void hook_does_not_run_for_a_start_in_an_outage(void **state)
{
        world.sealed = true;
        configure(WATCHED);
        world_run_for(300);
        world.sealed = false;
        world_run_for(60);
        assert_file("out", "u1");
        assert_int_equal(programs['f'].runs, 0);
        (void)state;
}

static void hook_does_not_run_if_a_new_login_repairs_the_loss(void **state)
{
        world.hashicorp = true;
        configure(WATCHED SENTINEL);
        world_run_for(120);
        world_at("auth/approle/login")->back_s = 1.5;
        world_revoke_tokens();
        world_run_for(120);
        assert_file("out", "u2");
        assert_int_equal(programs['f'].runs, 0);
        (void)state;
}

static unsigned count_errors(void)
{
        unsigned count = 0, tries;

        for (int i = 0; i < CROWD; i++) {
                cleanup_free char *name = mem_printf("s%d", i);

                count += keepers_trouble(store_find(world_store(), name), &tries) != NULL;
        }
        return count;
}

/* Vault stops responding, so lookups pile up in the queue, and are given up unsent. */
static void begin_slow_outage(const char *keys)
{
        struct buf text = BUF_INIT;
        cleanup_free char *config = NULL;

        for (int i = 0; i < CROWD; i++)
                buf_printf(&text, "secret \"s%d\" {\n%s verify = \"5s\"\n file \"@/s%d\" {}\n" ON_FAILURE("f") "}\n", i,
                           keys, i);
        config = buf_take(&text);
        configure(config);
        world_run_for(30);
        world.node[1].hangs = true;
        world_run_for(120);
}

static void assert_next_failure_runs_every_hook(const char *path)
{
        programs['f'].runs = 0;
        world_at(path)->status = 400;
        (void)world_rotate(NULL);
        world.node[1].hangs = false;
        world_run_for(600);
        assert_int_equal(programs['f'].runs, CROWD);
}

static void error_of_an_unsent_lookup_ends_with_the_outage(void **state)
{
        begin_slow_outage(LEASE);
        assert_true(count_errors() > 0);
        world.node[1].hangs = false;
        world_run_for(120);
        assert_int_equal(count_errors(), 0);
        assert_next_failure_runs_every_hook(DB);
        (void)state;
}

static void hook_runs_if_the_first_request_after_an_outage_is_refused(void **state)
{
        begin_slow_outage(LEASE);
        assert_true(count_errors() > 0);
        assert_next_failure_runs_every_hook(DB);
        (void)state;
}

static void outage_does_not_repeat_the_hook_of_a_lasting_failure(void **state)
{
        begin_slow_outage(LEASE);
        assert_next_failure_runs_every_hook(DB);
        world.node[1].hangs = true;
        world_run_for(120);
        world.node[1].hangs = false;
        world_run_for(600);
        assert_int_equal(programs['f'].runs, CROWD);
        (void)state;
}

static void each_lease_that_expires_in_a_slow_outage_runs_its_hook_once(void **state)
{
        begin_slow_outage(LEASE);
        assert_in_range(programs['f'].runs, 1, CROWD - 1);
        world_run_for(7200);
        assert_int_equal(programs['f'].runs, CROWD);
        (void)state;
}

static void unsent_check_of_a_served_certificate_is_not_a_failure(void **state)
{
        world_pki_mount();
        begin_slow_outage(CERTIFICATE);
        assert_int_equal(count_errors(), 0);
        assert_int_equal(programs['f'].runs, 0);
        assert_next_failure_runs_every_hook(PKI_ISSUE);
        (void)state;
}

#define T(test) cmocka_unit_test_setup_teardown(test, setup, world_teardown)

int main(void)
{
        const struct CMUnitTest tests[] = {
                T(hook_runs_once_for_each_expiry_in_an_outage),
                T(hook_of_a_template_runs_for_an_expiry_in_an_outage),
                T(hook_runs_for_a_loss_while_the_login_is_refused),
                T(expiry_does_not_repeat_the_hook_of_a_failed_renewal),
                T(hook_does_not_run_for_a_start_in_an_outage),
                T(hook_does_not_run_if_a_new_login_repairs_the_loss),
                T(error_of_an_unsent_lookup_ends_with_the_outage),
                T(hook_runs_if_the_first_request_after_an_outage_is_refused),
                T(outage_does_not_repeat_the_hook_of_a_lasting_failure),
                T(each_lease_that_expires_in_a_slow_outage_runs_its_hook_once),
                T(unsent_check_of_a_served_certificate_is_not_a_failure),
        };

        return cmocka_run_group_tests(tests, NULL, NULL);
}
