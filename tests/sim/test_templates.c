/* tests/sim/test_templates.c: secrets that only templates name live by all lease rules, and templates stand each for itself. */
#include <setjmp.h>
#include <signal.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include <cmocka.h>

#include "agent/store/store.h"
#include "common/mem.h"
#include "tests/sim/world.h"

#define DB   "database/creds/notes"
#define USER "{{ with secret \\\"" DB "\\\" }}{{ .Data.username }} {{ .LeaseID }}{{ end }}"

/* new: a template block that writes NAME */
static char *block(const char *name, const char *text)
{
        return mem_printf("template {\n contents = \"%s\"\n destination = \"%s/%s\"\n perms = \"0600\"\n}\n", text,
                          world.dir, name);
}

static void configure(const char *name, const char *text, const char *more)
{
        cleanup_free char *template = text ? block(name, text) : mem_strdup(""),
                          *whole = mem_printf("on_hup = \"reload\"\n%s%s", template, more);

        world_config(whole);
}

static void reload(void)
{
        world_signal(SIGHUP);
        world_run_for(1);
}

static bool says(const char *name, const char *what)
{
        cleanup_free char *text = world_read(name);

        return text && strstr(text, what);
}

/* Something that stays when the template goes. */
static char *kv_block(void)
{
        return mem_printf("secret \"info\" { path = \"kv/info\"  file \"%s/info.json\" { } }\n", world.dir);
}

static void rule_10_restart_makes_no_new_lease_for_a_template(void **state)
{
        cleanup_free char *first = NULL, *last = NULL;

        configure("db", USER, "");
        world_start();
        world_run_for(1);
        first = world_read("db");
        assert_non_null(first);
        for (unsigned i = 0; i < 5; i++) {
                world_kill();
                world_start();
                world_run_for(60);
        }
        last = world_read("db");
        assert_string_equal(first, last);
        assert_int_equal(world.leases, 1);
        assert_non_null(world_served(DB));
        (void)state;
}

static void templates_and_a_block_of_one_path_share_one_lease(void **state)
{
        cleanup_free char *second = block("second", USER);
        cleanup_free char *more =
                mem_printf("%ssecret \"db\" { path = \"" DB "\"  file \"%s/db.json\" { } }\n", second, world.dir);

        configure("first", USER, more);
        world_start();
        world_run_for(5);
        assert_int_equal(world.leases, 1);
        assert_null(world_served(DB));
        assert_non_null(world_served("db"));
        assert_true(says("first", "u"));
        assert_true(says("second", "u"));
        (void)state;
}

static void template_follows_a_rotation(void **state)
{
        cleanup_free char *first = NULL, *last = NULL;

        configure("db", USER, "");
        world_start();
        world_run_for(1);
        first = world_read("db");
        assert_int_equal(world_rotate(DB), 202);
        world_run_for(1);
        last = world_read("db");
        assert_string_not_equal(first, last);
        assert_int_equal(world_live(), 2);
        world_run_for(60); /* g is over */
        assert_int_equal(world_live(), 1);
        (void)state;
}

/* Its file has the old login for as long as it cannot be written, whoever was killed meanwhile. */
static void rule_3_restart_keeps_what_the_file_of_a_template_has(void **state)
{
        cleanup_free char *folder = mem_printf("%s/sub", world.dir), *away = mem_printf("%s/away", world.dir);

        configure("sub/db", USER, "");
        world_start();
        world_run_for(1);
        assert_int_equal(rename(folder, away), 0);
        world_file("sub", "a file where the folder was");
        assert_int_equal(world_rotate(DB), 202);
        world_run_for(60);
        assert_int_equal(world_live(), 2);
        world_kill();
        world_start();
        world_run_for(60);
        assert_int_equal(world_live(), 2);
        assert_int_equal(unlink(folder), 0);
        assert_int_equal(rename(away, folder), 0);
        world_run_for(100); /* a try, and g */
        assert_int_equal(world_live(), 1);
        (void)state;
}

