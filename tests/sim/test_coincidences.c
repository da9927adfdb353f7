/* tests/sim/test_coincidences.c: faults that need several events at once. The generated histories found each of them. */
#include "agent/config/config_flags.h"
#include "agent/store/store.h"
#include "common/clock.h"
#include "common/sys/unixsock.h"
#include "tests/sim/world.h"
#include "tests/sim/world_outputs.h"
#include "tests/sim/world_runner.h"

#define LEASE_S   600
#define RESTARTED TEMPLATE("out", USER, COMMAND("a"))
#define POLLED    TEMPLATE("out", USER, "")
#define IDLE      TEMPLATE("idle", KV, "")
#define BLOCK     "secret \"db\" {\n path = \"" DB "\"\n mint_burst = 20\n allow { user = \"1\" }\n}\n"
#define LISTENER  "listener \"unix\" { address = \"@/sock\" }\n"

static int setup(void **state)
{
        int r = world_setup(state);

        memset(programs, 0, sizeof(programs));
        config_flags_set(&(struct config_flags){.compat = true});
        world.lease_s = LEASE_S;
        return r;
}

static void on_relogin(struct api_relogin *request, int status, const char *error, uint64_t retry_after_usec)
{
        (void)request;
        (void)status;
        (void)error;
        (void)retry_after_usec;
}

static void relogin(void)
{
        static struct api_relogin request = {.done = on_relogin};
        void *arg;
        const struct api_control *control = world_control(&arg);

        control->relogin(&request, arg);
}

static void keep(uint64_t version)
{
        const struct peer peer = {.uid = 1, .gid = 1, .pidfd = -1};

        assert_int_equal(store_keep(world_store(), store_find(world_store(), "db"), &peer, "consumer", version,
                                    clock_boottime_usec()),
                         0);
}

static void denied_lease_waits_for_its_consumer_after_a_restart(void **state)
{
        uint64_t first;

        configure(LISTENER BLOCK);
        world_acknowledge("db");
        first = world_served("db")->number;
        rotate("db");
        keep(first);
        world_reject(
                "db"); /* The new user works a moment later, but the consumer cannot say so while it keeps the first. */
        world.away = true;
        (void)world_rotate("db");
        world_run_for(1);
        world_kill();
        world.away = false;
        world_start();
        world_run_for(5);
        assert_int_equal(world.leases, 3);
        assert_true(world_lease_lives(&world.lease[1]));
        world_run_for(15);
        assert_false(world_lease_lives(&world.lease[1]));
        (void)state;
}

static void rotation_spares_the_lease_of_a_reopened_template_until_it_has_another(void **state)
{
        configure(IDLE RESTARTED);
        world_kill();
        configure(IDLE TEMPLATE("out", USER, COMMAND("a") "perm = \"0600\"\n"));
        world_at(DB)->status = 500;
        configure(IDLE RESTARTED);
        (void)world_rotate(DB);
        world_run_for(200);
        assert_true(first_lease_lives());
        world_at(DB)->status = 0;
        world_run_for(20);
        assert_file("out", "u2");
        assert_true(first_lease_lives());
        assert_only_the_last_lease_remains();
        (void)state;
}

static void held_lease_is_checked_after_a_restart(void **state)
{
        configure(RESTARTED);
        programs['a'].exit_code = 1;
        rotate(DB);
        world_kill();
        world_pause(LEASE_S - 100);
        world_start();
        assert_first_lease_is_held();
        (void)state;
}

static void lookup_that_finds_an_earlier_expiry_advances_the_renewal(void **state)
{
        configure(POLLED);
        world_kill();
        world_pause(LEASE_S / 2.0);
        world_at("sys/leases/renew")->status = 403;
        world_at("sys/leases/renew")->times = 1;
        world_start();
        assert_first_lease_is_held();
        (void)state;
}

static void renewal_at_max_ttl_does_not_hide_a_failing_replacement(void **state)
{
        world.max_s = 1.5 * LEASE_S;
        configure(POLLED);
        world_at(DB)->status = 400;
        while (world_asked(DB) == 1)
                world_run_for(1);
        for (; world.now_s < world.lease[0].end_s; world_run_for(1))
                assert_string_not_equal(health(), "ok");
        (void)state;
}

