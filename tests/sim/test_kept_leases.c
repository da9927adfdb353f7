/* tests/sim/test_kept_leases.c: the lookups of a replaced lease that a consumer keeps, which let a revocation end the hold. */
#include "agent/keeper/demand.h"
#include "agent/store/store.h"
#include "common/clock.h"
#include "common/sys/unixsock.h"
#include "tests/sim/world.h"
#include "tests/sim/world_outputs.h"

#define LOOKUP "sys/leases/lookup"
#define OTHER                                                                                                          \
        "secret \"any\" {\n path = \"kv/any\"\n file \"@/any.json\" {}\n}\n" /* A configuration needs an output. */
#define BLOCK(keys) OTHER "secret \"db\" {\n path = \"" DB "\"\n mint_burst = 10\n" keys "\n}\n"
#define UID         1
#define DELAY_S     10

static uint64_t old_version;

static int setup(void **state)
{
        int r = world_setup(state);

        world.lease_s = world.max_s = world.token_s = world.token_max_s = 7200;
        return r;
}

static struct store_secret *db(void)
{
        return store_find(world_store(), "db");
}

static void start_job(const char *block)
{
        configure(block);
        assert_int_equal(store_give(world_store(), db(), UID, "job"), 0);
        old_version = store_current(db())->number;
        assert_int_equal(store_ack(world_store(), db(), UID, "job", old_version), 0);
}

/* Repeats the request every second, as exec does for a job. Return: the seconds until a refusal, or else the limit. */
static unsigned keep_for(unsigned limit_s)
{
        const struct peer peer = {.uid = UID, .gid = UID, .pidfd = -1};

        for (unsigned seconds = 0; seconds < limit_s; seconds++) {
                if (store_keep(world_store(), db(), &peer, "job", old_version, clock_boottime_usec()))
                        return seconds;
                world_run_for(1);
        }
        return limit_s;
}

static void assert_kept(unsigned seconds, unsigned lookups)
{
        unsigned before = world_asked(LOOKUP);

        assert_int_equal(keep_for(seconds), seconds);
        assert_int_equal(world_asked(LOOKUP) - before, lookups);
}

static void assert_refused_after_the_delay(void)
{
        assert_in_range(keep_for(600), 1, DELAY_S + 2);
}

static void revoke_old_lease(void)
{
        world.lease[0].revoked_s = world.now_s;
}

#define TWO_HOURS_S 7200

static void start_long_job(const char *block)
{
        world.max_s = world.token_s = world.token_max_s = 1e6;
        start_job(block);
}

static void ignore_result(struct api_relogin *, int, const char *, uint64_t)
{
}

static void replace_by_relogin(void)
{
        static struct api_relogin request = {.done = ignore_result};
        void *arg;
        const struct api_control *control = world_control(&arg);

        control->relogin(&request, arg);
        world_run_for(2);
        assert_int_equal(world.leases, 2);
}

static void default_limit_applies_only_after_rotate(void **)
{
        start_long_job(BLOCK(""));
        replace_by_relogin();
        assert_int_equal(keep_for(TWO_HOURS_S), TWO_HOURS_S);
        assert_true(first_lease_lives());
        rotate("db");
        assert_int_equal(keep_for(1), 0);
        assert_only_the_last_lease_remains();
}

static void stated_limit_applies_after_any_replacement(void **)
{
        start_long_job(BLOCK("keep_limit = \"1h\""));
        replace_by_relogin();
        assert_in_range(keep_for(TWO_HOURS_S), 3590, 3600);
}

static void default_limit_applies_to_a_former_role(void **)
{
        start_long_job(BLOCK(""));
        configure(OTHER "secret \"db\" {\n path = \"database/creds/other\"\n}\n");
        assert_in_range(keep_for(TWO_HOURS_S), 3590, 3600);
}

static void valid_lease_is_looked_up_once(void **state)
{
        start_job(BLOCK(""));
        rotate("db");
        assert_kept(DELAY_S - 1, 0);
        assert_kept(600, 1);
        assert_true(world_lease_lives(&world.lease[0]));
        (void)state;
}

static void short_hold_causes_no_lookup(void **state)
{
        start_job(BLOCK(""));
        rotate("db");
        assert_kept(3, 0);
        assert_int_equal(store_give(world_store(), db(), UID, "job"), 0);
        assert_int_equal(store_ack(world_store(), db(), UID, "job", store_current(db())->number), 0);
        world_run_for(600);
        assert_int_equal(world_asked(LOOKUP), 0);
        (void)state;
}

static void revocation_before_the_rotation_ends_the_hold(void **state)
{
        start_job(BLOCK(""));
        revoke_old_lease();
        rotate("db");
        assert_refused_after_the_delay();
        assert_int_equal(world.leases, 2);
        assert_true(world_lease_lives(&world.lease[1]));
        (void)state;
}

