/* tests/sim/test_consumers.c: consumers that keep a replaced version, and consumers whose reject no longer applies. */
#include <setjmp.h>
#include <signal.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>
#include <string.h>

#include <cmocka.h>

#include "agent/store/store.h"
#include "common/clock.h"
#include "common/mem.h"
#include "common/sys/unixsock.h"
#include "tests/sim/world.h"

#define DB  "database/creds/notes"
#define UID 1

static void configure(const char *settings)
{
        cleanup_free char *text = mem_printf("on_hup = \"reload\"\n"
                                             "secret \"any\" { path = \"kv/any\"  file \"%s/any.json\" { } }\n"
                                             "secret \"db\" { path = \"" DB "\" %s }\n",
                                             world.dir, settings);

        world_config(text);
}

static void start(const char *settings)
{
        world.lease_s = 600;
        world.max_s = world.token_s = world.token_max_s = 86400;
        configure(settings);
        world_start();
        world_run_for(1);
}

static struct store_secret *db(void)
{
        return store_find(world_store(), "db");
}

static uint64_t receive(const char *consumer)
{
        assert_int_equal(store_give(world_store(), db(), UID, consumer), 0);
        return store_current(db())->number;
}

static uint64_t acknowledge(const char *consumer)
{
        uint64_t version = receive(consumer);

        assert_int_equal(store_ack(world_store(), db(), UID, consumer, version), 0);
        return version;
}

static void deny(const char *consumer)
{
        assert_int_equal(store_reject(world_store(), db(), UID, consumer, receive(consumer), STORE_DENIED), 0);
}

static const char *keep(const char *consumer, uint64_t version)
{
        const struct peer peer = {.uid = UID, .gid = 7, .pidfd = -1};

        return store_keep(world_store(), db(), &peer, consumer, version, clock_boottime_usec());
}

/* Repeats the request as the libraries do. Return: the last refusal; NULL. */
static const char *keep_for(const char *consumer, uint64_t version, unsigned seconds)
{
        const char *refusal = NULL;

        for (unsigned elapsed = 0; elapsed < seconds; elapsed += 15) {
                refusal = keep(consumer, version);
                world_run_for(15);
        }
        return refusal;
}

static void rotate(void)
{
        unsigned leases = world.leases;

        assert_int_equal(world_rotate("db"), 202);
        world_run_for(1);
        assert_int_equal(world.leases, leases + 1);
}

static bool first_lease_lives(void)
{
        return world_lease_lives(&world.lease[0]);
}

static void rule_3_hold_ends_when_no_rule_admits_its_consumer(void **state)
{
        uint64_t old;

        (void)state;
        start("grace = \"1s\" allow { user = \"1\" }");
        old = acknowledge("job");
        assert_null(keep("job", old));
        rotate();
        configure("grace = \"1s\" allow { group = \"7\" }");
        world_signal(SIGHUP);
        world_run_for(10);
        assert_true(first_lease_lives());
        configure("grace = \"1s\" allow { group = \"8\" }");
        world_signal(SIGHUP);
        world_run_for(3);
        assert_false(first_lease_lives());
}

static void rule_3_kept_version_is_renewed_until_its_consumer_acknowledges(void **state)
{
        uint64_t old;

        (void)state;
        start("");
        old = acknowledge("job");
        rotate();
        assert_null(keep_for("job", old, 1800));
        assert_true(first_lease_lives());
        acknowledge("job");
        world_run_for(1);
        assert_false(first_lease_lives());
        assert_non_null(keep("job", old));
}

static void assert_notice_is_given_and_the_hold_stands(void)
{
        unsigned noticed = 0;
        uint64_t old;

        configure("");
        world_start();
        world_run_for(1);
        old = acknowledge("job");
        rotate();
        for (unsigned seconds = 0; first_lease_lives() && !keep("job", old); seconds++) {
                assert_true(seconds < 2000);
                noticed += store_is_expiring(world_store(), db(), old, clock_boottime_usec());
                assert_false(
                        store_is_expiring(world_store(), db(), store_current(db())->number, clock_boottime_usec()));
                world_run_for(1);
        }
        assert_in_range(noticed, 2, 4);
}

