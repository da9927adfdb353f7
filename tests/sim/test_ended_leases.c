/* tests/sim/test_ended_leases.c: only Vault's word lets the agent forget a lease (LEASES.md, rule 19). */
#include "agent/rules/ended.h"
#include "agent/store/health.h"
#include "common/buf.h"
#include "common/json/json.h"
#include "tests/sim/world.h"
#include "tests/sim/world_outputs.h"

#define LEASE_S 600
#define LOOKUP  "sys/leases/lookup"
#define REVOKE  "sys/leases/revoke"
#define MARK    "state/untracked"
#define LOST    "has lost track"

#define NAMED(name, path, keys)                                                                                        \
        "secret \"" name "\" {\n path = \"" path "\"\n mint_burst = 100\n verify = \"0\"\n" FILE_BLOCK(name) keys "}"  \
                                                                                                                  "\n"
#define UNTOLD NAMED("db", DB, "")
#define TOLD   NAMED("db", DB, "grace = \"1s\"\n")

static int setup(void **state)
{
        int r = world_setup(state);

        world.lease_s = LEASE_S;
        world.max_s = world.token_s = world.token_max_s = 1e6;
        return r;
}

static json_t *status(void)
{
        void *arg;
        const struct api_control *control = world_control(&arg);

        return control->status(0, arg);
}

/* Return: new: the lines for which `wait -strict NAME` waits. */
static char *awaited(const char *name)
{
        cleanup_json json_t *whole = status();
        struct buf lines = BUF_INIT;
        json_t *entry;
        size_t i;

        json_array_foreach (json_object_get(whole, "unfinished"), i, entry)
                if (!json_str(entry, "secret") || strcmp(json_str(entry, "secret"), name) == 0)
                        buf_printf(&lines, "%s\n", json_str(entry, "text"));
        return buf_take(&lines);
}

static void assert_wait_fails(const char *name, const char *reason)
{
        cleanup_free char *lines = awaited(name);

        if (!strstr(lines, reason))
                fail_msg("\"%s\" is not in: %s", reason, lines);
}

static void assert_wait_passes(const char *name)
{
        cleanup_free char *lines = awaited(name);

        assert_string_equal(lines, "");
}

static bool passes_strict_health(void)
{
        cleanup_json json_t *expiring = json_array();
        struct health h = {.tells_all = true, .expiring = expiring};
        const char *text;
        void *arg;
        const struct api_control *control = world_control(&arg);

        (void)control->health(&h, &text, arg);
        health_done(&h);
        return strcmp(text, "ok") == 0 && json_array_size(expiring) == 0;
}

static unsigned working_users(void)
{
        unsigned count = 0;

        for (unsigned i = 0; i < world.leases; i++)
                count += world_user_works(&world.lease[i]);
        return count;
}

static void assert_only_the_current_user_works(void)
{
        assert_int_equal(working_users(), 1);
        assert_wait_passes("db");
        assert_true(passes_strict_health());
}

static void deny(const char *path)
{
        world_at(path)->denied_tokens = array_len(world.token);
}

/* The first lease reaches max_ttl, and is left to expire because nothing tells its reader. */
static void let_first_lease_expire(void)
{
        world.max_s = LEASE_S;
        configure(UNTOLD);
        world.max_s = 1e6;
        world_run_to(LEASE_S + 1);
        assert_int_equal(world.leases, 2);
}

static void stop(void)
{
        world_signal(SIGTERM);
        world_run_for(20);
        assert_false(world.running);
}

/* --- confirming the end --- */

static void expiry_costs_one_lookup(void **)
{
        let_first_lease_expire();
        assert_wait_fails("db", "has not confirmed");
        world_run_for(3600);
        assert_int_equal(world_asked(LOOKUP), 1);
        assert_int_equal(world_asked(REVOKE), 0);
        assert_only_the_current_user_works();
}

static void revoked_lease_costs_no_lookup(void **)
{
        configure(TOLD);
        rotate("db");
        world_run_for(3600);
        assert_int_equal(world_asked(LOOKUP), 0);
        assert_only_the_current_user_works();
}

static void user_that_outlives_its_lease_is_reported_until_it_is_dropped(void **)
{
        world_fail_drops(true);
        let_first_lease_expire();
        world_run_for(5);
        for (unsigned restarts = 0; restarts < 2; restarts++) {
                assert_string_equal(health(), "degraded");
                assert_wait_fails("db", "Error 1396");
                world_run_for(3600);
                restart();
        }
        world_fail_drops(false);
        world_run_for(60);
        assert_only_the_current_user_works();
}

