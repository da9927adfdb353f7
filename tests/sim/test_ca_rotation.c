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
#define OTHER_SERIAL            "{{ with " ISSUE " `ou=b` }}{{ .Data.serial_number }}{{ end }}"
#define WITH_TRUST              LEAF_FILE TEMPLATE("trust", CHAIN, "")
#define INTERVAL(duration)      "template_config { static_secret_render_interval = \"" duration "\" }\n"

static unsigned leaf_in_variable;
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

/* --- a former default issuer while no certificate can be issued --- */

static void *note_variable(const struct program *p)
{
        for (const char *const *e = p->env; *e; e++)
                if (strncmp(*e, "LEAF=", strlen("LEAF=")) == 0)
                        leaf_in_variable = (unsigned)strtoul(*e + strlen("LEAF="), NULL, 10);
        return NULL;
}

static void replace_the_default_issuer_by_a_failing_one(void)
{
        replace_the_default_issuer();
        world_at(PKI_ISSUE)->status = 400;
}

/* The issuer may have been replaced because its root has revoked it, and these two may get no later correction. */
static void rule_10_program_waits_for_a_certificate_of_the_new_default_issuer(void **state)
{
        programs['a'] = (struct program){.on_begin = note_variable};
        configure("env_template \"LEAF\" { contents = \"" SERIAL "\" }\nexec {\n" COMMAND("a") "}\n");
        replace_the_default_issuer_by_a_failing_one();
        leaf_in_variable = 0;
        restart();
        assert_int_equal(leaf_in_variable, 0);
        world_at(PKI_ISSUE)->status = 0;
        world_run_for(60);
        assert_int_equal(leaf_in_variable, 2);
        (void)state;
}

static void rule_10_one_shot_run_retries_until_the_new_default_issuer_signs(void **state)
{
        configure(LEAF_FILE);
        world_kill();
        replace_the_default_issuer();
        world_at(PKI_ISSUE)->status = 500;
        world_at(PKI_ISSUE)->times = 1;
        run_once();
        assert_file("out", "02");
        (void)state;
}

/* --- a held file with other secrets --- */

static void hold_the_file(const char *config)
{
        configure(config);
        replace_the_default_issuer_by_a_failing_one();
        world_run_for(REFRESH_S);
        assert_int_equal(chain_in_file(), 1);
}

static void assert_file_has(const char *part)
{
        cleanup_free char *text = world_read("out");

        assert_non_null(strstr(text, part));
}

static void rule_12_new_lease_ends_the_hold(void **state)
{
        cleanup_free char *user = NULL;

        hold_the_file(TEMPLATE("out", SERIAL CHAIN USER, "") TEMPLATE("user", USER, ""));
        rotate(DB);
        user = world_read("user");
        assert_file_has(user);
        world_at(PKI_ISSUE)->status = 0;
        world_run_for(REFRESH_S);
        assert_int_equal(leaf_in_file(), 2);
        (void)state;
}

static void rule_12_new_ca_of_the_same_mount_does_not_end_the_hold(void **state)
{
        hold_the_file(TEMPLATE("out", SERIAL CHAIN "{{ (secret `pki/cert/ca`).Data.certificate | sha256Hex }}", ""));
        assert_true(world_asked("pki/cert/ca") > 1);
        (void)state;
}

static void rule_12_hold_survives_a_restart_until_another_secret_changes(void **state)
{
        hold_the_file(TEMPLATE("out", SERIAL "kv=" KV CHAIN, ""));
        restart();
        world_run_for(REFRESH_S);
        assert_int_equal(chain_in_file(), 1);
        world.content = 7;
        restart();
        assert_file_has("kv=7");
        (void)state;
}

/* The run cannot deliver a matching pair, so it must neither break the file nor wait for ever. */
static void rule_12_one_shot_run_with_a_held_file_fails(void **state)
{
        hold_the_file(FULL_FILE);
        world_kill();
        world.exit_after_auth = true;
        world_start();
        world_run_for(3600);
        assert_false(world.running);
        assert_int_not_equal(world.exit_code, 0);
        assert_int_equal(chain_in_file(), 1);
        (void)state;
}

/* The mint budget delays the replacement of the file's second certificate by most of a minute. */
static void replace_one_of_two_certificates(void)
{
        configure("secret \"b\" {\n path = \"" PKI_ISSUE "\"\n mint_burst = 2\n"
                  "parameters {\n common_name = \"a.test\"\n ou = \"b\"\n}\n}\n" INTERVAL("5s")
                          TEMPLATE("out", SERIAL "," OTHER_SERIAL "," CHAIN, COMMAND("a")));
        replace_the_default_issuer();
        world_run_for(10);
        assert_int_equal(pki.leaves, 3);
        assert_int_equal(chain_in_file(), 1);
}