/* Vault reports whole seconds, so a lookup can move the known expiry slightly. */
static void lookup_does_not_hide_a_failing_replacement(void **state)
{
        world.leases_not_renewable = true;
        configure(SECRET("verify = \"2s\"\n" FILE_BLOCK("out")));
        world_at(DB)->status = 400;
        while (world_asked(DB) == 1)
                world_run_for(1);
        world_run_for(2);
        for (unsigned i = 0; i < 20; i++) {
                world.lease[0].end_s += 1;
                world_run_for(2);
                assert_string_not_equal(health(), "ok");
        }
        (void)state;
}

/* The grace period of the first lease delays the replacement, which would also end the failure. */
static void failed_renewal_at_max_ttl_is_retried_after_a_lookup(void **state)
{
        world.lease_s = 3000;
        world.max_s = world.lease_s + 10;
        world.token_s = 1e6;
        configure("secret \"db\" {\n path = \"" DB "\"\n grace = \"10m\"\n" FILE_BLOCK("out") "}\n");
        rotate("db");
        world_pause(100);
        world_run_for(20);
        world_at("sys/leases/renew")->status = 500;
        world_pause(100);
        world_run_for(20);
        assert_string_equal(health(), "degraded");
        world_at("sys/leases/renew")->status = 0;
        world_run_for(100);
        assert_string_equal(health(), "ok");
        assert_file("out", "u2");
        (void)state;
}

/* The pause leaves 30 s after the outage, and the agent would otherwise take up to twice the outage's length. */
static void pause_during_an_outage(double ttl_s)
{
        configure(POLLED);
        world.away = true;
        world_pause(ttl_s - 170);
        world_run_for(130);
        world.away = false;
        world_run_for(100);
        assert_true(first_lease_lives());
}

static void lease_is_renewed_at_once_after_a_pause_in_an_outage(void **state)
{
        world.lease_s = 3000;
        world.token_s = 1e6;
        pause_during_an_outage(world.lease_s);
        (void)state;
}

static void token_is_renewed_at_once_after_a_pause_in_an_outage(void **state)
{
        world.lease_s = 1e6;
        pause_during_an_outage(world.token_s);
        (void)state;
}

static void token_is_looked_up_if_its_renewal_fails_after_a_pause(void **state)
{
        world.lease_s = 1e6;
        configure(POLLED);
        world_at("auth/token/renew-self")->status = 400;
        world_at("auth/token/renew-self")->times = 1;
        world_pause(world.token_s - 60);
        world_run_for(100);
        assert_int_equal(world_live(), 1);
        (void)state;
}

static void rotation_is_saved_while_a_new_token_is_waiting_for_its_lease(void **state)
{
        world.token_s = world.token_max_s = 500;
        configure(POLLED);
        world_at(DB)->status = 400;
        while (world.tokens == 1)
                world_run_for(1);
        world_run_for(2);
        (void)world_rotate(DB);
        world_kill();
        world_at(DB)->status = 0;
        world_start();
        world_run_for(35);
        assert_true(world.now_s < world.token[0].end_s);
        assert_false(first_lease_lives());
        (void)state;
}

static void token_that_a_cache_repeats_is_not_new_after_a_restart(void **state)
{
        world_use_cache(true);
        configure(POLLED);
        world_at("auth/token/lookup-self")->there_s = 5;
        relogin();
        world_run_for(1);
        world_at("auth/token/lookup-self")->there_s = 0;
        world_use_cache(false);
        restart();
        world_run_for(100);
        assert_int_equal(world.leases, 1);
        (void)state;
}

static void lease_that_arrives_during_a_doubt_is_not_replaced(void **state)
{
        configure(IDLE POLLED);
        world_at(DB)->back_s = 5;
        (void)world_rotate(DB);
        world_run_for(1);
        world_at(DB)->back_s = 0;
        world.refuses_tokens = world.refuses_logins = true;
        (void)world_rotate("kv/a");
        world_run_for(10);
        world.refuses_tokens = world.refuses_logins = false;
        world_run_for(200);
        assert_file("out", "u2");
        (void)state;
}

static void token_is_kept_if_its_refusal_turns_into_a_denial_during_a_login(void **state)
{
        configure(IDLE POLLED);
        world_at("auth/approle/login")->back_s = 5;
        world.refuses_tokens = world.lacks_policy = true;
        (void)world_rotate("kv/a");
        world_run_for(1);
        assert_int_equal(world.tokens, 2);
        world_run_for(3.5);
        world.refuses_tokens = false;
        world_run_for(10);
        world.lacks_policy = false;
        world_run_for(100);
        assert_file("out", "u1");
        (void)state;
}

