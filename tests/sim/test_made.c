/* tests/sim/test_made.c: what a request made at Vault is ours, also where its answer cannot be used; what others made is not. */
#include <setjmp.h>
#include <signal.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include <cmocka.h>

#include "common/mem.h"
#include "tests/sim/world.h"

#define DB    "database/creds/notes"
#define LOGIN "auth/approle/login"

static void configure(const char *more)
{
        cleanup_free char *text =
                mem_printf("secret \"db\" { path = \"" DB "\"  file \"%s/db.json\" { } }\n%s", world.dir, more);

        world_config(text);
}

static bool file_says(const char *name, const char *what)
{
        cleanup_free char *text = world_read(name);

        return text && strstr(text, what);
}

static unsigned tokens_alive(void)
{
        unsigned n = 0;

        for (unsigned i = 0; i < world.tokens; i++)
                n += !world.token[i].revoked && world.now_s < world.token[i].end_s;
        return n;
}

/* Return: the most that lived at once. */
static unsigned run(double seconds, unsigned (*count)(void))
{
        unsigned most = 0;

        for (double end_s = world.now_s + seconds; world.now_s < end_s;) {
                world_run_for(0.1);
                most = count() > most ? count() : most;
        }
        return most;
}

/* --- leases --- */

static void lease_of_an_unusable_mint_is_revoked_before_the_next(void **state)
{
        world_at(DB)->unusable = true;
        world_at("sys/leases/revoke")->there_s = 3;
        configure("");
        world_start();
        assert_int_equal(run(600, world_live), 1);
        assert_in_range(world.leases, 2, 13); /* within the budget */
        world_at(DB)->unusable = false;
        run(90, world_live);
        assert_int_equal(world_live(), 1);
        assert_true(file_says("db.json", "\"u"));
        (void)state;
}

static void unusable_replacement_leaves_what_is_served(void **state)
{
        configure("");
        world_start();
        world_run_to(1);
        world_at(DB)->unusable = true;
        world_at("sys/leases/revoke")->there_s = 3;
        world_signal(SIGUSR1);
        assert_int_equal(run(300, world_live), 2);
        assert_true(file_says("db.json", "\"u1\""));
        world_at(DB)->unusable = false;
        run(150, world_live); /* the budget's next draw, and g */
        assert_false(file_says("db.json", "\"u1\""));
        assert_int_equal(world_live(), 1);
        (void)state;
}

/* Whoever dies before it could be revoked finds it in the state. */
static void lease_of_an_unusable_mint_outlives_a_kill(void **state)
{
        world_at(DB)->unusable = true;
        world_at("sys/leases/revoke")->status = 500;
        configure("");
        world_start();
        world_run_to(0.05);
        assert_int_equal(world_live(), 1);
        world_kill();
        world_at("sys/leases/revoke")->status = 0;
        world_at(DB)->unusable = false;
        world_start();
        world_run_for(100);
        assert_true(world.lease[0].revoked_s > 0);
        assert_int_equal(world_live(), 1);
        (void)state;
}

/* Who may not revoke goes on without, within the budget. */
static void unusable_mints_go_on_where_revoking_is_forbidden(void **state)
{
        world_at(DB)->unusable = true;
        world_at("sys/leases/revoke")->status = 403;
        configure("");
        world_start();
        world_run_for(600);
        assert_in_range(world.leases, 5, 14);
        world_at(DB)->unusable = false;
        world_run_for(90);
        assert_true(file_says("db.json", "\"u"));
        (void)state;
}

static void renewal_that_cannot_be_used_gives_nothing_up(void **state)
{
        world_at("sys/leases/renew")->unusable = true;
        world_at("auth/token/renew-self")->unusable = true;
        configure("");
        world_start();
        world_run_for(3000);
        assert_int_equal(world.leases, 1);
        assert_int_equal(world.logins, 1);
        assert_int_equal(world_asked("sys/leases/revoke") + world_asked("auth/token/revoke-self"), 0);
        (void)state;
}

/* --- tokens --- */

static void token_of_an_unusable_login_is_revoked_before_the_next(void **state)
{
        world_at(LOGIN)->unusable = true;
        world_at("auth/token/revoke-self")->there_s = 3;
        configure("");
        world_start();
        assert_int_equal(run(600, tokens_alive), 1);
        assert_in_range(world.logins, 5, 40);
        world_at(LOGIN)->unusable = false;
        run(61, tokens_alive);
        assert_int_equal(tokens_alive(), 1);
        assert_int_equal(world_live(), 1);
        (void)state;
}

