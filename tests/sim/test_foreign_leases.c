/* tests/sim/test_foreign_leases.c: a template may renew a lease that another program obtained, and the agent never revokes it. */
#include "tests/sim/world.h"
#include "tests/sim/world_outputs.h"

#define RENEW   "sys/leases/renew"
#define REVOKE  "sys/leases/revoke"
#define RENEWAL TEMPLATE("renewed", "{{ (secret `" RENEW "` `lease_id=lease/1`).LeaseDuration }}", "")
#define ON_STOP "on_stop = \"revoke\"\n"

static int setup(void **state)
{
        int r = world_setup(state);

        world.lease_s = 600;
        world.max_s = world.token_s = world.token_max_s = 1e6;
        world_add_lease(world_add_token());
        return r;
}

static void renewed_lease_is_rendered_and_renewed_again(void **state)
{
        configure(RENEWAL);
        assert_file("renewed", "600");
        assert_first_lease_is_held();
        assert_in_range(world_asked(RENEW), 3, 6);
        assert_string_equal(health(), "ok");
        (void)state;
}

static void renewed_lease_outlives_its_template_and_a_revoking_stop(void **state)
{
        configure(ON_STOP RENEWAL);
        configure(ON_STOP TEMPLATE("own", USER, ""));
        world_run_for(120);
        configure(ON_STOP TEMPLATE("own", USER, "") RENEWAL);
        assert_int_equal(world_live(), 2);
        world_signal(SIGTERM);
        world_run_for(20);
        assert_true(first_lease_lives());
        assert_int_equal(world_live(), 1);
        (void)state;
}

static void unusable_renewal_is_not_revoked(void **state)
{
        world_at(RENEW)->unusable = true;
        configure(RENEWAL);
        world_run_for(60);
        assert_int_equal(world_asked(REVOKE), 0);
        world_at(RENEW)->unusable = false;
        world_run_for(120);
        assert_file("renewed", "600");
        (void)state;
}

static void renewal_that_a_reload_overtakes_is_not_revoked(void **state)
{
        world_at(RENEW)->back_s = 5;
        configure(RENEWAL);
        configure(TEMPLATE("other", KV, ""));
        world_run_for(120);
        assert_int_equal(world_asked(RENEW), 1);
        assert_true(first_lease_lives());
        (void)state;
}

/* This leaves the same record as an earlier release did, which saved the lease of a renewal as its own. */
static void saved_lease_that_the_request_names_is_not_revoked(void **state)
{
        configure(SECRET("file \"@/out\" {}\n"));
        configure("secret \"db\" {\n path = \"" RENEW "\"\n parameters { lease_id = \"lease/2\" }\n"
                  "grace = \"1s\"\n file \"@/out\" {}\n}\n");
        world_run_for(120);
        assert_int_equal(world_asked(REVOKE), 0);
        assert_int_equal(world_live(), 2);
        (void)state;
}

static int renew_token(const char *method, const char *path, const json_t *body, json_t **ret_body)
{
        (void)method;
        (void)body;
        if (strncmp(path, "team/auth/token/renew", strlen("team/auth/token/renew")) != 0)
                return 0;
        *ret_body = json_pack("{s:s, s:s, s:{s:s}}", "request_id", "r", "lease_id", "", "auth", "client_token", "t1");
        return 200;
}

/* The configuration refuses such a path, unless a namespace precedes it. */
static void token_that_a_template_renews_is_not_revoked(void **state)
{
        world.engine = renew_token;
        configure(TEMPLATE("a", "{{ secret `team/auth/token/renew/t1` `increment=60` }}", "")
                          TEMPLATE("b", "{{ secret `team/auth/token/renew` `token=t1` }}", ""));
        world_run_for(10);
        assert_true(world_asked("team/auth/token/renew/t1") > 0 && world_asked("team/auth/token/renew") > 0);
        assert_false(world.token[0].revoked);
        (void)state;
}

#define T(test) cmocka_unit_test_setup_teardown(test, setup, world_teardown)

int main(void)
{
        const struct CMUnitTest tests[] = {
                T(renewed_lease_is_rendered_and_renewed_again),
                T(renewed_lease_outlives_its_template_and_a_revoking_stop),
                T(unusable_renewal_is_not_revoked),
                T(renewal_that_a_reload_overtakes_is_not_revoked),
                T(saved_lease_that_the_request_names_is_not_revoked),
                T(token_that_a_template_renews_is_not_revoked),
        };

        return cmocka_run_group_tests(tests, NULL, NULL);
}
