/* tests/sim/test_certificate_checks.c: a running agent notices a revoked certificate, and a trust bundle that drops a CA. */
#include "agent/rules/trust.h"
#include "common/log.h"
#include "tests/sim/world.h"
#include "tests/sim/world_outputs.h"
#include "tests/sim/world_pki.h"

#define LEAF_OF(role, keys)                                                                                            \
        "secret \"s\" {\n path = \"" PKI_ISSUE role "\"\n parameters { common_name = \"a.test\" }\n"                   \
        "mint_burst = 20\n file \"@/out\" { format = \"raw\"  field = \"serial_number\" }\n" keys "}\n"
#define LEAF             LEAF_OF("", "")
#define VERIFY(interval) "verify = \"" interval "\"\n"
#define VERIFIED_LEAF    LEAF_OF("", VERIFY("10s"))
#define BUNDLE_OF(name, refresh)                                                                                       \
        "secret \"" name "\" {\n path = \"pki/issuers\"\n format = \"ca-bundle\"\n refresh = \"" refresh "\"\n"        \
        "file \"@/" name "\" {}\n}\n"
#define BUNDLE BUNDLE_OF("trust", "10s")
#define RECORD "pki/cert/01"

static int setup(void **state)
{
        int r = world_setup(state);

        world_pki_mount();
        world.token_s = world.token_max_s = 1e8;
        return r;
}

static unsigned lookups_in(double seconds)
{
        unsigned before = world_asked(RECORD);

        world_run_for(seconds);
        return world_asked(RECORD) - before;
}

static void assert_revocation_is_noticed_within(double seconds)
{
        assert_file("out", "01");
        pki.leaf[1].is_revoked = true;
        world_run_for(seconds);
        assert_file("out", "02");
        assert_string_equal(health(), "ok");
}

static void assert_health_becomes(const char *expected)
{
        world_run_for(15);
        assert_string_equal(health(), expected);
}

static void drop_first_issuer(void)
{
        pki.default_issuer = world_pki_add_root();
        assert_health_becomes("ok");
        pki.issuer[1].is_deleted = true;
        assert_health_becomes("degraded");
}

static void certificate_is_looked_up_hourly_by_default(void **state)
{
        unsigned before;

        configure(LEAF);
        before = world_all_requests();
        world_run_for(100 * 3600);
        assert_in_range(world_all_requests() - before, 198, 202);
        assert_revocation_is_noticed_within(3601);
        (void)state;
}

static void default_interval_is_a_third_of_the_lifetime_within_bounds(void **state)
{
        static const struct {
                uint64_t lifetime_s, interval_s;
        } cases[] = {{0, 30}, {60, 30}, {90, 30}, {600, 200}, {10800, 3600}, {86400, 3600}};

        for (size_t i = 0; i < array_len(cases); i++)
                assert_int_equal(trust_repeat_interval_usec(USEC_NEVER, cases[i].lifetime_s * USEC_PER_SEC),
                                 cases[i].interval_s * USEC_PER_SEC);
        assert_int_equal(trust_repeat_interval_usec(USEC_PER_SEC, 86400 * USEC_PER_SEC), USEC_PER_SEC);
        assert_int_equal(trust_repeat_interval_usec(0, 86400 * USEC_PER_SEC), 0);
        (void)state;
}

static unsigned unverified_warnings;

static int count_unverified(const char *line, size_t len)
{
        unverified_warnings += memmem(line, len, "cannot tell whether", strlen("cannot tell whether")) != NULL;
        return 0;
}

static unsigned unverified_warnings_in(double seconds)
{
        unverified_warnings = 0;
        log_setup("sim", LOG_LEVEL_WARN, false);
        log_set_copy(count_unverified);
        assert_true(lookups_in(seconds) > 0);
        log_set_copy(NULL);
        return unverified_warnings;
}

/* A role with no_store keeps no record of its certificates. */
static void lookup_without_a_result_is_logged_only_with_verify(void **state)
{
        world_at(RECORD)->status = 404;
        configure(LEAF);
        assert_int_equal(unverified_warnings_in(7200), 0);
        assert_string_equal(health(), "ok");
        configure(LEAF_OF("", VERIFY("1h")));
        assert_int_equal(unverified_warnings_in(7200), 1);
        (void)state;
}

static void verify_costs_two_requests_in_each_interval(void **state)
{
        unsigned before;

        configure(VERIFIED_LEAF);
        before = world_all_requests();
        world_run_for(1000);
        assert_in_range(world_all_requests() - before, 198, 202);
        assert_revocation_is_noticed_within(11);
        pki.leaf[2].is_revoked = true;
        world_run_for(11);
        assert_file("out", "03");
        (void)state;
}