static void lease_that_was_kept_while_current_is_looked_up_after_its_replacement(void **state)
{
        start_job(BLOCK(""));
        assert_kept(60, 0);
        revoke_old_lease();
        rotate("db");
        assert_refused_after_the_delay();
        (void)state;
}

static void each_rotation_looks_up_a_kept_lease_once(void **state)
{
        start_job(BLOCK(""));
        rotate("db");
        assert_kept(60, 1);
        rotate("db");
        assert_kept(600, 1);
        revoke_old_lease();
        rotate("db");
        assert_refused_after_the_delay();
        (void)state;
}

static void rotation_that_must_wait_looks_up_a_kept_lease_too(void **state)
{
        start_job(BLOCK("grace = \"10m\"\n" FILE_BLOCK("out")));
        rotate("db");
        assert_kept(60, 1);
        rotate("db");
        revoke_old_lease();
        assert_int_equal(world_rotate("db"), 429);
        assert_refused_after_the_delay();
        (void)state;
}

static void restart_looks_up_a_kept_lease(void **state)
{
        start_job(BLOCK(""));
        rotate("db");
        assert_kept(60, 1);
        world_kill();
        revoke_old_lease();
        world_start();
        world_run_for(1);
        assert_true(keep_for(600) <= DELAY_S + 2);
        (void)state;
}

static void failed_renewal_names_the_replaced_version(void **state)
{
        cleanup_free char *expected = NULL;
        unsigned tries;

        world.lease_s = 600;
        start_job(BLOCK(""));
        world_run_for(200);
        rotate("db");
        world_at("sys/leases/renew")->status = 500;
        assert_int_equal(keep_for(250), 250);
        expected =
                mem_printf("renewing the lease of the replaced version %llu failed", (unsigned long long)old_version);
        assert_non_null(strstr(keepers_trouble(db(), &tries), expected));
        (void)state;
}

static void renewal_reveals_a_revocation_after_the_lookup(void **state)
{
        world.lease_s = 600;
        start_job(BLOCK(""));
        rotate("db");
        assert_kept(60, 1);
        revoke_old_lease();
        assert_true(keep_for(600) < 400);
        (void)state;
}

static void failed_lookup_keeps_the_hold_and_is_repeated(void **state)
{
        start_job(BLOCK(""));
        rotate("db");
        world_at(LOOKUP)->status = 500;
        assert_int_equal(keep_for(30), 30);
        world_at(LOOKUP)->status = 0;
        revoke_old_lease();
        assert_true(keep_for(600) < 120);
        (void)state;
}

static void forbidden_lookup_keeps_the_hold_and_is_not_repeated(void **state)
{
        start_job(BLOCK(""));
        world_at(LOOKUP)->status = 403;
        rotate("db");
        assert_kept(60, 1);
        rotate("db");
        assert_kept(600, 0);
        (void)state;
}

static void lookup_that_an_outage_delays_follows_it(void **state)
{
        start_job(BLOCK(""));
        revoke_old_lease();
        rotate("db");
        world.away = true;
        assert_int_equal(keep_for(60), 60);
        world.away = false;
        assert_true(keep_for(600) < 60);
        (void)state;
}

static void verify_0_prevents_the_lookup(void **state)
{
        start_job(BLOCK("verify = 0"));
        rotate("db");
        assert_kept(600, 0);
        (void)state;
}

#define T(name) cmocka_unit_test_setup_teardown(name, setup, world_teardown)

int main(void)
{
        const struct CMUnitTest tests[] = {
                T(default_limit_applies_only_after_rotate),
                T(stated_limit_applies_after_any_replacement),
                T(default_limit_applies_to_a_former_role),
                T(valid_lease_is_looked_up_once),
                T(short_hold_causes_no_lookup),
                T(revocation_before_the_rotation_ends_the_hold),
                T(lease_that_was_kept_while_current_is_looked_up_after_its_replacement),
                T(each_rotation_looks_up_a_kept_lease_once),
                T(rotation_that_must_wait_looks_up_a_kept_lease_too),
                T(restart_looks_up_a_kept_lease),
                T(failed_renewal_names_the_replaced_version),
                T(renewal_reveals_a_revocation_after_the_lookup),
                T(failed_lookup_keeps_the_hold_and_is_repeated),
                T(forbidden_lookup_keeps_the_hold_and_is_not_repeated),
                T(lookup_that_an_outage_delays_follows_it),
                T(verify_0_prevents_the_lookup),
        };

        return cmocka_run_group_tests(tests, NULL, NULL);
}