static void rule_3_notice_of_max_ttl_does_not_end_the_hold(void **state)
{
        (void)state;
        world.lease_s = 600;
        world.max_s = 1000;
        world.token_s = world.token_max_s = 86400;
        assert_notice_is_given_and_the_hold_stands();
}

static void rule_3_notice_is_also_given_before_the_token_expires(void **state)
{
        (void)state;
        world.lease_s = world.max_s = 86400;
        world.token_s = 300;
        world.token_max_s = 1000;
        assert_notice_is_given_and_the_hold_stands();
}

static void rule_3_hold_of_a_dead_consumer_ends_after_a_minute_and_the_grace_period(void **state)
{
        uint64_t old;

        (void)state;
        start("");
        old = acknowledge("job");
        rotate();
        assert_null(keep("job", old));
        world_run_for(89);
        assert_true(first_lease_lives());
        world_run_for(2);
        assert_false(first_lease_lives());
}

static void rule_3_keep_limit_counts_from_the_replacement(void **state)
{
        uint64_t old;

        (void)state;
        start("keep_limit = \"200s\"");
        old = acknowledge("job");
        assert_null(keep_for("job", old, 900));
        rotate();
        assert_null(keep_for("job", old, 210));
        assert_non_null(strstr(keep_for("job", old, 15), "keep_limit has passed"));
        assert_true(first_lease_lives());
        world_run_for(6);
        assert_false(first_lease_lives());
}

static void rule_3_reload_with_keep_limit_0_ends_the_holds(void **state)
{
        uint64_t old;

        (void)state;
        start("");
        old = acknowledge("job");
        rotate();
        assert_null(keep_for("job", old, 120));
        configure("keep_limit = 0");
        world_signal(SIGHUP);
        world_run_for(1);
        assert_non_null(strstr(keep_for("job", old, 30), "keep_limit is 0"));
        assert_false(first_lease_lives());
}

static void rule_3_kept_version_ends_at_max_ttl(void **state)
{
        uint64_t old;

        (void)state;
        start("");
        world.lease[0].max_end_s = world.now_s + 1000;
        old = acknowledge("job");
        rotate();
        assert_null(keep_for("job", old, 975));
        assert_true(first_lease_lives());
        assert_non_null(strstr(keep_for("job", old, 60), "it is gone"));
        assert_int_equal(world_live(), 1);
}

static void rule_3_consumer_releases_only_its_own_hold(void **state)
{
        uint64_t old;

        (void)state;
        start("");
        old = acknowledge("quick");
        acknowledge("slow");
        rotate();
        assert_non_null(strstr(keep("stranger", old), "not given"));
        assert_null(keep("quick", old));
        assert_null(keep("slow", old));
        acknowledge("quick");
        assert_non_null(strstr(keep("quick", old), "acknowledged a later version"));
        world_run_for(80);
        assert_true(first_lease_lives());
}

static void rule_3_kept_version_survives_further_rotations_and_a_restart(void **state)
{
        uint64_t old;

        (void)state;
        start("");
        old = acknowledge("job");
        for (int i = 0; i < 6; i++) {
                rotate();
                receive("job");
                assert_null(keep_for("job", old, 75));
        }
        world_kill();
        world_start();
        world_run_for(1);
        assert_null(keep_for("job", old, 900));
        assert_true(first_lease_lives());
        assert_int_equal(world_live(), 2);
}

static size_t users_of(uint64_t version)
{
        cleanup_json json_t *users = store_users(db(), version, clock_boottime_usec(), true);

        return json_array_size(users);
}

/* These are the consumers that the warning names. */
static void consumer_that_keeps_versions_uses_only_those_that_it_asks_for(void **state)
{
        struct consumer *stream;
        uint64_t first, second;

        (void)state;
        start("grace = \"100s\" keep_limit = \"100s\"");
        first = acknowledge("job");
        assert_int_equal(users_of(first), 0);
        assert_int_equal(store_hold_consumer(world_store(), UID, "job", &stream), 0);
        assert_int_equal(users_of(first), 1);
        assert_null(keep("job", first));
        rotate();
        second = receive("job");
        assert_null(keep("job", second));
        assert_null(keep_for("job", first, 75));
        assert_int_equal(users_of(second), 0);
        world_run_for(50);
        assert_non_null(keep("job", first));
        assert_null(keep("job", second));
        assert_int_equal(users_of(first), 1);
        store_release_consumer(world_store(), stream);
}

