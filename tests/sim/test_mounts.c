/* tests/sim/test_mounts.c: what is mounted at Vault is asked once, and tells what a path's answers are, before there is one. */
#include <setjmp.h>
#include <signal.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>

#include <cmocka.h>

#include "agent/store/store.h"
#include "common/mem.h"
#include "common/secret.h"
#include "tests/sim/world.h"

#define MOUNTS "sys/internal/ui/mounts/"
#define DB     "database/odd/notes" /* makes leases, and does not look like it */
#define KV     "kv/creds/info"      /* looks like it, and makes none */

static void configure(const char *blocks)
{
        cleanup_free char *text =
                mem_printf("on_hup = \"reload\"\nsecret \"any\" { path = \"kv/any\"  file \"%s/any.json\" { } }\n%s",
                           world.dir, blocks);

        world_config(text);
}

static void configure_db(const char *path, const char *inside)
{
        cleanup_free char *text = mem_printf("secret \"db\" { path = \"%s\" %s }\n", path, inside);

        configure(text);
}

static void reload(void)
{
        world_signal(SIGHUP);
        world_run_for(1);
}

static unsigned asked_about(const char *path)
{
        cleanup_free char *whole = mem_printf(MOUNTS "%s", path);

        return world_asked(whole);
}

static unsigned asked_about_kv(void)
{
        return asked_about("kv/a") + asked_about("kv/b") + asked_about("kv/any") + asked_about(KV);
}

static void answer_about(const char *path, int status)
{
        cleanup_free char *whole = mem_printf(MOUNTS "%s", path);

        world_at(whole)->status = status;
}

static void each_mount_is_asked_about_once(void **state)
{
        configure("secret \"a\" { path = \"kv/a\"  refresh = \"10s\" }\nsecret \"b\" { path = \"kv/b\" }\n"
                  "secret \"c\" { path = \"" DB "\" }\n");
        world_start();
        world_run_for(60);
        assert_int_equal(asked_about_kv(), 1);
        assert_int_equal(asked_about(DB), 1);
        assert_non_null(world_served("a"));
        assert_non_null(world_served("b"));
        assert_non_null(world_served("c"));
        for (unsigned i = 0; i < 3; i++) { /* the state remembers */
                world_kill();
                world_start();
                world_run_for(60);
        }
        assert_int_equal(asked_about_kv() + asked_about(DB), 2);
        assert_int_equal(world.leases, 1);
        (void)state;
}

/* The budget holds from the first mint on. */
static void static_path_that_becomes_a_leased_one_is_minted_as_one(void **state)
{
        configure_db(KV, "mint_burst = 2");
        world_start();
        world_run_for(1);
        assert_non_null(world_served("db"));
        configure_db(DB, "mint_burst = 2");
        reload();
        world_run_for(10);
        assert_int_equal(world_asked(DB), 1);
        assert_int_equal(world_rotate("db"), 429); /* the last draw is no operator's: it waits */
        world_run_for(5);
        assert_int_equal(world_asked(DB), 1);
        world_run_for(1200);
        assert_int_equal(world_asked(DB), 2);
        (void)state;
}

static void leased_path_that_becomes_a_static_one_lives_on_until_it_is_read(void **state)
{
        configure_db(DB, "");
        world_start();
        world_run_for(1);
        world_at(KV)->status = 404;
        configure_db(KV, "");
        reload();
        world_run_for(world.lease_s);
        assert_int_equal(world_live(), 1); /* renewed all the while */
        world_at(KV)->status = 0;
        world_run_for(400);
        assert_null(world_served("db")->lease_id);
        assert_int_equal(world_live(), 0);
        (void)state;
}

/* Nobody tells: every answer may make a lease, until one shows that it does not. */
static void what_vault_hides_is_asked_for_as_if_it_made_leases(void **state)
{
        answer_about(DB, 403);
        answer_about(KV, 403);
        answer_about("kv/any", 403);
        configure("secret \"db\" { path = \"" DB "\" }\nsecret \"kv\" { path = \"" KV "\"  refresh = \"10s\" }\n");
        world_start();
        world_run_for(1);
        assert_non_null(world_served("db")->lease_id);
        assert_null(world_served("kv")->lease_id);
        world_run_for(600);
        assert_in_range(world_asked(KV), 50, 70);                /* the mint budget is not for what makes nothing */
        assert_int_equal(asked_about(DB) + asked_about_kv(), 3); /* a denial covers only its own path */
        assert_int_equal(world.logins, 1);
        reload(); /* the policy may be another */
        world_run_for(20);
        assert_int_equal(asked_about(KV), 2); /* "any" is refreshed at a random time, so it is not counted */
        assert_int_equal(world_asked(DB), 1);
        (void)state;
}

/* The question is a help, and no condition: only where nobody answers anything is it asked again. */
static void no_answer_about_the_mount_keeps_a_secret_from_being_read(void **state)
{
        static const int statuses[] = {400, 403, 404, 405, 418};

        for (size_t i = 0; i < array_len(statuses); i++) {
                answer_about(DB, statuses[i]);
                configure_db(DB, "");
                world_start();
                world_run_for(2);
                assert_non_null(world_served("db"));
                world_kill();
                world_teardown(state);
                world_setup(state);
        }
        answer_about(DB, 500);
        configure_db(DB, "");
        world_start();
        world_run_for(20);
        assert_null(world_served("db"));
        assert_in_range(asked_about(DB), 3, 20);
        assert_int_equal(world_asked(DB), 0);
        answer_about(DB, 0);
        world_run_for(16);
        assert_non_null(world_served("db"));
}

static void removed_while_its_mount_is_asked_about(void **state)
{
        world_at(MOUNTS DB)->back_s = world_at(MOUNTS DB "2")->back_s = 5;
        configure("secret \"db\" { path = \"" DB "\" }\nsecret \"two\" { path = \"" DB "2\" }\n");
        world_start();
        world_run_for(2);
        configure("secret \"two\" { path = \"" DB "2\" }\n");
        reload();
        world_run_for(10);
        assert_non_null(world_served("two"));
        assert_int_equal(world_asked(DB), 0);
        (void)state;
}

/* A 403 on KV starts a lookup of the token and one of the mount. The second response must not bring back the old wait. */
static void dead_token_leaves_no_backoff_for_the_next_one(void **state)
{
        configure("secret \"a\" { path = \"kv/a\"  refresh = \"1s\" }\n");
        world_at(MOUNTS "kv/a")->back_s = 0.5;
        world_start();
        for (unsigned logins = 2; logins < 8; logins++) {
                world_run_for(60);
                world_revoke_tokens();
                world.content++;
                world_run_for(3);
                assert_int_equal(world.logins, logins);
                assert_false(world_served("a")->stale);
        }
        (void)state;
}

#define T(test) cmocka_unit_test_setup_teardown(test, world_setup, world_teardown)

int main(void)
{
        const struct CMUnitTest tests[] = {
                T(each_mount_is_asked_about_once),
                T(static_path_that_becomes_a_leased_one_is_minted_as_one),
                T(leased_path_that_becomes_a_static_one_lives_on_until_it_is_read),
                T(what_vault_hides_is_asked_for_as_if_it_made_leases),
                T(no_answer_about_the_mount_keeps_a_secret_from_being_read),
                T(removed_while_its_mount_is_asked_about),
                T(dead_token_leaves_no_backoff_for_the_next_one),
        };

        return cmocka_run_group_tests(tests, NULL, NULL);
}