/* The file has the first login; after a restart it cannot be written, and that login is replaced. */
static void restart_with_a_stuck_template(const char *more, const char *name)
{
        cleanup_free char *folder = mem_printf("%s/sub", world.dir), *away = mem_printf("%s/away", world.dir);

        configure("sub/db", USER, more);
        world_start();
        world_run_for(1);
        world_kill();
        assert_int_equal(rename(folder, away), 0);
        world_file("sub", "a file where the folder was");
        world_start();
        world_run_for(1);
        assert_int_equal(world_rotate(name), 202);
        world_run_for(60);
}

static void rule_3_what_a_template_has_is_saved_at_once(void **state)
{
        restart_with_a_stuck_template("", DB);
        assert_int_equal(world_live(), 2);
        (void)state;
}

static void rule_3_after_a_restart_no_template_lets_go_for_another(void **state)
{
        cleanup_free char *second = block("second", USER);

        restart_with_a_stuck_template(second, DB);
        assert_int_equal(world_live(), 2);
        (void)state;
}

static void template_that_goes_unwritten_since_a_restart_keeps_no_lease(void **state)
{
        cleanup_free char *more =
                mem_printf("secret \"db\" { path = \"" DB "\"  file \"%s/db.json\" { } }\n", world.dir);

        restart_with_a_stuck_template(more, "db");
        assert_int_equal(world_live(), 2);
        configure(NULL, NULL, more);
        reload();
        world_run_for(60);
        assert_int_equal(world_live(), 1);
        (void)state;
}

/* A reload, too, adopts what the state holds. */
static void block_that_is_back_without_its_template_renews_no_old_lease(void **state)
{
        cleanup_free char *other = kv_block();
        cleanup_free char *more =
                mem_printf("secret \"db\" { path = \"" DB "\"  file \"%s/db.json\" { } }\n", world.dir);

        configure("db", USER, more);
        world_start();
        world_run_for(1);
        configure(NULL, NULL, other);
        reload();
        configure(NULL, NULL, more);
        reload();
        world_run_for(60);
        assert_true(world_is_left_to_expire(&world.lease[0]));
        assert_int_equal(world_live(), 1);
        (void)state;
}

/* Nobody is there to let it go once the template is not. */
static void template_that_went_while_the_agent_was_down_keeps_no_lease(void **state)
{
        cleanup_free char *more =
                mem_printf("secret \"db\" { path = \"" DB "\"  file \"%s/db.json\" { } }\n", world.dir);

        configure("db", USER, more);
        world_start();
        world_run_for(1);
        world_kill();
        configure(NULL, NULL, more);
        world_start();
        world_run_for(1);
        assert_int_equal(world_rotate("db"), 202);
        world_run_for(60);
        assert_int_equal(world_live(), 1);
        (void)state;
}

static void rule_14_reload_leaves_the_lease_of_a_template_alone(void **state)
{
        cleanup_free char *second = block("second", USER), *first = NULL, *last = NULL;

        configure("db", USER, "");
        world_start();
        world_run_for(5);
        first = world_read("db");
        configure("db", USER, second);
        reload();
        world_run_for(60);
        last = world_read("second");
        assert_string_equal(first, last);
        assert_int_equal(world.leases, 1);
        (void)state;
}

static void rule_14_what_no_template_asks_for_is_left_to_expire(void **state)
{
        cleanup_free char *kv = kv_block();

        configure("db", USER, kv);
        world_start();
        world_run_for(5);
        configure(NULL, NULL, kv);
        reload();
        assert_int_equal(world_live(), 1);
        assert_null(world_served(DB));
        assert_true(world_is_left_to_expire(&world.lease[0]));
        assert_int_equal(world_live(), 0);
        (void)state;
}