/* The job cannot acknowledge the second version while it keeps the first, although it may be using both. */
static void rule_3_rejected_version_can_be_kept_by_a_consumer_that_could_not_acknowledge_it(void **state)
{
        uint64_t first, second;

        (void)state;
        start("mint_burst = 10");
        first = acknowledge("job");
        rotate();
        assert_null(keep("job", first));
        second = receive("job");
        deny("replica");
        world_run_for(2);
        deny("replica");
        world_run_for(2);
        assert_int_equal(world.leases, 3);
        assert_null(keep("job", second));
        world_run_for(50);
        assert_int_equal(world_live(), 3);
}

/* The pool works with the second version, but an idle connection of the first keeps it from acknowledging. */
static void rule_3_suspected_version_has_its_grace_period(void **state)
{
        (void)state;
        start("mint_burst = 10");
        acknowledge("pool");
        rotate();
        assert_int_equal(store_reject(world_store(), db(), UID, "pool", receive("pool"), STORE_SUSPECT), 0);
        world_run_for(40);
        assert_false(first_lease_lives());
        rotate();
        world_run_for(25);
        assert_true(world_lease_lives(&world.lease[1]));
}

/* The primary accepts each version at once. The replica refuses it for lag_s, and its consumer reports that every second. */
static void follow_with_replica(unsigned lag_s, unsigned seconds)
{
        uint64_t version = 0;

        for (unsigned age_s = 0; seconds-- > 0; age_s++) {
                if (acknowledge("primary") != version)
                        age_s = 0;
                version = receive("replica");
                if (age_s < lag_s)
                        deny("replica");
                else
                        acknowledge("replica");
                world_run_for(1);
        }
}

static void expect_one_replacement_for_each_rotation(const char *settings, unsigned lag_s)
{
        start(settings);
        follow_with_replica(0, 300);
        for (unsigned rotations = 1; rotations <= 2; rotations++) {
                rotate();
                follow_with_replica(lag_s, 900);
                assert_int_equal(world.leases, 1 + 2 * rotations);
                assert_int_equal(world_live(), 1);
        }
}

static void rule_15_lagging_replica_costs_one_replacement(void **state)
{
        (void)state;
        expect_one_replacement_for_each_rotation("", 8);
}

static void rule_15_lagging_replica_does_not_use_up_a_large_mint_budget(void **state)
{
        (void)state;
        expect_one_replacement_for_each_rotation("mint_burst = 100", 120);
}

/* The budget has no mint to spare, so the replacement stays pending for most of a minute. */
static void start_with_pending_replacement(void)
{
        start("mint_burst = 2");
        acknowledge("a");
        acknowledge("b");
        deny("a");
        world_run_for(2);
        deny("a");
        world_run_for(2);
        assert_int_equal(world.leases, 1);
}

static void rule_15_acknowledgement_withdraws_the_consumers_reject(void **state)
{
        (void)state;
        start_with_pending_replacement();
        acknowledge("a");
        world_run_for(300);
        assert_int_equal(world.leases, 1);
}

static void rule_15_reject_of_another_consumer_stays_also_over_a_restart(void **state)
{
        (void)state;
        start_with_pending_replacement();
        world_kill();
        world_start();
        world_run_for(1);
        deny("b");
        acknowledge("b");
        acknowledge("c");
        world_run_for(300);
        assert_int_equal(world.leases, 2);
}

#define LOOKUP "sys/leases/lookup"

/* A program starts and fails every two seconds. Return: the number of lookups in that time. */
static unsigned crash_loop(unsigned seconds)
{
        unsigned before = world_asked(LOOKUP);

        for (unsigned elapsed = 0; elapsed < seconds; elapsed += 2) {
                assert_int_equal(store_reject(world_store(), db(), UID, "a", receive("a"), STORE_EXITED), 0);
                world_run_for(2);
        }
        return world_asked(LOOKUP) - before;
}

