/* tests/sim/test_ca_rotation.c: certificates follow a new default issuer, at a restart and when a template's chain changes. */
#include <stdlib.h>

#include "agent/config/config_flags.h"
#include "agent/store/store.h"
#include "tests/sim/world.h"
#include "tests/sim/world_outputs.h"
#include "tests/sim/world_pki.h"
#include "tests/sim/world_runner.h"

#define YEAR_S                  (365 * 86400)
#define ISSUE                   "secret `" PKI_ISSUE "` `common_name=a.test`"
#define SERIAL                  "{{ with " ISSUE " }}{{ .Data.serial_number }}{{ end }}"
#define CHAIN                   "{{ with secret `" PKI_CHAIN "` }}{{ .Data.ca_chain }}{{ end }}"
#define CHAIN_THROUGH(function) "{{ with secret `" PKI_CHAIN "` }}{{ .Data.ca_chain | " function " }}{{ end }}"
#define LEAF_FILE               TEMPLATE("out", SERIAL, COMMAND("a"))
#define FULL_FILE               TEMPLATE("out", SERIAL CHAIN, COMMAND("a"))

static unsigned mismatches; /* Runs of the command at which the certificate was not from the chain's issuer. */

static unsigned leaf_in_file(void)
{
        cleanup_free char *text = world_read("out");

        return text ? (unsigned)strtoul(text, NULL, 10) : 0;
}

static unsigned chain_in_file(void)
{
        cleanup_free char *text = world_read("out");

        return world_pki_issuer_in(text);
}

static void *check_file(const struct program *p)
{
        mismatches += chain_in_file() != 0 && pki.leaf[leaf_in_file()].issuer != chain_in_file();
        (void)p;
        return NULL;
}

static int setup(void **state)
{
        int r = world_setup(state);

        config_flags_set(&(struct config_flags){0});
        world_pki_mount();
        mismatches = 0;
        programs['a'] = (struct program){.on_begin = check_file};
        return r;
}

static void replace_the_default_issuer(void)
{
        pki.default_issuer = world_pki_add_issuer(YEAR_S);
}

static void run_once(void)
{
        world.exit_after_auth = true;
        world_start();
        world_run_for(10);
        assert_false(world.running);
        assert_int_equal(world.exit_code, 0);
}

static void assert_second_pair_without_a_mismatch(void)
{
        assert_int_equal(leaf_in_file(), 2);
        assert_int_equal(chain_in_file(), 2);
        assert_int_equal(pki.leaves, 2);
        assert_int_equal(programs['a'].runs, 2);
        assert_int_equal(mismatches, 0);
}

/* --- restarts --- */

static void rule_10_certificate_of_a_former_default_issuer_is_replaced_once(void **state)
{
        configure(LEAF_FILE);
        world_pki_add_issuer(YEAR_S);
        restart();
        assert_file("out", "01");
        pki.default_issuer = 2;
        restart();
        assert_file("out", "02");
        restart();
        assert_int_equal(pki.leaves, 2);
        (void)state;
}

static void rule_10_certificate_of_a_pinned_issuer_is_kept(void **state)
{
        pki.role_issuer = 1;
        replace_the_default_issuer();
        configure(FULL_FILE);
        restart();
        restart();
        world_run_for(3 * REFRESH_S);
        assert_int_equal(leaf_in_file(), 1);
        assert_int_equal(pki.leaves, 1);
        (void)state;
}

/* The state of earlier releases lacks that fact too. */
static void rule_10_certificate_is_kept_if_its_issuer_was_never_seen_as_the_default(void **state)
{
        world_at(PKI_LIST)->status = 403;
        configure(LEAF_FILE);
        world_at(PKI_LIST)->status = 0;
        replace_the_default_issuer();
        restart();
        assert_file("out", "01");
        (void)state;
}

static void rule_10_restart_notes_that_the_issuer_is_the_default(void **state)
{
        world_at(PKI_LIST)->status = 403;
        configure(LEAF_FILE);
        world_at(PKI_LIST)->status = 0;
        restart();
        replace_the_default_issuer();
        restart();
        assert_file("out", "02");
        (void)state;
}

static void rule_10_one_shot_runs_follow_the_default_issuer(void **state)
{
        world.exit_after_auth = true;
        world_at(PKI_LIST)->back_s = 1;
        configure(LEAF_FILE);
        world_run_for(10);
        replace_the_default_issuer();
        run_once();
        assert_file("out", "02");
        (void)state;
}

static void rule_10_new_certificate_is_not_replaced_for_what_the_list_of_issuers_says(void **state)
{
        world_pki_add_issuer(YEAR_S);
        pki.issuer[1].is_deleted = true;
        configure(LEAF_FILE);
        world_run_for(600);
        assert_int_equal(pki.leaves, 1);
        assert_int_equal(world_asked(PKI_LIST), 1);
        (void)state;
}

