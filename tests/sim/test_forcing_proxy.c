/* tests/sim/test_forcing_proxy.c: behind a Vault Proxy that forces its own token, revoke-self would end that token. */
#include "tests/sim/world.h"
#include "tests/sim/world_outputs.h"

#define LOOKUP      "auth/token/lookup-self"
#define REVOKE      "auth/token/revoke-self"
#define CONFIG      "on_stop = \"revoke\"\n" SECRET(FILE_BLOCK("out"))
#define PROXY_TOKEN 1 /* The numbers of the proxy's token, and of the agent's first one. */
#define FIRST_TOKEN 2

static int setup(void **state)
{
        int r = world_setup(state);

        world.lease_s = world.max_s = world.token_s = world.token_max_s = 1e6;
        world_add_lease(world_add_token());
        return r;
}

static bool is_revoked(unsigned token)
{
        return world.token[token - 1].revoked;
}

static void on_relogin(struct api_relogin *request, int status, const char *error, uint64_t retry_after_usec)
{
        (void)request;
        (void)error;
        (void)retry_after_usec;
        assert_int_equal(status, 200);
}

static void replace_token(void)
{
        static struct api_relogin request = {.done = on_relogin};
        void *arg;
        const struct api_control *control = world_control(&arg);

        control->relogin(&request, arg);
        world_run_for(120);
}

static void stop(void)
{
        world_signal(SIGTERM);
        world_run_for(7);
        assert_false(world.running);
}

static bool has_saved_tokens(void)
{
        cleanup_free char *text = world_read("state/tokens.json");

        return text != NULL;
}

static void replaced_token_is_spared_until_the_proxy_is_gone(void **state)
{
        world.forced_token = PROXY_TOKEN;
        configure(CONFIG);
        replace_token();
        assert_int_equal(world_asked(REVOKE), 0);
        assert_int_equal(world_live(), 2);
        assert_string_equal(health(), "ok");

        world.forced_token = 0;
        replace_token();
        assert_true(is_revoked(FIRST_TOKEN + 1));
        assert_true(first_lease_lives());
        (void)state;
}

static void stop_revokes_the_leases_of_a_spared_token_one_by_one(void **state)
{
        world.forced_token = PROXY_TOKEN;
        configure(CONFIG);
        assert_true(has_saved_tokens());
        stop();
        assert_true(first_lease_lives());
        assert_int_equal(world_live(), 1);
        assert_false(has_saved_tokens());
        (void)state;
}

static void refused_lookup_does_not_prevent_a_revocation(void **state)
{
        world.hide_lookup = true;
        configure(CONFIG);
        replace_token();
        assert_true(is_revoked(FIRST_TOKEN));
        stop();
        assert_true(is_revoked(FIRST_TOKEN + 1));
        (void)state;
}

static void unanswered_lookup_postpones_a_revocation(void **state)
{
        configure(CONFIG);
        world_at(LOOKUP)->status = 500;
        replace_token();
        assert_int_equal(world_asked(REVOKE), 0);
        world_at(LOOKUP)->status = 0;
        world_run_for(120);
        assert_true(is_revoked(FIRST_TOKEN));
        (void)state;
}

static void each_retry_has_its_own_lookup(void **state)
{
        configure(CONFIG);
        world_at(REVOKE)->status = 500;
        replace_token();
        assert_true(world_asked(REVOKE) > 0);
        world.forced_token = PROXY_TOKEN;
        world_at(REVOKE)->status = 0;
        world_run_for(120);
        assert_false(is_revoked(PROXY_TOKEN));
        (void)state;
}

static void stop_with_an_unanswered_lookup_keeps_the_state(void **state)
{
        world.forced_token = PROXY_TOKEN;
        configure(CONFIG);
        world_at(LOOKUP)->back_s = 100;
        stop();
        assert_int_equal(world_asked(REVOKE), 0);
        assert_true(has_saved_tokens());
        (void)state;
}

static void slow_lookup_leaves_the_whole_time_for_the_revocation(void **state)
{
        configure(CONFIG);
        world_at(LOOKUP)->there_s = world_at(REVOKE)->there_s = 2.5;
        stop();
        assert_true(is_revoked(FIRST_TOKEN));
        assert_false(has_saved_tokens());
        (void)state;
}

#define T(test) cmocka_unit_test_setup_teardown(test, setup, world_teardown)

int main(void)
{
        const struct CMUnitTest tests[] = {
                T(replaced_token_is_spared_until_the_proxy_is_gone),
                T(stop_revokes_the_leases_of_a_spared_token_one_by_one),
                T(refused_lookup_does_not_prevent_a_revocation),
                T(unanswered_lookup_postpones_a_revocation),
                T(each_retry_has_its_own_lookup),
                T(stop_with_an_unanswered_lookup_keeps_the_state),
                T(slow_lookup_leaves_the_whole_time_for_the_revocation),
        };

        return cmocka_run_group_tests(tests, NULL, NULL);
}