static void rule_15_crash_loop_costs_one_lookup_a_minute_and_no_lease(void **state)
{
        (void)state;
        start("verify = 0");
        assert_int_equal(crash_loop(80), 5);
        assert_in_range(crash_loop(3600), 50, 60);
        assert_int_equal(world.leases, 1);
        world.lease[0].revoked_s = world.now_s;
        crash_loop(62);
        assert_int_equal(world.leases, 2);

        world_run_for(125);
        assert_int_equal(crash_loop(6), 2);
}

/* The first lookup comes while Vault is still revoking the lease, and the program is started only once more. */
static void rule_15_early_report_of_an_exit_is_postponed(void **state)
{
        (void)state;
        start("verify = 0");
        assert_int_equal(crash_loop(2), 1);
        world.lease[0].revoked_s = world.now_s;
        assert_int_equal(crash_loop(2), 0);
        world_run_for(2);
        assert_int_equal(world.leases, 2);
        world_run_for(300);
        assert_int_equal(world_asked(LOOKUP), 2);
}

static void rule_15_withdrawn_reject_leaves_the_operators_rotation(void **state)
{
        (void)state;
        start_with_pending_replacement();
        assert_int_equal(world_rotate("db"), 429);
        acknowledge("a");
        world_run_for(300);
        assert_int_equal(world.leases, 2);
}

static void rule_15_operators_rotation_behind_a_reject_is_saved(void **state)
{
        (void)state;
        start_with_pending_replacement();
        assert_int_equal(world_rotate("db"), 429);
        world_kill();
        world_start();
        world_run_for(1);
        acknowledge("a");
        world_run_for(300);
        assert_int_equal(world.leases, 2);
}

#define CROWD 100

static const char *member(unsigned number)
{
        static char id[16];

        snprintf(id, sizeof(id), "worker-%u", number);
        return id;
}

static uint64_t start_with_crowd(void)
{
        start("mint_burst = 10");
        for (unsigned i = 0; i < CROWD; i++)
                acknowledge(member(i));
        world_run_for(2);
        return store_current(db())->number;
}

static void crash(void)
{
        world_kill();
        world_start();
        world_run_for(1);
}

static void rotation_is_not_saved_once_for_each_of_many_consumers(void **state)
{
        unsigned saves = 0;

        (void)state;
        start_with_crowd();
        rotate();
        for (unsigned i = 0; i < CROWD; i++) {
                cleanup_free char *before = world_read("state/secret-db.json"), *after = NULL;

                assert_true(first_lease_lives());
                acknowledge(member(i));
                world_run_for(0.001);
                after = world_read("state/secret-db.json");
                saves += strcmp(before, after) != 0;
        }
        assert_int_equal(saves, 1);
        world_run_for(1.1);
        assert_false(first_lease_lives());
}

static void rule_3_each_of_many_consumers_can_keep_its_version_after_a_crash(void **state)
{
        start_with_crowd();
        rotate();
        for (unsigned i = 0; i < CROWD; i++)
                receive(member(i));
        receive("newcomer");
        world_run_for(1.1);
        crash();
        assert_null(keep("newcomer", store_current(db())->number));
        assert_non_null(keep("stranger", store_current(db())->number));
        for (unsigned i = 0; i < CROWD; i++)
                assert_null(keep(member(i), store_current(db())->number));
        (void)state;
}

static void rule_3_last_of_many_consumers_has_its_grace_period_after_a_crash(void **state)
{
        (void)state;
        start_with_crowd();
        rotate();
        for (unsigned i = 0; i < CROWD; i++)
                acknowledge(member(i));
        crash();
        world_run_for(35);
        assert_false(first_lease_lives());
        rotate();
        for (unsigned i = 0; i < CROWD - 1; i++)
                acknowledge(member(i));
        world_run_for(25);
        assert_true(world_lease_lives(&world.lease[1]));
        world_run_for(10);
        assert_false(world_lease_lives(&world.lease[1]));
}

static void many_new_consumers_are_saved_together(void **state)
{
        cleanup_free char *saved = NULL;
        unsigned saves = 0;

        (void)state;
        start_with_crowd();
        for (unsigned i = CROWD; i < 2 * CROWD; i++) {
                cleanup_free char *before = world_read("state/secret-db.json"), *after = NULL;

                acknowledge(member(i));
                world_run_for(0.5);
                after = world_read("state/secret-db.json");
                saves += strcmp(before, after) != 0;
        }
        assert_int_equal(saves, 1);
        world_run_for(1.1);
        saved = world_read("state/secret-db.json");
        assert_non_null(strstr(saved, member(2 * CROWD - 1)));
}