static void rule_10_lease_of_a_template_that_went_during_a_restart_expires(void **state)
{
        cleanup_free char *kv = kv_block();

        configure("db", USER, kv);
        world_start();
        world_run_for(5);
        world_kill();
        configure(NULL, NULL, kv);
        world_start();
        world_run_for(5);
        assert_int_equal(world_live(), 1);
        assert_true(world_is_left_to_expire(&world.lease[0]));
        assert_int_equal(world_live(), 0);
        (void)state;
}

static void block_that_is_added_takes_the_place_of_the_wanted_secret(void **state)
{
        cleanup_free char *more =
                mem_printf("secret \"db\" { path = \"" DB "\"  file \"%s/db.json\" { } }\n", world.dir);

        configure("db", USER, "");
        world_start();
        world_run_for(5);
        configure("db", USER, more);
        reload();
        world_run_for(60);
        assert_null(world_served(DB));
        assert_non_null(world_served("db"));
        assert_int_equal(world_live(), 2);
        configure("db", USER, ""); /* and back */
        reload();
        world_run_for(60);
        assert_non_null(world_served(DB));
        assert_true(world_is_left_to_expire(&world.lease[0]));
        world_run_for(120);
        assert_int_equal(world_live(), 1);
        (void)state;
}

static void template_that_fails_leaves_its_neighbours_alone(void **state)
{
        cleanup_free char *bad = block("bad", "{{ with secret \\\"kv/none\\\" }}{{ .Data.content }}{{ end }}"),
                          *worse = block("worse", "{{ with secret \\\"" DB "\\\" }}{{ .Data.none.x }}{{ end }}"),
                          *both = mem_printf("%s%s", bad, worse);

        world_at("kv/none")->status = 404;
        configure("db", USER, both);
        world_start();
        world_run_for(1800);
        assert_true(says("db", "u"));
        assert_false(says("bad", ""));
        assert_false(says("worse", ""));
        assert_int_equal(world.leases, 1);
        world_at("kv/none")->status = 0;
        world_run_for(301);
        assert_true(says("bad", "0"));
        (void)state;
}

/* What a template asks for only once it has another secret. */
static void secret_within_another_is_fetched_in_a_later_pass(void **state)
{
        configure("db",
                  "{{ with secret \\\"kv/a\\\" }}{{ with secret \\\"" DB
                  "\\\" }}{{ .Data.username }}{{ end }}{{ end }}",
                  "");
        world_start();
        world_run_for(1);
        assert_true(says("db", "u"));
        world_kill();
        world_start();
        world_run_for(60);
        assert_int_equal(world.leases, 1);
        (void)state;
}

static void secret_that_ended_meanwhile_is_not_written(void **state)
{
        cleanup_free char *first = NULL, *later = NULL;

        world.lease_s = 60;
        world.max_s = 60;
        configure("db", USER, "");
        world_start();
        world_run_for(1);
        world_kill();
        first = world_read("db");
        world_file("db", "empty");
        world.now_s += 3600;
        world.away = true;
        world_start();
        world_run_for(5);
        later = world_read("db");
        assert_string_equal(later, "empty");
        (void)state;
}

/* There is no later: the caller wants what Vault has now. */
static void exit_after_auth_reads_static_secrets_again(void **state)
{
        world.exit_after_auth = true;
        configure("kv", "{{ with secret \\\"kv/a\\\" }}{{ .Data.content }}{{ end }}", "");
        world_start();
        world_run_for(5);
        assert_false(world.running);
        assert_int_equal(world.exit_code, 0);
        assert_true(says("kv", "0"));
        world.content = 7;
        world_start();
        world_run_for(5);
        assert_false(world.running);
        assert_true(says("kv", "7"));
        (void)state;
}

static void exit_after_auth_gives_up_on_what_no_try_heals(void **state)
{
        cleanup_free char *good = block("good", "{{ with secret \\\"kv/a\\\" }}{{ .Data.content }}{{ end }}");

        world.exit_after_auth = true;
        configure("bad", "{{ with secret \\\"kv/a\\\" }}{{ .Data.none.x }}{{ end }}", good);
        world_start();
        world_run_for(20);
        assert_false(world.running);
        assert_int_equal(world.exit_code, 1);
        assert_true(says("good", "0"));
        (void)state;
}