static void reload_applies_verify_and_never_postpones_it(void **state)
{
        configure(LEAF_OF("", VERIFY("24h")));
        for (int i = 0; i < 31; i++)
                configure(VERIFIED_LEAF);
        assert_in_range(world_asked(RECORD), 3, 4);
        configure(LEAF_OF("", VERIFY("0")));
        assert_int_equal(lookups_in(3600), 0);
        (void)state;
}

static void verify_continues_after_a_restart(void **state)
{
        configure(VERIFIED_LEAF);
        restart();
        assert_revocation_is_noticed_within(11);
        (void)state;
}

static void verify_continues_after_a_failed_change_is_undone(void **state)
{
        configure(VERIFIED_LEAF);
        world_at(PKI_ISSUE "2")->status = 400;
        configure(LEAF_OF("2", VERIFY("10s")));
        assert_int_equal(lookups_in(60), 0);
        configure(VERIFIED_LEAF);
        assert_revocation_is_noticed_within(11);
        (void)state;
}

static void verify_resumes_within_its_interval_after_an_outage(void **state)
{
        configure(VERIFIED_LEAF);
        world.away = true;
        world_run_for(7200);
        world.away = false;
        assert_revocation_is_noticed_within(30 + 11); /* The health probes are 30 s apart. */
        (void)state;
}

static void failed_lookups_keep_the_certificate_and_the_interval(void **state)
{
        static const int statuses[] = {403, 404, 500};

        configure(VERIFIED_LEAF);
        for (size_t i = 0; i < array_len(statuses); i++) {
                world_at(RECORD)->status = statuses[i];
                assert_in_range(lookups_in(300), 29, 31);
                assert_string_equal(health(), "ok");
        }
        assert_int_equal(world.logins, 1);
        world_at(RECORD)->status = 0;
        assert_revocation_is_noticed_within(11);
        (void)state;
}

static void verify_honours_retry_after(void **state)
{
        configure(VERIFIED_LEAF);
        world_at(RECORD)->status = 429;
        world_at(RECORD)->error = "rate limit quota exceeded";
        world_at(RECORD)->retry_after_s = 100;
        assert_in_range(lookups_in(1000), 9, 11);
        world_at(RECORD)->status = 0;
        assert_revocation_is_noticed_within(101);
        (void)state;
}

static void revoked_certificate_is_served_until_it_is_replaced(void **state)
{
        configure(VERIFIED_LEAF);
        world_at(PKI_ISSUE)->status = 500;
        pki.leaf[1].is_revoked = true;
        assert_health_becomes("degraded");
        assert_int_equal(lookups_in(600), 0);
        assert_non_null(world_served("s"));
        world_at(PKI_ISSUE)->status = 0;
        assert_revocation_is_noticed_within(16);
        (void)state;
}

static void dropped_ca_is_reported_until_it_returns(void **state)
{
        configure(BUNDLE VERIFIED_LEAF);
        drop_first_issuer();
        configure(BUNDLE VERIFIED_LEAF);
        world_pki_add_root();
        assert_health_becomes("degraded");
        pki.issuer[1].is_deleted = false;
        assert_health_becomes("ok");
        assert_int_equal(pki.leaves, 1);
        (void)state;
}

static void new_parameters_under_the_dropped_ca_do_not_end_the_report(void **state)
{
        pki.role_issuer = 1;
        configure(BUNDLE LEAF);
        drop_first_issuer();
        configure(BUNDLE LEAF_OF("2", ""));
        assert_health_becomes("degraded");
        assert_int_equal(pki.leaves, 2);
        pki.role_issuer = world_pki_add_root();
        pki.issuer[pki.role_issuer].is_deleted = true; /* It stands for a CA of another mount. */
        configure(BUNDLE LEAF_OF("3", ""));
        assert_health_becomes("ok");
        (void)state;
}

static void report_ends_with_the_bundle_that_caused_it(void **state)
{
        configure(BUNDLE LEAF);
        drop_first_issuer();
        configure(BUNDLE BUNDLE_OF("other", "10s") LEAF);
        assert_health_becomes("degraded");
        configure(BUNDLE_OF("other", "10s") LEAF);
        assert_health_becomes("ok");
        (void)state;
}

static void ca_is_not_reported_while_another_bundle_has_it(void **state)
{
        configure(BUNDLE BUNDLE_OF("other", "1h") LEAF);
        world_pki_add_root();
        pki.issuer[1].is_deleted = true;
        assert_health_becomes("ok");
        world_run_for(4000);
        assert_string_equal(health(), "degraded");
        (void)state;
}