static void rule_10_certificate_of_an_expired_issuer_is_stale_until_it_is_replaced(void **state)
{
        pki.role_issuer = world_pki_add_issuer(100);
        configure("secret \"s\" {\n path = \"" PKI_ISSUE "\"\n parameters { common_name = \"a.test\" }\n"
                  "file \"@/out\" { format = \"raw\"  field = \"serial_number\" }\n}\n");
        restart();
        assert_false(world_served("s")->stale);
        world_run_for(100);
        pki.role_issuer = 0;
        world.away = true;
        restart();
        assert_file("out", "01");
        assert_true(world_served("s")->stale);
        world.away = false;
        world_run_for(10);
        assert_file("out", "02");
        assert_false(world_served("s")->stale);
        (void)state;
}

/* --- a template with the chain --- */

static void rule_12_changed_chain_is_written_together_with_a_new_certificate(void **state)
{
        configure(FULL_FILE);
        world_pki_add_issuer(YEAR_S);
        world_run_for(REFRESH_S);
        assert_int_equal(pki.leaves, 1);
        pki.default_issuer = 2;
        world_at(PKI_ISSUE)->back_s = 20;
        world_run_for(3 * REFRESH_S);
        assert_second_pair_without_a_mismatch();
        (void)state;
}

static void rule_12_old_file_stays_while_no_certificate_can_be_issued(void **state)
{
        configure(FULL_FILE TEMPLATE("chain", CHAIN, "") TEMPLATE("leaf", SERIAL KV, ""));
        replace_the_default_issuer();
        world_at(PKI_ISSUE)->status = 500;
        world_run_for(REFRESH_S);
        world.content = 7;
        restart();
        assert_int_equal(leaf_in_file(), 1);
        assert_int_equal(chain_in_file(), 1);
        assert_file("leaf", "017");
        world_at(PKI_ISSUE)->status = 0;
        world_run_for(20);
        assert_second_pair_without_a_mismatch();
        (void)state;
}

static void rule_12_pinned_role_gets_one_certificate_for_each_change_of_the_chain(void **state)
{
        pki.role_issuer = 1;
        configure(FULL_FILE);
        for (unsigned n = 2; n <= 3; n++) {
                replace_the_default_issuer();
                world_run_for(3 * REFRESH_S);
                assert_int_equal(pki.leaves, n);
                assert_int_equal(leaf_in_file(), n);
                assert_int_equal(chain_in_file(), n);
        }
        (void)state;
}

static void rule_12_failing_rotation_of_a_pinned_role_does_not_freeze_its_template(void **state)
{
        cleanup_free char *text = NULL;

        pki.role_issuer = 1;
        configure(TEMPLATE("out", SERIAL CHAIN "kv=" KV, ""));
        replace_the_default_issuer();
        world_run_for(REFRESH_S);
        world_at(PKI_ISSUE)->status = 403;
        assert_int_equal(world_rotate(NULL), 202);
        world.content = 7;
        world_run_for(REFRESH_S);
        text = world_read("out");
        assert_non_null(strstr(text, "kv=7"));
        (void)state;
}

static void assert_update_after_a_restart_during_a_failing_rotation(const char *config)
{
        cleanup_free char *text = NULL;

        pki.role_issuer = 1;
        replace_the_default_issuer();
        configure(config);
        world_at(PKI_ISSUE)->status = 403;
        assert_int_equal(world_rotate(NULL), 202);
        restart();
        world.content = 7;
        world_run_for(REFRESH_S);
        text = world_read("out");
        assert_non_null(strstr(text, "kv=7"));
}

static void rule_12_restart_during_a_failing_rotation_does_not_freeze_the_template(void **state)
{
        assert_update_after_a_restart_during_a_failing_rotation(TEMPLATE("out", SERIAL CHAIN "kv=" KV, ""));
        (void)state;
}

static void rule_12_restart_does_not_freeze_a_template_that_encodes_the_chain(void **state)
{
        assert_update_after_a_restart_during_a_failing_rotation(
                TEMPLATE("out", SERIAL CHAIN_THROUGH("base64Encode") "kv=" KV, ""));
        (void)state;
}

static void rule_12_restart_does_not_freeze_a_template_that_writes_the_chain_elsewhere(void **state)
{
        assert_update_after_a_restart_during_a_failing_rotation(
                TEMPLATE("out", SERIAL CHAIN_THROUGH("writeToFile `@/chain` `` `` `0600`") "kv=" KV, ""));
        (void)state;
}

static void rule_12_certificate_that_was_in_flight_during_the_change_is_not_written(void **state)
{
        configure(FULL_FILE "template_config { static_secret_render_interval = \"5s\" }\n");
        world_at(PKI_ISSUE)->back_s = 20;
        assert_int_equal(world_rotate(NULL), 202);
        world_run_for(1);
        replace_the_default_issuer();
        world_run_for(REFRESH_S);
        assert_int_equal(pki.leaves, 3);
        assert_int_equal(leaf_in_file(), 3);
        assert_int_equal(mismatches, 0);
        (void)state;
}