static void exit_after_auth_gives_up_on_a_path_that_is_not_there_after_some_tries(void **state)
{
        world.exit_after_auth = true;
        world_at("kv/none")->status = 404;
        configure("bad", "{{ with secret \\\"kv/none\\\" }}x{{ end }}", "");
        world_start();
        world_run_for(60);
        assert_true(world.running);
        world_run_for(540);
        assert_false(world.running);
        assert_int_equal(world.exit_code, 1);
        (void)state;
}

static void what_a_killed_agent_left_half_written_is_removed(void **state)
{
        world_file(".db.0123456789abcdef", "password");
        configure("db", USER, "");
        world_start();
        world_run_for(1);
        assert_true(says("db", "u"));
        assert_null(world_read(".db.0123456789abcdef"));
        (void)state;
}

/* A template that fails is tried again while the leases are revoked. */
static void template_asks_for_nothing_once_the_agent_ends(void **state)
{
        cleanup_free char *bad = block("bad", "{{ with secret \\\"" DB "\\\" }}{{ .Data.none.x }}{{ end }}"),
                          *more = mem_printf("%son_stop = \"revoke\"\n", bad);

        configure("db", USER, more);
        world_start();
        world_run_for(0.1);
        world_at("auth/token/revoke-self")->there_s = 60;
        world_signal(SIGTERM);
        world_run_for(30);
        assert_false(world.running);
        assert_int_equal(world.leases, 1);
        (void)state;
}

/* Its first request is still on its way when it goes and comes back. */
static void rule_10_template_that_comes_back_keeps_its_state(void **state)
{
        cleanup_free char *kv = kv_block(), *first = NULL, *last = NULL;

        world_at(DB)->back_s = 20;
        configure("db", USER, kv);
        world_start();
        world_run_for(5);
        assert_int_equal(world.leases, 1);
        configure(NULL, NULL, kv);
        reload();
        world_at(DB)->back_s = 0;
        configure("db", USER, kv);
        reload();
        world_run_for(120);
        first = world_read("db");
        assert_non_null(first);
        assert_int_equal(world_live(), 1);
        world_kill();
        world_start();
        world_run_for(60);
        last = world_read("db");
        assert_string_equal(first, last);
        assert_int_equal(world_live(), 1);
        (void)state;
}

/* new: a template that rewrites its file a while after a change */
static char *slow_block(void)
{
        return mem_printf("template {\n contents = \"%s\"\n destination = \"%s/db\"\n perms = \"0600\"\n"
                          " wait { min = \"2m\" }\n}\n",
                          USER, world.dir);
}

static void rule_3_lease_in_a_file_lives_until_the_file_is_another(void **state)
{
        cleanup_free char *slow = slow_block(), *first = NULL, *last = NULL;

        configure(NULL, NULL, slow);
        world_start();
        world_run_for(60);
        first = world_read("db");
        assert_int_equal(world_rotate(DB), 202);
        world_run_for(100);
        last = world_read("db");
        assert_string_equal(first, last);
        assert_int_equal(world_live(), 2);
        world_run_for(100);
        assert_int_equal(world_live(), 1);
        (void)state;
}

/* Until the block has a version the file is as it was, and so is its lease. */
static void rule_3_block_that_gets_nothing_costs_no_template_its_lease(void **state)
{
        cleanup_free char *more =
                mem_printf("secret \"db\" { path = \"" DB "\"  file \"%s/db.json\" { } }\n", world.dir);

        configure("db", USER, "");
        world_start();
        world_run_for(5);
        world_at(DB)->status = 500;
        configure("db", USER, more);
        reload();
        world_run_for(600);
        assert_int_equal(world_live(), 1);
        world_at(DB)->status = 0;
        world_run_for(120);
        assert_null(world_served(DB));
        assert_true(says("db", "u2"));
        assert_true(world_is_left_to_expire(&world.lease[0]));
        assert_int_equal(world_live(), 1);
        (void)state;
}