static void removed_block_does_not_keep_a_lease_for_a_successor(void **state)
{
        configure(IDLE LISTENER BLOCK);
        world_acknowledge("db");
        rotate("db");
        world_at(DB)->status = 500;
        world.lease[1].revoked_s = world.now_s;
        world_reject("db");
        world_run_for(60);
        assert_true(first_lease_lives()); /* It is the last one that worked. */
        configure(IDLE);
        world_run_for(60);
        assert_false(first_lease_lives());
        (void)state;
}

static void command_that_takes_over_also_holds_its_own_first_file(void **state)
{
        configure(IDLE BLOCK LISTENER RESTARTED);
        programs['a'].exit_code = programs['b'].exit_code = 1;
        rotate("db");
        world_at("kv/late")->status = 500;
        configure(IDLE BLOCK LISTENER TEMPLATE("other", USER "{{ (secret `kv/late`).Data.content }}", COMMAND("b")));
        rotate("db");
        world_at("kv/late")->status = 0;
        world_run_for(60);
        assert_file("other", "u30");
        rotate("db");
        world_run_for(100);
        assert_true(world_lease_lives(&world.lease[2]));
        programs['b'].exit_code = 0;
        world_signal(SIGHUP);
        assert_only_the_last_lease_remains();
        (void)state;
}

/* The agent gives up a command that two restarts have interrupted, so the application may still use any earlier lease. */
static void command_that_is_given_up_twice_still_holds_its_first_lease(void **state)
{
        configure(RESTARTED);
        programs['a'].takes_s = 20;
        for (unsigned round = 0; round < 2; round++) {
                world_run_for(60);
                rotate(DB);
                restart();
                restart();
        }
        assert_int_equal(programs['a'].runs, 1 + 2 * 2);
        assert_first_lease_is_held();
        (void)state;
}

static void saved_lease_is_looked_up_if_its_renewal_fails(void **state)
{
        configure(POLLED);
        world_kill();
        world_pause(LEASE_S + 1);
        world_at("sys/leases/renew")->status = 500;
        world_start();
        world_run_for(5);
        assert_file("out", "u2");
        (void)state;
}

/* Only a renewal shows that the database user was dropped. */
static void lookup_does_not_end_the_renewals_that_check_a_saved_lease(void **state)
{
        configure(POLLED);
        world_at("sys/leases/renew")->status = 500;
        world_at("sys/leases/renew")->times = 3;
        restart();
        world_run_for(100);
        assert_int_equal(world_asked("sys/leases/renew"), 4);
        assert_int_equal(world_asked("sys/leases/lookup"), 1);
        assert_file("out", "u1");
        (void)state;
}

static void check_of_a_saved_lease_is_repeated_after_a_doubt(void **state)
{
        configure(POLLED);
        world_kill();
        world_pause(LEASE_S + 1);
        world.lacks_policy = true;
        world_start();
        world_run_for(5);
        world.lacks_policy = false;
        world_run_for(10);
        assert_file("out", "u2");
        (void)state;
}

/* The consumer repeats its request to keep the lease only some seconds after the start. */
static void replaced_token_is_checked_after_a_restart(void **state)
{
        uint64_t first;

        world.token_s = LEASE_S;
        configure(LISTENER BLOCK);
        world_acknowledge("db");
        first = world_served("db")->number;
        relogin();
        world_run_for(5);
        keep(first);
        world_kill();
        world_pause(LEASE_S - 100);
        world_start();
        for (unsigned i = 0; i < 30; i++) {
                world_run_for(5);
                keep(first);
        }
        assert_true(first_lease_lives());
        (void)state;
}

static void login_that_a_cache_repeated_long_ago_does_not_degrade_health(void **state)
{
        world.token_s = 900;
        world.token_max_s = 2400;
        world_use_cache(true);
        configure(POLLED);
        world_at("auth/token/renew-self")->status = 400;
        while (world_asked("auth/approle/login") == 1)
                world_run_for(1);
        world_at("auth/token/renew-self")->status = 0;
        world_run_for(1);
        world_use_cache(false);
        while (world.token[0].end_s < world.token[0].max_end_s)
                world_run_for(1);
        assert_int_equal(world.tokens, 1);
        world_pause(world.token[0].end_s - world.now_s - 60);
        for (; world.tokens == 1; world_run_for(1))
                assert_string_equal(health(), "ok");
        (void)state;
}