static void rule_12_two_certificates_of_one_file_follow_the_chain_together(void **state)
{
        replace_one_of_two_certificates();
        world_run_for(60);
        assert_file_has("03,04,");
        assert_int_equal(programs['a'].runs, 2);
        (void)state;
}

static void rule_12_failing_certificate_does_not_hold_back_another_one(void **state)
{
        replace_one_of_two_certificates();
        world_at(PKI_ISSUE)->status = 400;
        world_run_for(60);
        assert_file_has("03,");
        (void)state;
}

/* --- a new root --- */

/* Return: when the agent read the new root. */
static double rotate_the_root(const char *config)
{
        pki.default_issuer = world_pki_add_root();
        configure(config);
        pki.default_issuer = world_pki_add_root();
        for (unsigned reads = world_asked(PKI_CHAIN); world_asked(PKI_CHAIN) == reads;)
                world_run_for(1);
        world_run_for(1);
        return world_at(PKI_CHAIN)->last_s;
}

static void assert_replacement_at(double at_s)
{
        cleanup_free char *trust = world_read("trust");

        assert_int_equal(world_pki_issuer_in(trust), pki.default_issuer);
        world_run_for(at_s - 15 - world.now_s);
        assert_int_equal(pki.leaves, 1);
        world_run_for(30);
        assert_file("out", "02");
        world_run_for(3600);
        assert_int_equal(pki.leaves, 2);
}

static void rule_12_certificate_follows_a_new_root_after_ten_minutes(void **state)
{
        assert_replacement_at(rotate_the_root(WITH_TRUST INTERVAL("5s")) + 600);
        (void)state;
}

static void rule_12_certificate_follows_a_new_root_after_two_reads_of_the_chain(void **state)
{
        assert_replacement_at(rotate_the_root(WITH_TRUST INTERVAL("1h")) + 7200);
        (void)state;
}

static void rule_12_delay_for_a_new_root_survives_a_reload_and_a_restart(void **state)
{
        double seen_s = rotate_the_root(WITH_TRUST);

        world_run_for(100);
        configure(WITH_TRUST INTERVAL("1m"));
        world_run_for(100);
        restart();
        assert_replacement_at(seen_s + 600);
        (void)state;
}

static void rule_12_root_that_changed_during_a_restart_gets_the_same_delay(void **state)
{
        double restart_s;

        pki.default_issuer = world_pki_add_root();
        configure(WITH_TRUST);
        pki.default_issuer = world_pki_add_root();
        world_at(PKI_CHAIN)->back_s = 3; /* The list of issuers shows the change first. */
        restart_s = world.now_s;
        restart();
        assert_replacement_at(restart_s + 600);
        (void)state;
}

static void rule_12_rotate_ends_the_delay_for_a_new_root(void **state)
{
        (void)rotate_the_root(WITH_TRUST);
        assert_int_equal(world_rotate(NULL), 202);
        world_run_for(5);
        assert_file("out", "02");
        world_run_for(3600);
        assert_int_equal(pki.leaves, 2);
        (void)state;
}

static void rule_12_deleted_root_gets_no_delay_at_a_restart(void **state)
{
        (void)rotate_the_root(WITH_TRUST);
        pki.issuer[pki.leaf[1].issuer].is_deleted = true;
        restart();
        assert_file("out", "02");
        (void)state;
}

static void rule_12_one_shot_run_follows_a_new_root_at_once(void **state)
{
        (void)rotate_the_root(WITH_TRUST);
        world_kill();
        run_once();
        assert_file("out", "02");
        (void)state;
}

static void rule_12_file_with_both_follows_a_new_root_without_a_mismatch(void **state)
{
        (void)rotate_the_root(FULL_FILE);
        assert_int_equal(chain_in_file(), pki.default_issuer);
        assert_int_equal(leaf_in_file(), 2);
        pki.default_issuer = world_pki_add_root();
        restart();
        world_run_for(3600);
        assert_int_equal(leaf_in_file(), 3);
        assert_int_equal(programs['a'].runs, 3);
        assert_int_equal(mismatches, 0);
        (void)state;
}

static void rule_12_status_names_a_certificate_during_the_delay(void **state)
{
        (void)rotate_the_root(WITH_TRUST);
        assert_int_equal(count_warnings("is from the previous root until 2"), 1);
        assert_int_equal(count_warnings(PKI_ISSUE), 1);
        assert_string_equal(health(), "ok");
        restart();
        assert_int_equal(count_warnings(PKI_ISSUE), 1);
        world_run_for(600);
        assert_file("out", "02");
        assert_int_equal(count_warnings(PKI_ISSUE), 0);
        (void)state;
}

static void rule_12_status_advises_no_rotation_while_one_is_failing(void **state)
{
        hold_the_file(FULL_FILE);
        assert_int_equal(count_warnings("leasekeeper rotate"), 0);
        assert_int_equal(count_warnings("gets no other new secret"), 0);
        assert_string_equal(health(), "degraded");
        (void)state;
}

