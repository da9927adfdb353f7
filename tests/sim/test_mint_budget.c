/* tests/sim/test_mint_budget.c: many secrets share one path, and each has its own mint budget (LEASES.md, rule 5). */
#include "common/buf.h"
#include "tests/sim/world.h"
#include "tests/sim/world_outputs.h"
#include "tests/sim/world_pki.h"

#define BURST      3
#define NEIGHBOURS 40
#define LOOP_S     600
#define LOOP_MINTS (BURST + LOOP_S / 60) /* What a secret that is alone on its path gets in that time. */
#define NAMED_BY_KV                                                                                                    \
        "{{ with secret `kv/a` }}{{ (secret `" PKI_ISSUE                                                               \
        "` `common_name=a.test` (printf `ou=%v` .Data.content)).Data.serial_number }}{{ end }}"

/* Configures the secrets s0, s1, ... of one role. The agent also needs an output. */
static void write_blocks(unsigned count, const char *more)
{
        cleanup_buf struct buf text = BUF_INIT;

        for (unsigned i = 0; i < count; i++)
                buf_printf(&text, "secret \"s%u\" { path = \"" DB "\"  grace = \"1s\" }\n", i);
        buf_printf(&text, "on_hup = \"reload\"\nsecret \"any\" { path = \"kv/any\"  file \"%s/any\" { } }\n%s",
                   world.dir, more);
        world_config(buf_text(&text));
}

static void start_blocks(unsigned count, const char *more)
{
        write_blocks(count, more);
        world_start();
        world_run_for(5);
}

static unsigned served(unsigned count)
{
        unsigned n = 0;

        for (unsigned i = 0; i < count; i++) {
                cleanup_free char *name = mem_printf("s%u", i);

                n += world_served(name) != NULL;
        }
        return n;
}

static void rule_5_many_secrets_of_one_role_start_at_once_and_never_expire(void **state)
{
        world.lease_s = world.max_s = 60;
        start_blocks(NEIGHBOURS, "");
        for (unsigned s = 0; s < 300; s += 2) {
                assert_int_equal(served(NEIGHBOURS), NEIGHBOURS);
                world_run_for(2);
        }
        (void)state;
}

static void rotate_first(void)
{
        (void)world_rotate("s0");
}

static void reject_first(void)
{
        world_reject("s0");
}

static void rotate_first_and_crash(void)
{
        rotate_first();
        world_run_for(0.5);
        world_kill();
        world_start();
}

/* The neighbours neither lend their mints to the loop nor lose any to it, and the loop's budget refills afterwards. */
static void assert_loop_is_limited(void (*step)(void), unsigned every_s)
{
        double end_s;
        unsigned before;

        world.lease_s = world.max_s = 7200;
        start_blocks(1 + NEIGHBOURS, "");
        for (end_s = world.now_s + LOOP_S; world.now_s < end_s; world_run_for(every_s))
                step();
        assert_in_range(world_asked(DB) - NEIGHBOURS, BURST, LOOP_MINTS);
        world_at(DB)->unusable = false;
        assert_int_equal(world_rotate("s1"), 202);
        world_run_for(300);
        before = world.leases;
        assert_int_equal(world_rotate("s0"), 202);
        world_run_for(1);
        assert_int_equal(world.leases, before + 1);
}

static void rotate_first_in_vain(void)
{
        world_at(DB)->unusable = true;
        rotate_first();
}

static void rule_5_repeated_rotations_get_the_budget_of_one_secret(void **state)
{
        assert_loop_is_limited(rotate_first, 2);
        (void)state;
}

static void rule_5_repeated_rejects_get_the_budget_of_one_secret(void **state)
{
        assert_loop_is_limited(reject_first, 2);
        (void)state;
}

static void rule_5_unusable_responses_get_the_budget_of_one_secret(void **state)
{
        assert_loop_is_limited(rotate_first_in_vain, 2);
        (void)state;
}

static void rule_5_crash_loop_gets_the_budget_of_one_secret(void **state)
{
        assert_loop_is_limited(rotate_first_and_crash, 15);
        (void)state;
}

/* Each value of the KV secret makes another implicit secret. The template has at most three of them at a time. */
static void rule_5_template_with_changing_parameters_gets_no_new_budgets(void **state)
{
        world_pki_mount();
        configure("template_config { static_secret_render_interval = \"2s\" }\n" TEMPLATE("out", NAMED_BY_KV, ""));
        for (unsigned s = 0; s < 300; s += 3) {
                world.content++;
                world_run_for(3);
        }
        assert_in_range(pki.leaves, BURST + 5, 3 * (BURST + 5));
        (void)state;
}

static void rule_5_429_pauses_the_whole_path_even_across_a_restart_and_for_new_secrets(void **state)
{
        struct world_path *role = world_at(DB);

        start_blocks(3, "");
        role->status = 429;
        role->times = 1;
        role->retry_after_s = 100;
        rotate_first();
        world_run_for(1);
        assert_int_equal(world_rotate("s1"), 429);
        restart();
        write_blocks(4, "");
        world_signal(SIGHUP);
        world_run_for(80);
        assert_int_equal(role->asked, 4);
        world_run_for(15);
        assert_int_equal(served(4), 4);
        (void)state;
}

#define T(test) cmocka_unit_test_setup_teardown(test, world_setup, world_teardown)

int main(void)
{
        const struct CMUnitTest tests[] = {
                T(rule_5_many_secrets_of_one_role_start_at_once_and_never_expire),
                T(rule_5_repeated_rotations_get_the_budget_of_one_secret),
                T(rule_5_repeated_rejects_get_the_budget_of_one_secret),
                T(rule_5_unusable_responses_get_the_budget_of_one_secret),
                T(rule_5_crash_loop_gets_the_budget_of_one_secret),
                T(rule_5_template_with_changing_parameters_gets_no_new_budgets),
                T(rule_5_429_pauses_the_whole_path_even_across_a_restart_and_for_new_secrets),
        };

        return cmocka_run_group_tests(tests, NULL, NULL);
}