static void rule_12_old_file_stays_if_the_chain_changes_during_a_failing_rotation(void **state)
{
        configure(FULL_FILE "template_config { static_secret_render_interval = \"5s\" }\n");
        world_at(PKI_ISSUE)->status = 403;
        assert_int_equal(world_rotate(NULL), 202);
        world_run_for(600);
        replace_the_default_issuer();
        world_run_for(6);
        restart();
        assert_int_equal(chain_in_file(), 1);
        world_at(PKI_ISSUE)->status = 0;
        world_run_for(REFRESH_S);
        assert_second_pair_without_a_mismatch();
        (void)state;
}

static void rule_12_old_file_stays_if_the_list_of_issuers_is_denied(void **state)
{
        world_at(PKI_LIST)->status = 403;
        configure(FULL_FILE);
        replace_the_default_issuer();
        world_at(PKI_ISSUE)->status = 500;
        world_run_for(2 * REFRESH_S);
        assert_int_equal(chain_in_file(), 1);
        restart();
        assert_int_equal(chain_in_file(), 1);
        world_at(PKI_ISSUE)->status = 0;
        world_run_for(REFRESH_S);
        assert_second_pair_without_a_mismatch();
        (void)state;
}

static void rule_12_certificate_of_a_new_issuer_waits_for_its_chain(void **state)
{
        configure(FULL_FILE);
        replace_the_default_issuer();
        world_at(PKI_CHAIN)->back_s = 1;
        assert_int_equal(world_rotate(NULL), 202);
        world_run_for(10);
        assert_second_pair_without_a_mismatch();
        (void)state;
}

static void rule_12_regular_replacement_reads_the_chain_at_once(void **state)
{
        configure(FULL_FILE "template_config { static_secret_render_interval = \"2000h\" }\n");
        replace_the_default_issuer();
        world.token_s = 1e7;
        world_run_for(22 * 86400);
        assert_second_pair_without_a_mismatch();
        (void)state;
}

static void rule_12_restart_after_a_rotation_writes_no_mismatch(void **state)
{
        configure(TEMPLATE("out", "{{ with " ISSUE " }}{{ .Data.serial_number }}" CHAIN "{{ end }}", COMMAND("a")));
        replace_the_default_issuer();
        world_at(PKI_ISSUE)->back_s = 1;
        restart();
        assert_second_pair_without_a_mismatch();
        (void)state;
}

static void rule_12_missing_file_of_a_pinned_role_is_written_during_an_outage(void **state)
{
        config_flags_set(&(struct config_flags){.compat = true});
        pki.role_issuer = 1;
        replace_the_default_issuer();
        configure(FULL_FILE);
        delete_file("out");
        world.away = true;
        restart();
        assert_int_equal(leaf_in_file(), 1);
        (void)state;
}

#define world_test(name) cmocka_unit_test_setup_teardown(name, setup, world_teardown)

int main(void)
{
        const struct CMUnitTest tests[] = {
                world_test(rule_10_certificate_of_a_former_default_issuer_is_replaced_once),
                world_test(rule_10_certificate_of_a_pinned_issuer_is_kept),
                world_test(rule_10_certificate_is_kept_if_its_issuer_was_never_seen_as_the_default),
                world_test(rule_10_restart_notes_that_the_issuer_is_the_default),
                world_test(rule_10_one_shot_runs_follow_the_default_issuer),
                world_test(rule_10_new_certificate_is_not_replaced_for_what_the_list_of_issuers_says),
                world_test(rule_10_certificate_of_an_expired_issuer_is_stale_until_it_is_replaced),
                world_test(rule_12_changed_chain_is_written_together_with_a_new_certificate),
                world_test(rule_12_old_file_stays_while_no_certificate_can_be_issued),
                world_test(rule_12_pinned_role_gets_one_certificate_for_each_change_of_the_chain),
                world_test(rule_12_failing_rotation_of_a_pinned_role_does_not_freeze_its_template),
                world_test(rule_12_restart_during_a_failing_rotation_does_not_freeze_the_template),
                world_test(rule_12_restart_does_not_freeze_a_template_that_encodes_the_chain),
                world_test(rule_12_restart_does_not_freeze_a_template_that_writes_the_chain_elsewhere),
                world_test(rule_12_certificate_that_was_in_flight_during_the_change_is_not_written),
                world_test(rule_12_old_file_stays_if_the_chain_changes_during_a_failing_rotation),
                world_test(rule_12_old_file_stays_if_the_list_of_issuers_is_denied),
                world_test(rule_12_certificate_of_a_new_issuer_waits_for_its_chain),
                world_test(rule_12_regular_replacement_reads_the_chain_at_once),
                world_test(rule_12_restart_after_a_rotation_writes_no_mismatch),
                world_test(rule_12_missing_file_of_a_pinned_role_is_written_during_an_outage),
        };

        return cmocka_run_group_tests(tests, NULL, NULL);
}