static void new_consumers_do_not_delay_a_revocation(void **state)
{
        (void)state;
        start_with_crowd();
        rotate();
        for (unsigned i = 0; i < CROWD; i++)
                acknowledge(member(i));
        for (unsigned i = CROWD; i < CROWD + 3; i++) {
                acknowledge(member(i));
                world_run_for(0.5);
        }
        assert_false(first_lease_lives());
}

/* Two consumers join the crowd. The state does not have the name of the second one yet. Return: the version that they get. */
static uint64_t start_with_unsaved_consumer(void)
{
        uint64_t version = start_with_crowd();
        cleanup_free char *saved = NULL;

        receive(member(CROWD));
        receive("unsaved");
        saved = world_read("state/secret-db.json");
        assert_null(strstr(saved, "unsaved"));
        return version;
}

static void rotate_for_all_but_the_unsaved_consumer(void)
{
        rotate();
        for (unsigned i = 0; i <= CROWD; i++)
                acknowledge(member(i));
}

static void rule_3_unsaved_consumer_has_its_grace_period_after_two_crashes(void **state)
{
        (void)state;
        start_with_unsaved_consumer();
        crash();
        acknowledge(member(CROWD));
        world_run_for(2);
        crash();
        rotate_for_all_but_the_unsaved_consumer();
        world_run_for(25);
        assert_true(first_lease_lives());
        world_run_for(10);
        assert_false(first_lease_lives());
        rotate_for_all_but_the_unsaved_consumer();
        world_run_for(1.1);
        assert_int_equal(world_live(), 1);
}

static void rule_3_unsaved_consumer_can_keep_its_version_after_a_crash(void **state)
{
        uint64_t old = start_with_unsaved_consumer();

        (void)state;
        crash();
        rotate_for_all_but_the_unsaved_consumer();
        assert_non_null(keep("unsaved", store_current(db())->number));
        assert_null(keep_for("unsaved", old, 300));
        assert_true(first_lease_lives());
}

/* Releases up to 0.7.0 read the flag, and the two lowest bits of the last member. */
static void unsaved_consumer_is_an_unnamed_reader_to_older_releases(void **state)
{
        cleanup_free char *expected =
                mem_printf("[%llu,true,true,5]", (unsigned long long)start_with_unsaved_consumer());
        cleanup_free char *saved = world_read("state/secret-db.json");

        (void)state;
        assert_non_null(strstr(saved, expected));
}

static void shutdown_saves_new_consumers_by_name(void **state)
{
        (void)state;
        start_with_unsaved_consumer();
        world_signal(SIGTERM);
        world_run_for(0.5);
        assert_false(world.running);
        world_start();
        world_run_for(1);
        rotate_for_all_but_the_unsaved_consumer();
        world_run_for(5);
        assert_true(first_lease_lives());
        acknowledge("unsaved");
        world_run_for(1.1);
        assert_false(first_lease_lives());
}

static void shutdown_saves_the_acknowledgements_of_many_consumers(void **state)
{
        uint64_t old = start_with_crowd();

        (void)state;
        rotate();
        for (unsigned i = 1; i < CROWD; i++)
                acknowledge(member(i));
        world_signal(SIGTERM);
        world_run_for(0.5);
        assert_false(world.running);
        world_start();
        world_run_for(1);
        assert_true(first_lease_lives());
        assert_non_null(keep(member(CROWD - 1), old));
        acknowledge(member(0));
        world_run_for(1.1);
        assert_false(first_lease_lives());
}

/* --- commands that have exited --- */

static void run_commands(unsigned first, unsigned end, bool do_finish)
{
        for (unsigned i = first; i < end; i++) {
                cleanup_free char *id = mem_printf("exec-true-%08x", i);

                acknowledge(id);
                if (do_finish)
                        store_note_finished(world_store(), db(), UID, id);
        }
        world_run_for(2);
}