static void end_of_a_token_settles_nothing(void **)
{
        world.hashicorp = true;
        configure(TOLD);
        world_fail_drops(true);
        world_revoke_tokens();
        world_run_for(LEASE_S);
        assert_int_equal(working_users(), 2);
        assert_string_equal(health(), "degraded");
        world_fail_drops(false);
        world_run_for(60);
        assert_only_the_current_user_works();
}

static void lease_that_somebody_else_renews_is_revoked_only_by_rotate(void **)
{
        let_first_lease_expire();
        world.lease[0].end_s = 1e6;
        world_run_for(3600);
        assert_true(first_lease_lives());
        assert_string_equal(health(), "ok");
        assert_wait_fails("db", "somebody else has renewed it");
        assert_in_range(world_asked(LOOKUP), 2, 40);
        rotate("db");
        world_run_for(35);
        assert_only_the_current_user_works();
}

static void expiry_stands_if_the_policy_forbids_lookups(void **)
{
        deny(LOOKUP);
        let_first_lease_expire();
        world_run_for(30);
        assert_only_the_current_user_works();
        assert_int_equal(world_asked(LOOKUP), 2);
}

static void refused_token_does_not_count_as_such_a_policy(void **)
{
        world_fail_drops(true);
        let_first_lease_expire();
        world.refuses_tokens = true;
        world_run_for(120);
        world.refuses_tokens = false;
        world_run_for(400);
        assert_wait_fails("db", "Error 1396");
}

static void undropped_user_is_reported_if_the_policy_forbids_revocations(void **)
{
        deny(REVOKE);
        world_fail_drops(true);
        let_first_lease_expire();
        world_run_for(600);
        assert_string_equal(health(), "degraded");
        assert_wait_fails("db", "the policy forbids");
        world.lease[0].is_undropped = false; /* An administrator has revoked it. */
        world_run_for(60);
        assert_only_the_current_user_works();
}

static void long_grace_leaves_a_time_without_an_old_lease(void **)
{
        unsigned passed = 0;

        world.max_s = LEASE_S;
        configure(NAMED("db", DB, "grace = \"1h\"\n"));
        world_run_for(2 * LEASE_S);
        for (unsigned i = 0; i < LEASE_S / 10; i++) {
                cleanup_free char *lines = awaited("db");

                passed += *lines == '\0';
                world_run_for(10);
        }
        assert_true(passed >= 10);
}

static void slow_drop_raises_no_alarm_if_the_policy_forbids_revocations(void **)
{
        deny(REVOKE);
        world_fail_drops(true);
        let_first_lease_expire();
        for (int i = 0; i < 20; i++) {
                world_run_for(1);
                assert_string_equal(health(), "ok");
        }
        assert_wait_fails("db", "has not confirmed");
        world.lease[0].is_undropped = false;
        world_run_for(40);
        assert_only_the_current_user_works();
}

static void outage_delays_the_confirmation_without_an_alarm_afterwards(void **)
{
        let_first_lease_expire();
        world.away = true;
        world_run_for(100);
        assert_wait_fails("db", "has not confirmed");
        world.away = false;
        world_run_for(60);
        assert_only_the_current_user_works();
}

/* --- failed revocations --- */

static void fail_rotations(unsigned count)
{
        world_fail_drops(true);
        for (unsigned i = 0; i < count; i++) {
                rotate("db");
                world_run_for(60);
        }
}

static void expiry_stands_after_a_failure_if_the_policy_forbids_both_requests(void **)
{
        configure(TOLD);
        fail_rotations(1);
        world_fail_drops(false);
        deny(LOOKUP);
        deny(REVOKE);
        world_run_for(LEASE_S + 120);
        assert_only_the_current_user_works();
}

static void failed_revocation_stays_if_the_policy_forbids_only_lookups(void **)
{
        deny(LOOKUP);
        configure(TOLD);
        fail_rotations(1);
        world_run_for(LEASE_S);
        world.refuses_tokens = true;
        world_run_for(300);
        world.refuses_tokens = false;
        world_run_for(LEASE_S);
        assert_wait_fails("db", "Error 1396");
}

static void no_failed_revocation_is_forgotten(void **)
{
        world.lease_s = 86400;
        configure(TOLD);
        fail_rotations(10);
        restart();
        assert_string_equal(health(), "degraded");
        world_fail_drops(false);
        world_run_for(70);
        assert_only_the_current_user_works();
}