static void replace_and_delete_the_root(const char *config)
{
        pki.default_issuer = world_pki_add_root();
        configure(config);
        pki.issuer[pki.default_issuer].is_deleted = true;
        pki.default_issuer = world_pki_add_root();
        world_run_for(10);
}

/* Peers still trust the deleted root, and may not have read the new one. */
static void rule_12_deleted_root_keeps_the_delay_of_a_running_agent(void **state)
{
        replace_and_delete_the_root(WITH_TRUST INTERVAL("5s"));
        assert_replacement_at(world.now_s + 595);
        (void)state;
}

static void rule_12_template_that_only_reads_the_chain_avoids_the_delay(void **state)
{
        replace_and_delete_the_root(TEMPLATE("out", SERIAL "{{ with secret `" PKI_CHAIN "` }}{{ end }}", "")
                                            TEMPLATE("trust", CHAIN, "") INTERVAL("5s"));
        assert_file("out", "02");
        (void)state;
}

/* --- a file with a lease, and either the mount's chain or the certificate's own --- */

static void rule_12_new_root_arrives_with_a_lease_while_issuing_fails(void **state)
{
        pki.default_issuer = world_pki_add_root();
        configure(TEMPLATE("out", SERIAL CHAIN USER, ""));
        pki.default_issuer = world_pki_add_root();
        world_at(PKI_ISSUE)->status = 400;
        world_run_for(REFRESH_S);
        rotate(DB);
        assert_int_equal(leaf_in_file(), 1);
        assert_int_equal(chain_in_file(), pki.default_issuer);
        (void)state;
}

static void rule_12_new_lease_is_written_while_issuing_hangs(void **state)
{
        cleanup_free char *user = NULL;

        configure(TEMPLATE("out", SERIAL CHAIN "user=" USER, "") TEMPLATE("user", "user=" USER, "") INTERVAL("5s"));
        replace_the_default_issuer();
        world_at(PKI_ISSUE)->back_s = 100;
        world_run_for(10);
        assert_int_equal(world_asked(PKI_ISSUE), 2);
        rotate(DB);
        user = world_read("user");
        assert_file_has(user);
        assert_int_equal(leaf_in_file(), 1);
        (void)state;
}

static void rule_12_own_chain_matches_while_issuing_fails_or_is_slow(void **state)
{
        configure(TEMPLATE("out", SERIAL "{{ range (" ISSUE ").Data.ca_chain }}{{ . }}{{ end }}" USER "kv=" KV,
                           COMMAND("a")));
        replace_the_default_issuer_by_a_failing_one();
        world.content = 7;
        world_run_for(REFRESH_S);
        assert_file_has("kv=7");
        assert_int_equal(chain_in_file(), 1);
        world_at(PKI_ISSUE)->status = 0;
        world_at(PKI_ISSUE)->back_s = 4;
        rotate(NULL);
        world_run_for(10);
        assert_int_equal(chain_in_file(), 2);
        assert_int_equal(mismatches, 0);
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
                world_test(rule_10_program_waits_for_a_certificate_of_the_new_default_issuer),
                world_test(rule_10_one_shot_run_retries_until_the_new_default_issuer_signs),
                world_test(rule_12_new_lease_ends_the_hold),
                world_test(rule_12_new_ca_of_the_same_mount_does_not_end_the_hold),
                world_test(rule_12_hold_survives_a_restart_until_another_secret_changes),
                world_test(rule_12_one_shot_run_with_a_held_file_fails),
                world_test(rule_12_two_certificates_of_one_file_follow_the_chain_together),
                world_test(rule_12_failing_certificate_does_not_hold_back_another_one),
                world_test(rule_12_certificate_follows_a_new_root_after_ten_minutes),
                world_test(rule_12_certificate_follows_a_new_root_after_two_reads_of_the_chain),
                world_test(rule_12_delay_for_a_new_root_survives_a_reload_and_a_restart),
                world_test(rule_12_root_that_changed_during_a_restart_gets_the_same_delay),
                world_test(rule_12_rotate_ends_the_delay_for_a_new_root),
                world_test(rule_12_deleted_root_gets_no_delay_at_a_restart),
                world_test(rule_12_one_shot_run_follows_a_new_root_at_once),
                world_test(rule_12_file_with_both_follows_a_new_root_without_a_mismatch),
                world_test(rule_12_status_names_a_certificate_during_the_delay),
                world_test(rule_12_status_advises_no_rotation_while_one_is_failing),
                world_test(rule_12_deleted_root_keeps_the_delay_of_a_running_agent),
                world_test(rule_12_template_that_only_reads_the_chain_avoids_the_delay),
                world_test(rule_12_new_root_arrives_with_a_lease_while_issuing_fails),
                world_test(rule_12_new_lease_is_written_while_issuing_hangs),
                world_test(rule_12_own_chain_matches_while_issuing_fails_or_is_slow),
        };

        return cmocka_run_group_tests(tests, NULL, NULL);
}