static void login_whose_token_is_discarded_ends_the_series_of_refusals(void **state)
{
        configure(IDLE POLLED);
        world.lacks_policy = true;
        world.secret_id = "another";
        (void)world_rotate("kv/a");
        world_run_for(10);
        world.secret_id = "right";
        world_run_for(60);
        world.lacks_policy = false;
        world_run_for(40);
        assert_int_equal(world.refused_logins, 1);
        assert_int_equal(world.logins, 2);
        world.secret_id = "another";
        relogin();
        world_run_for(61); /* This is the wait after a first refusal. */
        world.secret_id = "right";
        relogin();
        world_run_for(1);
        assert_int_equal(world.logins, 3);
        (void)state;
}

static void unanswered_lookup_of_a_new_token_does_not_end_the_old_leases(void **state)
{
        configure(IDLE SECRET(FILE_BLOCK("out")));
        world.refuses_tokens = true;
        (void)world_rotate("kv/a");
        while (world.tokens == 1)
                world_run_for(0.001);
        world.away = true;
        world_run_for(10);
        assert_non_null(world_served("db"));
        world.away = world.refuses_tokens = false;
        world_run_for(60);
        assert_string_equal(health(), "ok");
        assert_file("out", "u2");
        (void)state;
}

static void token_without_lookups_is_renewed_after_a_pause_and_a_restart(void **state)
{
        world.lease_s = 1e6;
        world.hide_lookup = true;
        configure(POLLED);
        world.away = true;
        world_pause(world.token_s - 100);
        world_run_for(5);
        world.away = false;
        restart();
        world_run_for(200);
        assert_true(first_lease_lives());
        (void)state;
}

/* Somebody else, such as a caching proxy, has renewed the token. */
static void later_expiry_that_a_lookup_finds_survives_a_restart(void **state)
{
        world.token_s = 900;
        configure(IDLE POLLED);
        world_run_for(500);
        world.token[0].end_s = world.now_s + world.token_s;
        world_at("kv/a")->status = 403;
        world_at("kv/a")->times = 1;
        (void)world_rotate("kv/a");
        world_run_for(450);
        restart();
        assert_int_equal(world.logins, 1);
        assert_file("out", "u1");
        (void)state;
}

static void token_is_checked_after_a_pause_during_its_login(void **state)
{
        world.lease_s = 1e6;
        world.hide_lookup = true;
        world_at("auth/token/lookup-self")->there_s = 5;
        configure(POLLED);
        world_pause(world.token_s - 100);
        world_run_for(200);
        assert_true(first_lease_lives());
        (void)state;
}

/* The user may fail only for that consumer, and the template's program still has it. */
static void denied_lease_of_a_closed_template_is_left_to_expire(void **state)
{
        configure(LISTENER BLOCK RESTARTED);
        world_kill();
        configure(LISTENER BLOCK TEMPLATE("out", USER, COMMAND("a") "perm = \"0600\"\n"));
        world_reject("db");
        world_run_for(2);
        world_reject("db");
        world_run_for(100);
        assert_int_equal(world.leases, 2);
        assert_file("out", "u1");
        assert_true(first_lease_lives());
        (void)state;
}

/* The command may have restarted its application before it failed, and another command delays its next run. */
static void fail_and_queue(bool has_restart, bool has_reload)
{
        configure(TEMPLATE("slow", KV, COMMAND("b")) RESTARTED);
        programs['a'].exit_code = 1;
        programs['b'].takes_s = 25;
        rotate(DB);
        world_run_for(100);
        world.content++;
        if (has_restart) {
                world_kill();
                delete_file("slow");
                world_start();
        }
        (void)world_rotate("kv/a");
        world_run_for(1);
        rotate(DB);
        world.content++;
        (void)world_rotate("kv/a");
        if (has_reload)
                world_signal(SIGHUP);
        world_run_for(40);
        assert_true(world_lease_lives(&world.lease[1]));
        world_run_for(60);
        assert_false(world_lease_lives(&world.lease[1]));
}

static void lease_of_a_failed_run_is_held_until_the_next_run(void **state)
{
        fail_and_queue(false, false);
        (void)state;
}

/* The first run may have restarted the application, and the second may have failed before it did so. */
static void lease_of_a_failed_run_is_left_to_expire(void **state)
{
        world.max_s = LEASE_S;
        configure(RESTARTED);
        programs['a'].exit_code = 1;
        rotate(DB);
        while (world.leases < 3)
                world_run_for(1);
        world_run_for(50);
        assert_true(world_lease_lives(&world.lease[1]));
        (void)state;
}