static void rotate_retries_them_at_once(void **)
{
        configure(TOLD);
        fail_rotations(3);
        world_run_for(3600);
        world_fail_drops(false);
        rotate("db");
        assert_only_the_current_user_works();
}

static void retries_of_all_secrets_share_one_pace(void **)
{
        unsigned before;

        configure(TOLD NAMED("b", "database/creds/b", "") NAMED("c", "database/creds/c", ""));
        world_fail_drops(true);
        for (unsigned i = 0; i < 10; i++) {
                assert_int_equal(world_rotate(NULL), 202);
                world_run_for(60);
        }
        world_run_for(2 * LEASE_S);
        assert_int_equal(working_users(), 33);
        before = world_asked(REVOKE);
        world_run_for(3600);
        assert_in_range(world_asked(REVOKE) - before, 60, 180);
        world_fail_drops(false);
        world_run_for(65);
        assert_int_equal(working_users(), 3);
        assert_string_equal(health(), "ok");
}

static void limit_marks_the_displaced_leases_until_an_operator_confirms_them(void **)
{
        configure(TOLD);
        fail_rotations(ENDED_FAILED_MAX);
        world_run_for(LEASE_S);
        assert_int_equal(count_warnings(LOST), 0);
        fail_rotations(1);
        world_run_for(LEASE_S);
        world_fail_drops(false);
        world_run_for(30 * 86400);
        restart();
        assert_int_equal(working_users(), 2);
        assert_wait_fails("db", LOST);
        assert_false(passes_strict_health());
        delete_file(MARK);
        assert_wait_passes("db");
        assert_true(passes_strict_health());
}

static void revoking_stop_keeps_the_record_of_an_undropped_user(void **)
{
        configure("on_stop = \"revoke\"\n" TOLD);
        fail_rotations(1);
        world_run_for(LEASE_S);
        stop();
        world_start();
        world_run_for(10);
        assert_string_equal(health(), "degraded");
        world_fail_drops(false);
        world_run_for(60);
        assert_false(world_user_works(&world.lease[0]));
}

static void revoking_stop_during_an_outage_keeps_the_current_lease(void **)
{
        configure("on_stop = \"revoke\"\n" TOLD);
        world.away = true;
        stop();
        world.away = false;
        world_start();
        world_run_for(10);
        assert_int_equal(world.leases, 2);
        assert_only_the_current_user_works();
}

/* --- lost records --- */

static void move_vault(const char *config)
{
        world_kill();
        world.address = "http://127.0.0.1:2";
        configure(config);
        world_run_for(10);
}

static void new_address_fails_the_strict_checks_until_the_old_lease_has_expired(void **)
{
        configure(TOLD);
        move_vault(TOLD);
        restart();
        assert_wait_fails("db", LOST);
        assert_false(passes_strict_health());
        assert_string_equal(health(), "ok");
        world_run_to(LEASE_S + 5);
        assert_only_the_current_user_works();
        assert_null(world_read(MARK));
}

static void new_address_without_a_lease_changes_nothing(void **)
{
        configure(TEMPLATE("out", KV, ""));
        move_vault(TEMPLATE("out", KV, ""));
        assert_wait_passes("kv/a");
        assert_true(passes_strict_health());
}

static void lost_record_of_an_undropped_user_never_lapses(void **)
{
        configure(TOLD);
        fail_rotations(1);
        move_vault(TOLD);
        world_run_for(86400);
        assert_wait_fails("db", "Vault has failed to revoke");
}

static void revoking_stop_keeps_the_mark(void **)
{
        configure(TOLD);
        move_vault("on_stop = \"revoke\"\n" TOLD);
        stop();
        world_start();
        world_run_for(10);
        assert_wait_fails("db", LOST);
}

static void rotate_while_the_state_is_full(void)
{
        configure(UNTOLD);
        world_limit_files(200);
        (void)world_rotate("db");
        world_run_for(2);
        world_limit_files(UINT64_MAX);
}

static void restart_with_a_full_state_fails_the_strict_checks(void **)
{
        rotate_while_the_state_is_full();
        restart();
        assert_wait_fails("db", LOST);
}

static void successful_save_takes_its_mark_back(void **)
{
        rotate_while_the_state_is_full();
        world_run_for(10);
        restart();
        world_run_for(30);
        assert_only_the_current_user_works();
}

/* --- leases that nothing reads any more --- */

