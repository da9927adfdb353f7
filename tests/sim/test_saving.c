/* tests/sim/test_saving.c: what is saved before a crash, and how often (LEASES.md, rule 10). world_saved.c checks every step. */
#include "agent/store/store.h"
#include "common/buf.h"
#include "tests/sim/world.h"
#include "tests/sim/world_outputs.h"

#define SECRETS 1000

/* A reject has already asked for the replacement, so the request changes only the evidence. */
static void rule_10_request_for_a_revocation_is_saved(void **state)
{
        configure(SECRET(FILE_BLOCK("out")));
        world_at(DB)->status = 500;
        world_reject("db");
        world_run_for(2);
        world_reject("db");
        world_run_for(2);
        (void)world_rotate("db");
        world_run_for(0.001);
        world_kill();
        world_at(DB)->status = 0;
        world_start();
        assert_only_the_last_lease_remains();
        (void)state;
}

/* A certificate or another value without a lease has no evidence that would change along with the pending rotation. */
static void rule_10_rotation_is_saved_while_the_agent_has_no_token(void **state)
{
        configure("secret \"key\" {\n path = \"transit/datakey/plaintext/a\"\n parameters { bits = 256 }\n"
                  " file \"@/out\" { }\n}\n");
        world.secret_id = "another";
        world_file("role-id", "other");
        world_run_for(5);
        assert_int_equal(world_rotate("key"), 202);
        world_run_for(5);
        world_kill();
        world.secret_id = "right";
        world_file("role-id", "role");
        world_start();
        world_run_for(10);
        assert_int_equal(world_asked("transit/datakey/plaintext/a"), 2);
        (void)state;
}

/* Each revocation is followed at once by the next, so the step does not end in between. */
static void rule_10_response_is_saved_before_the_next_request(void **state)
{
        configure(SECRET(FILE_BLOCK("out")));
        world_at("sys/leases/revoke")->status = 500;
        rotate("db");
        rotate("db");
        world_kill();
        world_at("sys/leases/revoke")->status = 0;
        world_start();
        assert_only_the_last_lease_remains();
        (void)state;
}

static void start_with_many(const char *mount)
{
        cleanup_buf struct buf text = BUF_INIT;

        buf_printf(&text, "secret \"one\" { path = \"%s/any\"  file \"%s/out\" { } }\n", mount, world.dir);
        for (unsigned i = 1; i < SECRETS; i++)
                buf_printf(&text, "secret \"s%u\" { path = \"%s/any\" }\n", i, mount);
        world_config(buf_text(&text));
        world_start();
        world_run_for(60);
}

static void static_secrets_are_saved_only_when_they_change(void **state)
{
        start_with_many("kv");
        assert_int_equal(world.saves, SECRETS);
        assert_int_equal(world_rotate(NULL), 202);
        world_run_for(60);
        restart();
        world_run_for(60);
        assert_int_equal(world_asked("kv/any"), 3 * SECRETS);
        assert_int_equal(world.saves, SECRETS);
        (void)state;
}

static void lease_is_saved_before_and_after_its_mint(void **state)
{
        start_with_many("database/creds");
        assert_int_equal(world.leases, SECRETS);
        assert_int_equal(world.saves, 2 * SECRETS);
        (void)state;
}

#define world_test(name) cmocka_unit_test_setup_teardown(name, world_setup, world_teardown)

int main(void)
{
        const struct CMUnitTest tests[] = {
                world_test(rule_10_request_for_a_revocation_is_saved),
                world_test(rule_10_rotation_is_saved_while_the_agent_has_no_token),
                world_test(rule_10_response_is_saved_before_the_next_request),
                world_test(static_secrets_are_saved_only_when_they_change),
                world_test(lease_is_saved_before_and_after_its_mint),
        };

        return cmocka_run_group_tests(tests, NULL, NULL);
}
