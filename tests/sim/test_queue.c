/* tests/sim/test_queue.c: what overtakes what where Vault may not be asked as often as the configuration wants. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>
#include <string.h>

#include <cmocka.h>

#include "agent/store/store.h"
#include "common/buf.h"
#include "common/mem.h"
#include "tests/sim/world.h"
#include "tests/sim/world_pki.h"

#define DB      "database/creds/notes"
#define LOOK_UP "sys/leases/lookup"
#define SECRETS 3000 /* each read again every 20 s: 150 a second, and the limit is 100 */

static int set_up(void **state)
{
        cleanup_buf struct buf text = BUF_INIT;

        if (world_setup(state) != 0)
                return -1;
        buf_printf(&text, "secret \"db\" { path = \"" DB "\"  file \"%s/db.json\" { } }\n", world.dir);
        for (unsigned i = 0; i < SECRETS; i++)
                buf_printf(&text, "secret \"s%u\" { path = \"kv/any\"  refresh = \"20s\" }\n", i);
        world_config(buf_text(&text));
        world_start();
        world_run_to(60);
        return 0;
}

static void rule_15_reject_is_looked_into_before_static_secrets_are_read(void **state)
{
        unsigned asked = world_asked(LOOK_UP);

        (void)state;
        world_reject("db");
        world_run_for(1);
        assert_int_equal(world_asked(LOOK_UP), asked + 1);
}

static void rule_3_revocation_overtakes_static_reads(void **state)
{
        (void)state;
        assert_int_equal(world_rotate("db"), 202);
        world_run_for(32); /* g is 30 s */
        assert_int_equal(world.leases, 2);
        assert_int_equal(world_live(), 1);
}

static void rule_11_static_reads_take_all_that_is_left(void **state)
{
        unsigned asked = world_asked("kv/any");

        (void)state;
        world_run_for(60);
        assert_in_range(world_asked("kv/any") - asked, 5500, 6000);
}

/* At one lookup in four seconds, the checks of the certificates take several times as long as the lease's TTL. */
static void start_behind_certificates(void)
{
        cleanup_buf struct buf text = BUF_INIT;

        world_pki_mount();
        world.lease_s = 60;
        buf_printf(&text, "secret \"db\" { path = \"" DB "\"  verify = \"10s\"  file \"%s/db.json\" { } }\n",
                   world.dir);
        for (unsigned i = 0; i < 40; i++)
                buf_printf(&text,
                           "secret \"c%u\" { path = \"" PKI_ISSUE "\"  verify = \"10s\"\n"
                           " parameters { common_name = \"a.test\" } }\n",
                           i);
        world.address = "http://127.0.0.1:1\"  rate_limit = \"1";
        world_config(buf_text(&text));
        world_start();
}

static void queued_lookup_makes_way_for_a_renewal(void **state)
{
        (void)state;
        start_behind_certificates();
        world_run_to(1200);
        assert_int_equal(world.leases, 1);
        assert_int_equal(world_live(), 1);
}

static void queued_check_after_a_restart_makes_way_for_a_renewal(void **state)
{
        (void)state;
        start_behind_certificates();
        world_run_to(200);
        world_kill();
        world_start();
        world_run_to(600);
        assert_int_equal(world.leases, 1);
        assert_int_equal(world_live(), 1);
}

static void queued_lookup_makes_way_for_a_new_version(void **state)
{
        (void)state;
        start_behind_certificates();
        world_run_to(200);
        for (unsigned i = 0; i < 60 && world.now_s < world.lease[0].renewed_s + 15; i++)
                world_run_for(1);
        assert_int_equal(world.leases, 1);
        assert_int_equal(world_rotate("db"), 202);
        world_run_for(3);
        assert_int_equal(world.leases, 2);
}

#define T(test) cmocka_unit_test_setup_teardown(test, set_up, world_teardown)

int main(void)
{
        const struct CMUnitTest tests[] = {
                T(rule_15_reject_is_looked_into_before_static_secrets_are_read),
                T(rule_3_revocation_overtakes_static_reads),
                T(rule_11_static_reads_take_all_that_is_left),
                cmocka_unit_test_setup_teardown(queued_lookup_makes_way_for_a_renewal, world_setup, world_teardown),
                cmocka_unit_test_setup_teardown(queued_check_after_a_restart_makes_way_for_a_renewal, world_setup,
                                                world_teardown),
                cmocka_unit_test_setup_teardown(queued_lookup_makes_way_for_a_new_version, world_setup, world_teardown),
        };

        return cmocka_run_group_tests(tests, NULL, NULL);
}