/* The rest of the state has times, whose length varies. */
static size_t saved_readers_len(void)
{
        cleanup_free char *saved = world_read("state/secret-db.json");
        cleanup_json json_t *top = json_loads(saved, 0, NULL);
        const json_t *readers = json_object_get(json_object_get(top, "content"), "readers");

        assert_non_null(readers);
        return json_dumpb(readers, NULL, 0, JSON_COMPACT);
}

static void finished_commands_leave_nothing_behind(void **state)
{
        cleanup_json json_t *holders = NULL;
        size_t len;

        (void)state;
        start("");
        run_commands(0, 10, true);
        len = saved_readers_len();
        run_commands(10, 10000, true);
        holders = store_holders(db(), store_current(db())->number);
        assert_int_equal(saved_readers_len(), len);
        assert_int_equal(json_array_size(holders), 0);
        assert_int_equal(store_consumers(world_store()), 0);
}

static void rule_3_lease_of_a_finished_job_has_only_its_grace_period(void **state)
{
        uint64_t old;

        (void)state;
        start("");
        old = acknowledge("exec-job");
        rotate();
        assert_null(keep_for("exec-job", old, 120));
        store_note_finished(world_store(), db(), UID, "exec-job");
        world_run_for(29);
        assert_true(first_lease_lives());
        world_run_for(2);
        assert_false(first_lease_lives());
}

/* The command may have passed its credentials on, as to a container that it has started. */
static void rule_3_service_does_not_acknowledge_for_a_finished_command(void **state)
{
        (void)state;
        start("mint_burst = 10");
        acknowledge("exec-service");
        run_commands(0, 1, true);
        world_kill();
        world_start();
        world_run_for(1);
        rotate();
        acknowledge("exec-service");
        world_run_for(28);
        assert_true(first_lease_lives());
        world_run_for(3);
        assert_false(first_lease_lives());

        rotate();
        acknowledge("exec-service");
        world_run_for(2);
        assert_false(world_lease_lives(&world.lease[1]));
}

static void rule_3_finished_job_leaves_the_hold_of_another(void **state)
{
        uint64_t old;

        (void)state;
        start("grace = \"1s\"");
        old = acknowledge("exec-short");
        acknowledge("exec-long");
        assert_null(keep("exec-short", old));
        assert_null(keep("exec-long", old));
        rotate();
        store_note_finished(world_store(), db(), UID, "exec-short");
        world_run_for(50);
        assert_true(first_lease_lives());
}

/* The job is the longest silent, as after a restart of the agent, and the table is still full when it returns. */
static void rule_3_evicted_job_can_keep_its_version(void **state)
{
        uint64_t old;

        (void)state;
        start("");
        store_limit_consumers(world_store(), 8);
        old = acknowledge("exec-job");
        rotate();
        run_commands(0, 8, false);
        assert_null(keep_for("exec-job", old, 300));
        assert_true(first_lease_lives());
}