static void unusable_logins_go_on_where_revoking_fails(void **state)
{
        world_at(LOGIN)->unusable = true;
        world_at("auth/token/revoke-self")->status = 500;
        configure("");
        world_start();
        world_run_for(120);
        assert_in_range(world.logins, 3, 20);
        world_at(LOGIN)->unusable = false;
        world_run_for(61);
        assert_int_equal(world_live(), 1);
        world_at("auth/token/revoke-self")->status = 0;
        world_run_for(200);
        assert_int_equal(tokens_alive(), 1);
        (void)state;
}

static void token_of_an_unusable_login_outlives_a_kill(void **state)
{
        world_at(LOGIN)->unusable = true;
        world_at("auth/token/revoke-self")->status = 500;
        configure("");
        world_start();
        world_run_to(0.05);
        world_kill();
        world_at("auth/token/revoke-self")->status = 0;
        world_at(LOGIN)->unusable = false;
        world_start();
        world_run_for(60);
        assert_true(world.token[0].revoked);
        assert_int_equal(tokens_alive(), 1);
        (void)state;
}

/* --- what is not ours --- */

static void put_token(void)
{
        cleanup_free char *text = mem_printf("t%u\n", world_add_token());

        world_file("token", text);
}

static void start_with_token_file(const char *more)
{
        world.token_file = true;
        put_token();
        configure(more);
        world_start();
        world_run_for(1);
        assert_int_equal(world_live(), 1);
}

/* The lease moves on to the new token and goes; the token is whose it was. */
static void replaced_token_of_a_file_is_not_revoked(void **state)
{
        world.token_max_s = 600;
        world.token_s = 600;
        start_with_token_file("");
        put_token();
        world_run_for(90); /* the new token is used at once */
        assert_true(file_says("db.json", "\"u2\""));
        assert_int_equal(world_asked("auth/token/revoke-self"), 0);
        assert_int_equal(tokens_alive(), 2);
        assert_int_equal(world_rotate("db"), 202);
        world_run_for(40);
        assert_int_equal(world_live(), 1);
        world_kill();
        world_start();
        world_run_for(30);
        assert_int_equal(world_asked("auth/token/revoke-self"), 0);
        (void)state;
}

static void token_of_a_file_that_is_refused_is_not_revoked(void **state)
{
        world.token_file = true;
        world.token_uses = 5;
        put_token();
        configure("");
        world_start();
        world_run_for(300);
        assert_int_equal(world_asked("auth/token/revoke-self"), 0);
        (void)state;
}

static void revoke_on_stop_leaves_the_token_of_a_file(void **state)
{
        start_with_token_file("on_stop = \"revoke\"\n");
        world_signal(SIGUSR1);
        world_run_for(1);
        assert_int_equal(world_live(), 2); /* the replaced one has its g */
        world_signal(SIGTERM);
        world_run_for(10);
        assert_false(world.running);
        assert_int_equal(world_asked("auth/token/revoke-self"), 0);
        assert_int_equal(tokens_alive(), 1);
        assert_int_equal(world_live(), 0);
        assert_null(world_read("db.json"));
        assert_null(world_read("state/tokens.json"));
        (void)state;
}

/* It cannot be revoked, and is not asked to be: its leases are. */
static void batch_token_is_left_to_its_end(void **state)
{
        world.token_batch = true;
        world.token_s = 600;
        configure("on_stop = \"revoke\"\n");
        world_start();
        world_run_to(500);
        assert_int_equal(world.logins, 2);
        assert_int_equal(world_live(), 2); /* The file has no hook. */
        world_signal(SIGTERM);
        world_run_for(10);
        assert_false(world.running);
        assert_int_equal(world_asked("auth/token/revoke-self"), 0);
        assert_int_equal(world_live(), 0);
        (void)state;
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, world_setup, world_teardown)

int main(void)
{
        const struct CMUnitTest tests[] = {
                TEST(lease_of_an_unusable_mint_is_revoked_before_the_next),
                TEST(unusable_replacement_leaves_what_is_served),
                TEST(lease_of_an_unusable_mint_outlives_a_kill),
                TEST(unusable_mints_go_on_where_revoking_is_forbidden),
                TEST(renewal_that_cannot_be_used_gives_nothing_up),
                TEST(token_of_an_unusable_login_is_revoked_before_the_next),
                TEST(unusable_logins_go_on_where_revoking_fails),
                TEST(token_of_an_unusable_login_outlives_a_kill),
                TEST(replaced_token_of_a_file_is_not_revoked),
                TEST(token_of_a_file_that_is_refused_is_not_revoked),
                TEST(revoke_on_stop_leaves_the_token_of_a_file),
                TEST(batch_token_is_left_to_its_end),
        };

        return cmocka_run_group_tests(tests, NULL, NULL);
}