/* A reload brings a text that fails: programs read the file as it was. */
static void rule_3_lease_in_a_file_outlives_a_template_that_fails(void **state)
{
        cleanup_free char *first = NULL, *last = NULL;

        configure("db", USER, "");
        world_start();
        world_run_for(5);
        first = world_read("db");
        configure("db", "{{ with secret \\\"" DB "\\\" }}{{ .Data.none.x }}{{ end }}", "");
        reload();
        assert_int_equal(world_rotate(DB), 202);
        world_run_for(2 * 3600);
        last = world_read("db");
        assert_string_equal(first, last);
        assert_int_equal(world_live(), 2);
        configure("db", USER, "");
        reload();
        world_run_for(60);
        assert_false(says("db", first));
        assert_int_equal(world_live(), 1);
        (void)state;
}

/* --- a block that templates share gets another path --- */

#define ADMIN      "database/creds/admin"
#define ADMIN_USER "{{ with secret \\\"" ADMIN "\\\" }}{{ .Data.username }}{{ end }}"

static void configure_beside_block(const char *text, const char *path)
{
        cleanup_free char *more =
                mem_printf("secret \"db\" { path = \"%s\"  file \"%s/db.json\" { } }\n", path, world.dir);

        configure("db", text, more);
        if (world.running)
                reload();
        else
                world_start();
        world_run_for(60);
}

static void rule_14_template_gets_nothing_of_the_new_path_of_a_block(void **state)
{
        configure_beside_block(USER, DB);
        world_at(DB)->status = 500;
        configure_beside_block(USER, ADMIN);
        assert_true(says("db", "u1"));
        assert_true(world_lease_lives(&world.lease[0]));
        world_at(DB)->status = 0;
        world_run_for(120);
        assert_true(says("db", "u3"));
        assert_true(world_is_left_to_expire(&world.lease[0]));
        assert_int_equal(world_live(), 2);
        (void)state;
}

static void rule_14_template_that_moves_with_its_block_follows_it(void **state)
{
        configure_beside_block(USER, DB);
        configure_beside_block(ADMIN_USER, ADMIN);
        assert_int_equal(world_rotate("db"), 202);
        world_run_for(60);
        assert_true(says("db", "u3"));
        assert_int_equal(world.leases, 3);
        assert_int_equal(world_live(), 1);
        (void)state;
}

static void rule_3_block_that_moves_to_a_template_in_vain_costs_it_no_lease(void **state)
{
        configure_beside_block(USER, ADMIN);
        world_at(DB)->status = 500;
        configure_beside_block(USER, DB);
        assert_int_equal(world_live(), 2);
        world_at(DB)->status = 0;
        world_run_for(120);
        assert_true(says("db", "u3"));
        assert_true(world_is_left_to_expire(&world.lease[0]));
        world_run_for(120);
        assert_int_equal(world_live(), 1);
        (void)state;
}

static void block_that_has_moved_can_come_back_or_go(void **state)
{
        configure_beside_block(USER, DB);
        world_at(DB)->status = world_at(ADMIN)->status = 500;
        configure_beside_block(USER, ADMIN);
        configure_beside_block(USER, DB);
        configure_beside_block(USER, ADMIN);
        assert_true(says("db", "u1"));
        configure("db", USER, "");
        reload();
        world_at(DB)->status = 0;
        world_run_for(120);
        assert_true(says("db", "u2"));
        assert_int_equal(world_live(), 1);
        (void)state;
}

/* Of two equal blocks templates have the first. */
static void template_that_changes_blocks_keeps_no_lease_of_the_first(void **state)
{
        cleanup_free char *both = mem_printf("secret \"new\" { path = \"" DB "\"  file \"%s/new.json\" { } }\n"
                                             "secret \"db\" { path = \"" DB "\"  file \"%s/db.json\" { } }\n",
                                             world.dir, world.dir);

        configure_beside_block(USER, DB);
        configure("db", USER, both);
        reload();
        world_run_for(60);
        assert_int_equal(world_rotate("db"), 202);
        world_run_for(60);
        assert_int_equal(world_live(), 2);
        (void)state;
}