int main(void)
{
        const struct CMUnitTest tests[] = {
                cmocka_unit_test_setup_teardown(rule_3_hold_ends_when_no_rule_admits_its_consumer, world_setup,
                                                world_teardown),
                cmocka_unit_test_setup_teardown(rule_3_kept_version_is_renewed_until_its_consumer_acknowledges,
                                                world_setup, world_teardown),
                cmocka_unit_test_setup_teardown(rule_3_hold_of_a_dead_consumer_ends_after_a_minute_and_the_grace_period,
                                                world_setup, world_teardown),
                cmocka_unit_test_setup_teardown(rule_3_keep_limit_counts_from_the_replacement, world_setup,
                                                world_teardown),
                cmocka_unit_test_setup_teardown(rule_3_reload_with_keep_limit_0_ends_the_holds, world_setup,
                                                world_teardown),
                cmocka_unit_test_setup_teardown(rule_3_kept_version_ends_at_max_ttl, world_setup, world_teardown),
                cmocka_unit_test_setup_teardown(rule_3_consumer_releases_only_its_own_hold, world_setup,
                                                world_teardown),
                cmocka_unit_test_setup_teardown(rule_3_kept_version_survives_further_rotations_and_a_restart,
                                                world_setup, world_teardown),
                cmocka_unit_test_setup_teardown(rule_3_suspected_version_has_its_grace_period, world_setup,
                                                world_teardown),
                cmocka_unit_test_setup_teardown(rule_15_lagging_replica_costs_one_replacement, world_setup,
                                                world_teardown),
                cmocka_unit_test_setup_teardown(rule_15_lagging_replica_does_not_use_up_a_large_mint_budget,
                                                world_setup, world_teardown),
                cmocka_unit_test_setup_teardown(rule_15_acknowledgement_withdraws_the_consumers_reject, world_setup,
                                                world_teardown),
                cmocka_unit_test_setup_teardown(rule_15_reject_of_another_consumer_stays_also_over_a_restart,
                                                world_setup, world_teardown),
                cmocka_unit_test_setup_teardown(rule_15_crash_loop_costs_one_lookup_a_minute_and_no_lease, world_setup,
                                                world_teardown),
                cmocka_unit_test_setup_teardown(rule_15_early_report_of_an_exit_is_postponed, world_setup,
                                                world_teardown),
                cmocka_unit_test_setup_teardown(rule_15_withdrawn_reject_leaves_the_operators_rotation, world_setup,
                                                world_teardown),
                cmocka_unit_test_setup_teardown(rule_15_operators_rotation_behind_a_reject_is_saved, world_setup,
                                                world_teardown),
                cmocka_unit_test_setup_teardown(consumer_that_keeps_versions_uses_only_those_that_it_asks_for,
                                                world_setup, world_teardown),
                cmocka_unit_test_setup_teardown(
                        rule_3_rejected_version_can_be_kept_by_a_consumer_that_could_not_acknowledge_it, world_setup,
                        world_teardown),
                cmocka_unit_test_setup_teardown(rotation_is_not_saved_once_for_each_of_many_consumers, world_setup,
                                                world_teardown),
                cmocka_unit_test_setup_teardown(rule_3_each_of_many_consumers_can_keep_its_version_after_a_crash,
                                                world_setup, world_teardown),
                cmocka_unit_test_setup_teardown(rule_3_last_of_many_consumers_has_its_grace_period_after_a_crash,
                                                world_setup, world_teardown),
                cmocka_unit_test_setup_teardown(shutdown_saves_the_acknowledgements_of_many_consumers, world_setup,
                                                world_teardown),
                cmocka_unit_test_setup_teardown(rule_3_notice_of_max_ttl_does_not_end_the_hold, world_setup,
                                                world_teardown),
                cmocka_unit_test_setup_teardown(rule_3_notice_is_also_given_before_the_token_expires, world_setup,
                                                world_teardown),
                cmocka_unit_test_setup_teardown(new_consumers_do_not_delay_a_revocation, world_setup, world_teardown),
                cmocka_unit_test_setup_teardown(many_new_consumers_are_saved_together, world_setup, world_teardown),
                cmocka_unit_test_setup_teardown(rule_3_unsaved_consumer_has_its_grace_period_after_two_crashes,
                                                world_setup, world_teardown),
                cmocka_unit_test_setup_teardown(rule_3_unsaved_consumer_can_keep_its_version_after_a_crash, world_setup,
                                                world_teardown),
                cmocka_unit_test_setup_teardown(unsaved_consumer_is_an_unnamed_reader_to_older_releases, world_setup,
                                                world_teardown),
                cmocka_unit_test_setup_teardown(shutdown_saves_new_consumers_by_name, world_setup, world_teardown),
                cmocka_unit_test_setup_teardown(finished_commands_leave_nothing_behind, world_setup, world_teardown),
                cmocka_unit_test_setup_teardown(rule_3_lease_of_a_finished_job_has_only_its_grace_period, world_setup,
                                                world_teardown),
                cmocka_unit_test_setup_teardown(rule_3_service_does_not_acknowledge_for_a_finished_command, world_setup,
                                                world_teardown),
                cmocka_unit_test_setup_teardown(rule_3_finished_job_leaves_the_hold_of_another, world_setup,
                                                world_teardown),
                cmocka_unit_test_setup_teardown(rule_3_evicted_job_can_keep_its_version, world_setup, world_teardown),
        };

        return cmocka_run_group_tests(tests, NULL, NULL);
}