static void run_once(void)
{
        world.exit_after_auth = true;
        world_start();
        world_run_for(10);
        assert_false(world.running);
        world.exit_after_auth = false;
}

static void one_shot_run_spares_an_earlier_lease_until_rotate(void **)
{
        world.leases_not_renewable = true;
        configure(TOLD);
        stop();
        run_once();
        configure(TOLD);
        world_run_for(60);
        assert_true(first_lease_lives());
        assert_wait_fails("db", "leasekeeper rotate");
        rotate("db");
        world_run_for(5);
        assert_only_the_current_user_works();
}

/* Return: how many ended leases the state has afterwards. */
static unsigned run_ten_times(void)
{
        cleanup_free char *record = NULL;
        unsigned count = 0;

        world.leases_not_renewable = true;
        for (unsigned i = 0; i < 10; i++) {
                run_once();
                world_run_for(LEASE_S);
        }
        record = world_read("state/secret-db.json");
        for (const char *at = record; (at = strstr(at, "\"ended\"")); at++)
                count++;
        return count;
}

static void one_shot_runs_confirm_the_ends_of_earlier_leases(void **)
{
        configure(TOLD);
        stop();
        assert_int_equal(run_ten_times(), 0);
        deny(LOOKUP);
        assert_in_range(run_ten_times(), 0, 2);
}

static void one_shot_runs_retry_a_failed_revocation(void **)
{
        configure(TOLD);
        fail_rotations(3);
        stop();
        world_run_for(LEASE_S);
        world_fail_drops(false);
        assert_int_equal(run_ten_times(), 0);
        assert_false(world_user_works(&world.lease[0]));
}

static void lease_of_a_former_path_counts_for_every_name(void **)
{
        configure(TEMPLATE("out", USER, ""));
        configure(TEMPLATE("out", "{{ (secret `database/creds/new`).Data.username }}", ""));
        rotate("database/creds/new");
        world_run_for(60);
        assert_true(first_lease_lives());
        assert_wait_fails("database/creds/new", DB ":");
        assert_int_equal(world_rotate(DB), 202);
        world_run_for(35);
        assert_int_equal(working_users(), 1);
        assert_wait_passes("database/creds/new");
}

#define world_test(name) cmocka_unit_test_setup_teardown(name, setup, world_teardown)

int main(void)
{
        const struct CMUnitTest tests[] = {
                world_test(expiry_costs_one_lookup),
                world_test(revoked_lease_costs_no_lookup),
                world_test(user_that_outlives_its_lease_is_reported_until_it_is_dropped),
                world_test(end_of_a_token_settles_nothing),
                world_test(lease_that_somebody_else_renews_is_revoked_only_by_rotate),
                world_test(expiry_stands_if_the_policy_forbids_lookups),
                world_test(refused_token_does_not_count_as_such_a_policy),
                world_test(undropped_user_is_reported_if_the_policy_forbids_revocations),
                world_test(outage_delays_the_confirmation_without_an_alarm_afterwards),
                world_test(long_grace_leaves_a_time_without_an_old_lease),
                world_test(slow_drop_raises_no_alarm_if_the_policy_forbids_revocations),
                world_test(expiry_stands_after_a_failure_if_the_policy_forbids_both_requests),
                world_test(failed_revocation_stays_if_the_policy_forbids_only_lookups),
                world_test(no_failed_revocation_is_forgotten),
                world_test(rotate_retries_them_at_once),
                world_test(retries_of_all_secrets_share_one_pace),
                world_test(limit_marks_the_displaced_leases_until_an_operator_confirms_them),
                world_test(revoking_stop_keeps_the_record_of_an_undropped_user),
                world_test(revoking_stop_during_an_outage_keeps_the_current_lease),
                world_test(new_address_fails_the_strict_checks_until_the_old_lease_has_expired),
                world_test(new_address_without_a_lease_changes_nothing),
                world_test(lost_record_of_an_undropped_user_never_lapses),
                world_test(revoking_stop_keeps_the_mark),
                world_test(restart_with_a_full_state_fails_the_strict_checks),
                world_test(successful_save_takes_its_mark_back),
                world_test(one_shot_run_spares_an_earlier_lease_until_rotate),
                world_test(one_shot_runs_retry_a_failed_revocation),
                world_test(one_shot_runs_confirm_the_ends_of_earlier_leases),
                world_test(lease_of_a_former_path_counts_for_every_name),
        };

        return cmocka_run_group_tests(tests, NULL, NULL);
}
