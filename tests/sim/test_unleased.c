/* tests/sim/test_unleased.c: the timing of values without a lease, and which requests use the mint budget. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#include "agent/store/store.h"
#include "common/mem.h"
#include "tests/sim/world.h"

#define MOUNTS      "sys/internal/ui/mounts/"
#define SECRET_ID   "auth/approle/role/child/secret-id"
#define STATIC_ROLE "database/static-creds/fixed"
#define DECRYPT     "transit/decrypt/key"

static void start(const char *path, const char *settings)
{
        cleanup_free char *text =
                mem_printf("secret \"x\" { path = \"%s\" %s file \"%s/x.json\" { } }\n", path, settings, world.dir);

        world_config(text);
        world_start();
        world_run_for(1);
}

static void rule_11_secret_id_is_replaced_before_it_expires(void **state)
{
        world.lease_s = 30;
        start(SECRET_ID, "parameters { }");
        for (unsigned i = 0; i < 600; i++) {
                assert_non_null(world_served("x"));
                world_run_for(1);
        }
        assert_in_range(world_asked(SECRET_ID), 28, 33);
        (void)state;
}

static void rule_11_secret_id_keeps_its_schedule_across_a_restart(void **state)
{
        world.lease_s = 100;
        start(SECRET_ID, "parameters { } grace = \"1s\"");
        world_run_to(30);
        world_kill();
        world_start();
        world_run_to(60);
        assert_int_equal(world_asked(SECRET_ID), 1);
        world_run_to(73);
        assert_int_equal(world_asked(SECRET_ID), 2);
        (void)state;
}

static void rule_11_expired_secret_id_is_not_served(void **state)
{
        world.lease_s = 100;
        start(SECRET_ID, "parameters { }");
        world.sealed = true;
        world_run_to(99);
        assert_non_null(world_served("x"));
        world_run_to(101);
        assert_null(world_served("x"));
        world.sealed = false;
        world_run_for(10);
        assert_non_null(world_served("x"));
        (void)state;
}

/* KV version 1 reports 32 days by default. */
static void rule_11_lease_duration_alone_is_no_expiry(void **state)
{
        world.token_s = world.token_max_s = 100 * 86400.0;
        start("kv/app", "refresh = \"2400h\"");
        world_run_to(25 * 86400.0);
        assert_int_equal(world_asked("kv/app"), 2);
        world_at("kv/app")->status = 403;
        world_run_to(58 * 86400.0);
        assert_non_null(world_served("x"));
        (void)state;
}

static void rule_11_lease_duration_of_an_unknown_engine_sets_the_schedule(void **state)
{
        world.lease_s = 3600;
        start("cloud/sts/app", "parameters { }");
        world_run_to(2200);
        assert_int_equal(world_asked("cloud/sts/app"), 1);
        world_run_to(2600);
        assert_int_equal(world_asked("cloud/sts/app"), 2);
        (void)state;
}

static void rule_11_kv_behind_a_hidden_mount_is_still_refreshed(void **state)
{
        world_at(MOUNTS "kv/app")->status = 403;
        start("kv/app", "");
        world_run_to(340);
        assert_int_equal(world_asked("kv/app"), 2);
        (void)state;
}

static void rule_11_late_rotation_of_a_static_role_is_noticed_within_a_second(void **state)
{
        for (unsigned late_s = 2; late_s < 18; late_s += 3) {
                uint64_t first;

                world.rotation_s = world.now_s + 60;
                start(STATIC_ROLE, "");
                first = world_served("x")->number;
                world_run_to(60 + late_s);
                world.content++;
                world_run_for(1.1);
                assert_int_equal(world_served("x")->number, first + 1);
                world_kill();
                world_teardown(state);
                world_setup(state);
        }
}

static void rule_11_missing_secret_does_not_flood_mount_lookups(void **state)
{
        start("kv/app", "");
        world_at("kv/app")->status = 404;
        world_run_for(3600);
        assert_in_range(world_asked("kv/app"), 10, 60);
        assert_in_range(world_asked(MOUNTS "kv/app"), 2, world_asked("kv/app"));
        (void)state;
}

static void rule_5_decrypting_is_free_but_a_restart_does_not_repeat_it(void **state)
{
        start(DECRYPT, "parameters { ciphertext = \"c\" }");
        for (unsigned i = 0; i < 10; i++) {
                assert_int_equal(world_rotate("x"), 202);
                world_run_for(0.1);
        }
        assert_int_equal(world_asked(DECRYPT), 11);
        world_kill();
        world_start();
        world_run_for(10);
        assert_int_equal(world_asked(DECRYPT), 11);
        (void)state;
}

/* With a burst of 2, a rotation is refused exactly if the first lease was charged. */
static void rule_5_first_lease_is_charged_when_mount_responses_arrive_together(void **state)
{
        static const char leases[] = "secret \"a\" { path = \"database/creds/a\"  mint_burst = 2 }\n"
                                     "secret \"b\" { path = \"database/creds/b\"  mint_burst = 2 }\n";

        for (unsigned order = 0; order < 2; order++) {
                cleanup_free char *text = mem_printf("%ssecret \"k\" { path = \"kv/k\"  file \"%s/k\" { } }\n%s",
                                                     order ? leases : "", world.dir, order ? "" : leases);

                world_config(text);
                world_start();
                world_run_for(1);
                assert_int_equal(world.leases, 2);
                assert_int_equal(world_rotate("a"), 429);
                assert_int_equal(world_rotate("b"), 429);
                world_kill();
                world_teardown(state);
                world_setup(state);
        }
}

#define T(test) cmocka_unit_test_setup_teardown(test, world_setup, world_teardown)

int main(void)
{
        const struct CMUnitTest tests[] = {
                T(rule_11_secret_id_is_replaced_before_it_expires),
                T(rule_11_secret_id_keeps_its_schedule_across_a_restart),
                T(rule_11_expired_secret_id_is_not_served),
                T(rule_11_lease_duration_alone_is_no_expiry),
                T(rule_11_lease_duration_of_an_unknown_engine_sets_the_schedule),
                T(rule_11_kv_behind_a_hidden_mount_is_still_refreshed),
                T(rule_11_late_rotation_of_a_static_role_is_noticed_within_a_second),
                T(rule_11_missing_secret_does_not_flood_mount_lookups),
                T(rule_5_decrypting_is_free_but_a_restart_does_not_repeat_it),
                T(rule_5_first_lease_is_charged_when_mount_responses_arrive_together),
        };

        return cmocka_run_group_tests(tests, NULL, NULL);
}