#define LEAF_AT(path)                                                                                                  \
        "secret \"s\" {\n path = \"" path "\"\n parameters { common_name = \"a.test\" }\n" VERIFY(                     \
                "1s") "file \"@/out\" { format = \"raw\"  field = \"serial_number\" }\n}\n"

static void revoked_certificates_leave_the_last_mint_for_a_restart(void **state)
{
        configure(LEAF_AT(PKI_ISSUE));
        for (int i = 0; i < 10; i++, world_run_for(1))
                pki.leaf[pki.leaves].is_revoked = true;
        assert_int_equal(pki.leaves, 2);
        assert_non_null(world_served("s"));
        restart();
        assert_file("out", "03");
        (void)state;
}

static int (*pki_engine)(const char *method, const char *path, const json_t *body, json_t **ret_body);

static int serve_nested_mount(const char *method, const char *path, const json_t *body, json_t **ret_body)
{
        static const char mount[] = "corp/issuer/";
        cleanup_free char *moved = NULL;

        if (strncmp(path, mount, strlen(mount)) != 0)
                return 0;
        moved = mem_printf("pki/%s", path + strlen(mount));
        return pki_engine(method, moved, body, ret_body);
}

static void verify_works_on_a_mount_named_issuer(void **state)
{
        pki_engine = world.engine;
        world.engine = serve_nested_mount;
        configure(LEAF_AT("corp/issuer/issue/web"));
        assert_revocation_is_noticed_within(3);
        (void)state;
}

static int put_nul_into_serial(const char *method, const char *path, const json_t *body, json_t **ret_body)
{
        int status = pki_engine(method, path, body, ret_body);

        if (strcmp(path, PKI_ISSUE) == 0)
                json_object_set_new(json_object_get(*ret_body, "data"), "serial_number", json_stringn("01\0ab", 5));
        return status;
}

static bool status_has_serial(void)
{
        void *arg;
        const struct api_control *control = world_control(&arg);
        json_t *status = control->describe(store_find(world_store(), "s"), arg);
        bool has_serial = json_is_string(json_object_get(status, "serial_number"));

        json_decref(status);
        return has_serial;
}

/* `leasekeeper rotate` cannot parse a status that contains a NUL. */
static void status_omits_a_serial_number_with_a_nul(void **state)
{
        pki_engine = world.engine;
        world.engine = put_nul_into_serial;
        configure(LEAF);
        assert_non_null(world_served("s"));
        assert_false(status_has_serial());
        world.engine = pki_engine;
        assert_int_equal(world_rotate("s"), 202);
        world_run_for(5);
        assert_true(status_has_serial());
        (void)state;
}

static void certificate_of_a_revoked_intermediate_is_replaced(void **state)
{
        configure(VERIFIED_LEAF);
        pki.default_issuer = world_pki_add_issuer(1e8);
        world_run_for(100);
        assert_file("out", "01");
        pki.issuer[1].is_revoked = true;
        world_at(PKI_ISSUE)->status = 500;
        assert_health_becomes("degraded");
        assert_file("out", "01");
        world_at(PKI_ISSUE)->status = 0;
        world_run_for(30);
        assert_file("out", "02");
        assert_string_equal(health(), "ok");
        (void)state;
}

static void revoked_issuer_is_also_noticed_long_after_a_restart(void **state)
{
        configure(VERIFIED_LEAF);
        restart();
        world_run_for(100);
        pki.default_issuer = world_pki_add_issuer(1e8);
        pki.issuer[1].is_revoked = true;
        assert_health_becomes("ok");
        assert_file("out", "02");
        (void)state;
}

static void certificate_of_a_revoked_root_stays_until_rotate(void **state)
{
        unsigned root = pki.default_issuer = world_pki_add_root();

        configure(VERIFIED_LEAF);
        pki.default_issuer = world_pki_add_root();
        assert_health_becomes("ok");
        pki.issuer[root].is_revoked = true;
        assert_health_becomes("degraded");
        world_run_for(1000);
        assert_file("out", "01");
        assert_string_equal(health(), "degraded");
        assert_int_equal(world_rotate("s"), 202);
        assert_health_becomes("ok");
        assert_file("out", "02");
        (void)state;
}

/* Vault has no record under the serial number of a root that the mount has not generated. */
static unsigned import_root(void)
{
        pki.default_issuer = world_pki_add_root();
        assert_int_equal(pki.default_issuer, 2);
        world_at("pki/cert/72")->status = 404;
        return pki.default_issuer;
}