#define test(name) cmocka_unit_test_setup_teardown(name, world_setup, world_teardown)
static void what_write_to_file_left_half_written_is_removed(void **state)
{
        cleanup_free char *folder = mem_printf("%s/keys", world.dir), *link = mem_printf("%s/link", world.dir);
        cleanup_free char *text = mem_printf("{{ `new` | writeToFile `%s` `` `` `0600` }}", link);

        assert_int_equal(mkdir(folder, 0700), 0);
        assert_int_equal(symlink("keys/key", link), 0);
        world_file("keys/key", "old");
        world_file("keys/.key.0123456789abcdef", "password");
        configure("db", text, "");
        world_start();
        world_run_for(1);
        assert_true(says("keys/key", "new"));
        assert_false(says("keys/.key.0123456789abcdef", "password"));
        (void)state;
}

static void half_written_file_of_a_template_that_a_reload_brings_is_removed(void **state)
{
        cleanup_free char *folder = mem_printf("%s/keys", world.dir);

        assert_int_equal(mkdir(folder, 0700), 0);
        world_file("keys/.db.0123456789abcdef", "password");
        configure("db", USER, "");
        world_start();
        world_run_for(1);
        configure("keys/db", USER, "");
        reload();
        assert_false(says("keys/.db.0123456789abcdef", "password"));
        (void)state;
}

int main(void)
{
        const struct CMUnitTest tests[] = {
                test(rule_10_restart_makes_no_new_lease_for_a_template),
                test(templates_and_a_block_of_one_path_share_one_lease),
                test(template_follows_a_rotation),
                test(rule_3_restart_keeps_what_the_file_of_a_template_has),
                test(rule_3_what_a_template_has_is_saved_at_once),
                test(rule_3_after_a_restart_no_template_lets_go_for_another),
                test(template_that_goes_unwritten_since_a_restart_keeps_no_lease),
                test(block_that_is_back_without_its_template_renews_no_old_lease),
                test(template_that_went_while_the_agent_was_down_keeps_no_lease),
                test(rule_14_reload_leaves_the_lease_of_a_template_alone),
                test(rule_14_what_no_template_asks_for_is_left_to_expire),
                test(rule_10_lease_of_a_template_that_went_during_a_restart_expires),
                test(block_that_is_added_takes_the_place_of_the_wanted_secret),
                test(template_that_fails_leaves_its_neighbours_alone),
                test(secret_within_another_is_fetched_in_a_later_pass),
                test(secret_that_ended_meanwhile_is_not_written),
                test(what_a_killed_agent_left_half_written_is_removed),
                test(template_asks_for_nothing_once_the_agent_ends),
                test(rule_10_template_that_comes_back_keeps_its_state),
                test(rule_3_lease_in_a_file_lives_until_the_file_is_another),
                test(rule_3_block_that_gets_nothing_costs_no_template_its_lease),
                test(rule_3_lease_in_a_file_outlives_a_template_that_fails),
                test(rule_14_template_gets_nothing_of_the_new_path_of_a_block),
                test(rule_14_template_that_moves_with_its_block_follows_it),
                test(rule_3_block_that_moves_to_a_template_in_vain_costs_it_no_lease),
                test(block_that_has_moved_can_come_back_or_go),
                test(template_that_changes_blocks_keeps_no_lease_of_the_first),
                test(exit_after_auth_reads_static_secrets_again),
                test(exit_after_auth_gives_up_on_what_no_try_heals),
                test(exit_after_auth_gives_up_on_a_path_that_is_not_there_after_some_tries),
                test(what_write_to_file_left_half_written_is_removed),
                test(half_written_file_of_a_template_that_a_reload_brings_is_removed),
        };

        return cmocka_run_group_tests(tests, NULL, NULL);
}