/* With an exec block, a saved lease that Vault cannot confirm is never current again, but it is still in the file. */
static void hook_that_a_restart_adds_holds_the_lease_in_the_file(void **state)
{
#define WITH_EXEC(keys)                                                                                                \
        "env_template \"V\" { contents = \"" KV "\" }\nexec { command = [\"x\"] }\n"                                   \
        "secret \"db\" {\n path = \"" DB "\"\n file \"@/db\" { }\n" keys "}\n"
        world.max_s = LEASE_S + 100;
        configure(WITH_EXEC(""));
        world_run_for(0.75 * LEASE_S);
        assert_int_equal(world.leases, 1);
        world_kill();
        programs['a'].exit_code = 1;
        configure(WITH_EXEC(ON_CHANGE("a")));
        world_run_for(60);
        assert_int_equal(world.leases, 2);
        assert_true(world_lease_lives(&world.lease[0]));
        (void)state;
}

static void reload_adds_no_hold_for_a_hook_that_has_not_run(void **state)
{
        configure(TEMPLATE("out", USER, COMMAND("a") ON_CHANGE("b")));
        programs['a'].exit_code = 1;
        rotate(DB);
        configure(TEMPLATE("out", USER, COMMAND("a") ON_CHANGE("b")));
        world_run_for(100);
        rotate(DB);
        world_run_for(200);
        assert_false(world_lease_lives(&world.lease[1]));
        (void)state;
}

static void lease_of_a_failed_run_is_held_after_a_reload(void **state)
{
        fail_and_queue(false, true);
        (void)state;
}

static void lease_of_a_failed_run_is_held_after_a_restart(void **state)
{
        fail_and_queue(true, false);
        (void)state;
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, world_teardown)

int main(void)
{
        const struct CMUnitTest tests[] = {
                TEST(denied_lease_waits_for_its_consumer_after_a_restart),
                TEST(rotation_spares_the_lease_of_a_reopened_template_until_it_has_another),
                TEST(held_lease_is_checked_after_a_restart),
                TEST(lookup_that_finds_an_earlier_expiry_advances_the_renewal),
                TEST(renewal_at_max_ttl_does_not_hide_a_failing_replacement),
                TEST(lookup_does_not_hide_a_failing_replacement),
                TEST(failed_renewal_at_max_ttl_is_retried_after_a_lookup),
                TEST(lease_is_renewed_at_once_after_a_pause_in_an_outage),
                TEST(token_is_renewed_at_once_after_a_pause_in_an_outage),
                TEST(token_is_looked_up_if_its_renewal_fails_after_a_pause),
                TEST(rotation_is_saved_while_a_new_token_is_waiting_for_its_lease),
                TEST(token_that_a_cache_repeats_is_not_new_after_a_restart),
                TEST(lease_that_arrives_during_a_doubt_is_not_replaced),
                TEST(token_is_kept_if_its_refusal_turns_into_a_denial_during_a_login),
                TEST(removed_block_does_not_keep_a_lease_for_a_successor),
                TEST(command_that_takes_over_also_holds_its_own_first_file),
                TEST(command_that_is_given_up_twice_still_holds_its_first_lease),
                TEST(saved_lease_is_looked_up_if_its_renewal_fails),
                TEST(lookup_does_not_end_the_renewals_that_check_a_saved_lease),
                TEST(check_of_a_saved_lease_is_repeated_after_a_doubt),
                TEST(replaced_token_is_checked_after_a_restart),
                TEST(login_that_a_cache_repeated_long_ago_does_not_degrade_health),
                TEST(login_whose_token_is_discarded_ends_the_series_of_refusals),
                TEST(unanswered_lookup_of_a_new_token_does_not_end_the_old_leases),
                TEST(token_without_lookups_is_renewed_after_a_pause_and_a_restart),
                TEST(later_expiry_that_a_lookup_finds_survives_a_restart),
                TEST(token_is_checked_after_a_pause_during_its_login),
                TEST(denied_lease_of_a_closed_template_is_left_to_expire),
                TEST(lease_of_a_failed_run_is_held_until_the_next_run),
                TEST(lease_of_a_failed_run_is_left_to_expire),
                TEST(hook_that_a_restart_adds_holds_the_lease_in_the_file),
                TEST(reload_adds_no_hold_for_a_hook_that_has_not_run),
                TEST(lease_of_a_failed_run_is_held_after_a_reload),
                TEST(lease_of_a_failed_run_is_held_after_a_restart),
        };

        return cmocka_run_group_tests(tests, NULL, NULL);
}