static void revocation_of_an_imported_root_is_reported(void **state)
{
        unsigned root = import_root();

        configure(VERIFIED_LEAF);
        world_run_for(100);
        assert_string_equal(health(), "ok");
        pki.issuer[root].is_revoked = true;
        assert_health_becomes("degraded");
        assert_file("out", "01");
        (void)state;
}

static void imported_root_that_the_policy_hides_does_not_stop_the_lookups(void **state)
{
        (void)import_root();
        world_at("pki/issuer/2")->status = 403;
        configure(VERIFIED_LEAF);
        world_run_for(100);
        assert_string_equal(health(), "ok");
        assert_revocation_is_noticed_within(11);
        (void)state;
}

static void certificate_that_is_revoked_after_its_root_is_replaced(void **)
{
        unsigned root = pki.default_issuer = world_pki_add_root();

        configure(VERIFIED_LEAF);
        pki.default_issuer = world_pki_add_root();
        pki.issuer[root].is_revoked = true;
        assert_health_becomes("degraded");
        assert_revocation_is_noticed_within(11);
}

static void deferred_read_of_the_issuer_does_not_stop_the_lookups(void **)
{
        configure(VERIFIED_LEAF);
        world_at("pki/issuer/1")->status = 429;
        world_at("pki/issuer/1")->error = "rate limit quota exceeded";
        world_at("pki/issuer/1")->retry_after_s = 3;
        world_run_for(100);
        assert_revocation_is_noticed_within(11);
}

static void deleted_issuer_keeps_its_certificate(void **state)
{
        configure(VERIFIED_LEAF);
        pki.default_issuer = world_pki_add_issuer(1e8);
        pki.issuer[1].is_deleted = true;
        world_run_for(1000);
        assert_file("out", "01");
        assert_string_equal(health(), "ok");
        (void)state;
}

static void denied_read_of_the_issuer_is_repeated_only_for_the_next_version(void **state)
{
        world_at("pki/issuer/1")->status = 403;
        configure(VERIFIED_LEAF);
        assert_in_range(lookups_in(1000), 99, 101);
        assert_int_equal(world_asked("pki/issuer/1"), 1);
        assert_string_equal(health(), "ok");
        world_at("pki/issuer/1")->status = 0;
        assert_int_equal(world_rotate("s"), 202);
        world_run_for(100);
        assert_in_range(world_asked("pki/issuer/1"), 10, 12);
        (void)state;
}

#define world_test(f) cmocka_unit_test_setup_teardown(f, setup, world_teardown)

int main(void)
{
        const struct CMUnitTest tests[] = {
                world_test(certificate_is_looked_up_hourly_by_default),
                world_test(default_interval_is_a_third_of_the_lifetime_within_bounds),
                world_test(lookup_without_a_result_is_logged_only_with_verify),
                world_test(verify_costs_two_requests_in_each_interval),
                world_test(reload_applies_verify_and_never_postpones_it),
                world_test(verify_continues_after_a_restart),
                world_test(verify_continues_after_a_failed_change_is_undone),
                world_test(verify_resumes_within_its_interval_after_an_outage),
                world_test(failed_lookups_keep_the_certificate_and_the_interval),
                world_test(verify_honours_retry_after),
                world_test(revoked_certificate_is_served_until_it_is_replaced),
                world_test(certificate_of_a_revoked_intermediate_is_replaced),
                world_test(revoked_issuer_is_also_noticed_long_after_a_restart),
                world_test(certificate_of_a_revoked_root_stays_until_rotate),
                world_test(revocation_of_an_imported_root_is_reported),
                world_test(imported_root_that_the_policy_hides_does_not_stop_the_lookups),
                world_test(certificate_that_is_revoked_after_its_root_is_replaced),
                world_test(deferred_read_of_the_issuer_does_not_stop_the_lookups),
                world_test(deleted_issuer_keeps_its_certificate),
                world_test(denied_read_of_the_issuer_is_repeated_only_for_the_next_version),
                world_test(dropped_ca_is_reported_until_it_returns),
                world_test(new_parameters_under_the_dropped_ca_do_not_end_the_report),
                world_test(report_ends_with_the_bundle_that_caused_it),
                world_test(ca_is_not_reported_while_another_bundle_has_it),
                world_test(revoked_certificates_leave_the_last_mint_for_a_restart),
                world_test(verify_works_on_a_mount_named_issuer),
                world_test(status_omits_a_serial_number_with_a_nul),
        };

        return cmocka_run_group_tests(tests, NULL, NULL);
}
