/* tests/sim/test_expiry_notice.c: when the agent warns of an expiring CA, TLS certificate or secret ID, and what that costs. */
#include "agent/store/health.h"
#include "common/clock.h"
#include "tests/sim/world.h"
#include "tests/sim/world_log.h"
#include "tests/sim/world_outputs.h"
#include "tests/sim/world_pki.h"

#define HOUR 3600
#define DAY  86400
#define YEAR (365 * DAY)

/* Restoring a file would wake the agent every five minutes, and looking up the certificate every hour. */
#define LEAF(name)                                                                                                     \
        "secret \"" name "\" {\n path = \"" PKI_ISSUE "\"\n parameters { common_name = \"a.test\" }\n verify = 0\n"    \
        "file \"@/" name "\" { format = \"raw\"  field = \"serial_number\"  restore = false }\n}\n"
#define IDLE                                                                                                           \
        "secret \"kv\" {\n path = \"kv/a\"\n refresh = \"8760h\"\n file \"@/kv\" { format = \"json\"  restore = "      \
        "false }\n}\n"
#define LOOKUP "auth/approle/role/app/secret-id/lookup"
#define RULE   "path \"auth/approle/role/+/secret-id/lookup\" { capabilities = [\"update\"] }"

static struct {
        unsigned count;
        double first_s;
} notices; /* In the log. */
static double secret_id_ttl_s;

void on_log_line(enum log_level level, const char *line)
{
        if (level == LOG_LEVEL_WARN && (strstr(line, " expires at ") || strstr(line, RULE)) && notices.count++ == 0)
                notices.first_s = world.now_s;
}

static int setup(void **state)
{
        int r = world_setup(state);

        world.token_s = world.token_max_s = 1e8;
        notices.count = 0;
        return r;
}

static uint64_t wall_usec(double now_s)
{
        return (uint64_t)(now_s + world.wall_off_s) * USEC_PER_SEC;
}

/* Checks what health tells a caller who is not an operator. An empty kind means that nothing is near. */
static void assert_expiring(const char *kind)
{
        void *arg;
        const struct api_control *control = world_control(&arg);
        cleanup_json json_t *kinds = json_array();
        struct health h = {.expiring = kinds};
        const char *status;

        assert_int_equal(control->health(&h, &status, arg), 200);
        assert_string_equal(status, "ok");
        assert_true(health_is_empty(&h));
        health_done(&h);
        assert_int_equal(json_array_size(kinds), *kind != '\0');
        if (*kind)
                assert_string_equal(json_string_value(json_array_get(kinds, 0)), kind);
}

/* --- the issuer --- */

static void mount_root_for_a_year(unsigned leaf_ttl_s)
{
        world_pki_mount();
        pki.root_ttl_s = YEAR;
        pki.leaf_ttl_s = leaf_ttl_s;
        pki.refuses_to_outlive = true;
        pki.default_issuer = world_pki_add_root();
}

/* The lifetimes are those of docs/GETTING-STARTED.md. */
static void getting_started_gets_a_daily_notice_for_a_month(void **state)
{
        double refusal_s = world.now_s + YEAR - DAY;

        mount_root_for_a_year(DAY);
        configure(LEAF("tls"));
        for (unsigned day = 1; day < 334; day++) {
                world_run_to(day * DAY);
                assert_expiring("");
        }
        assert_int_equal(notices.count, 0);
        for (unsigned day = 334; day < 364; day++) {
                world_run_to(day * DAY + HOUR);
                assert_int_equal(notices.count, day - 333);
                assert_int_equal(count_warnings("tls: the CA CN=CA 2 expires at"), 1);
                assert_expiring("issuer");
        }
        world_run_for(refusal_s - world.now_s);
        assert_int_equal(pki.refusals, 0);
        assert_true(notices.first_s <= refusal_s - 28 * DAY);
        world_run_for(DAY);
        assert_true(pki.refusals > 0);
        assert_null(world_served("tls"));
        (void)state;
}

static void long_certificates_warn_until_one_comes_from_a_new_ca(void **state)
{
        mount_root_for_a_year(90 * DAY);
        configure(LEAF("a") LEAF("b"));
        world_run_to(245 * DAY - HOUR);
        assert_int_equal(notices.count, 0);
        world_run_for(2 * HOUR);
        assert_int_equal(notices.count, 1);
        restart();
        assert_int_equal(notices.count, 2);
        pki.default_issuer = world_pki_add_root();
        assert_int_equal(world_rotate("a"), 202);
        world_run_for(5);
        assert_expiring("");
        restart();
        world_run_for(3 * DAY);
        assert_int_equal(notices.count, 2);
        (void)state;
}

static void certificate_that_outlives_its_ca_warns_until_it_is_gone(void **state)
{
        mount_root_for_a_year(2 * YEAR);
        pki.refuses_to_outlive = false;
        configure(LEAF("a") LEAF("b"));
        world_run_to(335 * DAY - HOUR);
        assert_expiring("");
        pki.default_issuer = world_pki_add_root();
        assert_int_equal(world_rotate("a"), 202);
        world_run_for(2 * HOUR);
        assert_int_equal(count_warnings("b: the CA"), 1);
        configure(LEAF("a"));
        assert_expiring("");
        (void)state;
}

static void clock_step_into_the_window_is_logged_at_once(void **state)
{
        mount_root_for_a_year(300 * DAY);
        configure(LEAF("a"));
        world_run_for(HOUR);
        world_step_clock(40 * DAY);
        world_run_for(5);
        assert_int_equal(notices.count, 1);
        (void)state;
}

static int (*pki_engine)(const char *method, const char *path, const json_t *body, json_t **ret_body);
static size_t chain_len;

static int lengthen_chain(const char *method, const char *path, const json_t *body, json_t **ret_body)
{
        int status = pki_engine(method, path, body, ret_body);
        json_t *chain = json_object_get(json_object_get(*ret_body, "data"), "ca_chain");

        while (json_is_array(chain) && json_array_size(chain) < chain_len)
                json_array_append(chain, json_array_get(chain, 0));
        return status;
}

static void certificate_with_a_very_long_chain_is_served_without_a_date(void **state)
{
        mount_root_for_a_year(350 * DAY);
        pki_engine = world.engine;
        world.engine = lengthen_chain;
        chain_len = 100;
        configure(LEAF("a"));
        assert_file("a", "01");
        assert_expiring("");
        chain_len = 2;
        assert_int_equal(world_rotate("a"), 202);
        world_run_for(5);
        assert_expiring("issuer");
        (void)state;
}

/* --- Vault's certificate --- */

static struct expiry certificate_with(double left_s)
{
        return expiry_plan(wall_usec(world.now_s + left_s - YEAR), wall_usec(world.now_s + left_s));
}

static void distant_dates_cost_no_request_and_one_wakeup_a_day(void **state)
{
        unsigned requests;

        mount_root_for_a_year(90 * DAY);
        world.tls = certificate_with(YEAR);
        configure(LEAF("a"));
        world_run_for(HOUR);
        requests = world_all_requests();
        world.wakeups = 0;
        world_run_for(40 * DAY);
        assert_in_range(world.wakeups, 0, 40);
        configure(LEAF("a"));
        assert_int_equal(world_all_requests(), requests);
        (void)state;
}

static void idle_agent_connects_hourly_within_the_window(void **state)
{
        world.tls = certificate_with(31 * DAY);
        configure(IDLE);
        world_run_to(DAY - 1);
        assert_int_equal(world.probes, 0);
        assert_expiring("");
        world_run_for(HOUR + 5);
        assert_int_equal(notices.count, 1);
        world.probes = 0;
        world_run_for(3 * DAY);
        assert_in_range(world.probes, 71, 72);
        assert_int_equal(notices.count, 4);
        assert_expiring("vault_tls");
        world.tls = certificate_with(YEAR);
        world_run_for(HOUR + 1);
        assert_expiring("");
        world.probes = 0;
        world_run_for(3 * DAY);
        assert_int_equal(world.probes, 0);
        (void)state;
}

static void unseen_renewal_and_failed_connections_raise_no_alarm(void **state)
{
        world.tls = certificate_with(31 * DAY);
        configure(IDLE);
        world.tls = certificate_with(YEAR);
        world.away = true;
        world_run_to(2 * DAY);
        assert_in_range(world_asked("sys/health"), 23, 25);
        assert_expiring("");
        world.away = false;
        world_run_for(3 * DAY);
        assert_int_equal(world.probes, 1);
        assert_int_equal(notices.count, 0);
        (void)state;
}

static void short_lived_certificate_causes_no_notice_or_request(void **state)
{
        world.tls = expiry_plan(wall_usec(world.now_s), wall_usec(world.now_s + DAY));
        configure(IDLE);
        world_run_for(3 * DAY);
        assert_expiring("");
        assert_int_equal(world.probes, 0);
        (void)state;
}

static void reach_node_with(double left_s)
{
        world.tls = certificate_with(left_s);
        assert_int_equal(world_rotate("kv"), 202);
        world_run_for(60);
}

static void earliest_node_is_held_for_a_day_or_until_a_reload(void **state)
{
        world.tls = certificate_with(YEAR);
        configure(IDLE);
        reach_node_with(10 * DAY);
        reach_node_with(YEAR);
        world_run_for(23 * HOUR);
        assert_expiring("vault_tls");
        world_run_for(2 * HOUR);
        assert_expiring("");
        reach_node_with(10 * DAY);
        reach_node_with(YEAR);
        assert_expiring("vault_tls");
        configure(IDLE);
        assert_expiring("");
        (void)state;
}

/* --- the secret ID --- */

static int look_up_secret_id(const char *method, const char *path, const json_t *body, json_t **ret_body)
{
        char begin[CLOCK_TEXT_LEN], end[CLOCK_TEXT_LEN] = "0001-01-01T00:00:00Z";

        (void)method;
        if (strcmp(path, LOOKUP) != 0)
                return 0;
        if (strcmp(json_str(body, "secret_id"), world.secret_id) != 0)
                return 204;
        if (secret_id_ttl_s > 0)
                clock_rfc3339(wall_usec(world.secret_id_s + secret_id_ttl_s), end);
        *ret_body = json_pack("{s:s, s:s, s:{s:s, s:s}}", "request_id", "r", "lease_id", "", "data", "creation_time",
                              clock_rfc3339(wall_usec(world.secret_id_s), begin), "expiration_time", end);
        return 200;
}

static void store_secret_id(const char *id, double ttl_s, double left_s)
{
        world.verifies_secret_id = true;
        world.engine = look_up_secret_id;
        world.secret_id = id;
        world.secret_id_s = world.now_s + left_s - ttl_s;
        secret_id_ttl_s = ttl_s;
        world_file("secret-id", id);
}

static void secret_id_of_32_days_gets_three_days_from_one_lookup(void **state)
{
        world.token_s = DAY;
        store_secret_id("first", 32 * DAY, 32 * DAY);
        configure(IDLE);
        world_run_to(28.7 * DAY);
        assert_int_equal(notices.count, 0);
        world_run_to(31 * DAY);
        assert_int_equal(notices.count, 3);
        assert_expiring("secret_id");
        assert_int_equal(world_asked(LOOKUP), 1);
        store_secret_id("endless", 0, 0);
        world_run_for(10);
        assert_int_equal(world_asked(LOOKUP), 2);
        assert_expiring("");
        (void)state;
}

/* A systemd credential changes only at a restart, and the saved token then makes a login unnecessary. */
static void secret_id_that_changed_during_a_restart_ends_the_warning(void **state)
{
        store_secret_id("first", 32 * DAY, DAY);
        configure(IDLE);
        restart();
        assert_expiring("secret_id");
        world_kill();
        store_secret_id("second", 32 * DAY, 32 * DAY);
        world_start();
        world_run_for(10);
        assert_expiring("");
        assert_int_equal(world_asked(LOOKUP), 3);
        assert_int_equal(world.logins, 1);
        (void)state;
}

/* A reload repeats the lookup at once, while the standby still lags. */
static void new_secret_id_that_a_standby_lacks_is_not_called_invalid(void **state)
{
        store_secret_id("first", 32 * DAY, 32 * DAY);
        configure(IDLE);
        world_run_for(HOUR);
        world_file("secret-id", "second");
        for (unsigned i = 0; i < 2; i++) {
                world_signal(SIGHUP);
                world_run_for(1);
                assert_expiring("");
        }
        assert_true(world_asked(LOOKUP) >= 3);
        world.secret_id = "second";
        secret_id_ttl_s = 9 * DAY;
        world_run_for(HOUR);
        assert_expiring("");
        world_run_for(8.5 * DAY);
        assert_int_equal(count_warnings("the secret ID expires at"), 1);
        (void)state;
}

static void unknown_secret_id_is_reported_after_a_second_lookup(void **state)
{
        store_secret_id("first", 0, 0);
        configure(IDLE);
        world_run_for(HOUR);
        world_file("secret-id", "mistyped");
        world_run_for(10);
        assert_int_equal(count_warnings("has been invalid since"), 1);
        world_run_for(HOUR / 2.0);
        assert_int_equal(world_asked(LOOKUP), 3);
        world_file("secret-id", "first");
        world_run_for(10);
        assert_expiring("");
        (void)state;
}

static void denied_lookup_warns_daily_and_is_repeated_by_a_reload(void **state)
{
        world.token_s = HOUR;
        world_at(LOOKUP)->denied_tokens = 1;
        store_secret_id("first", 32 * DAY, 32 * DAY);
        configure(IDLE);
        world_run_for(HOUR / 2.0);
        assert_int_equal(world_asked(LOOKUP), 1);
        world_run_for(2 * DAY + HOUR / 2.0);
        assert_int_equal(notices.count, 3);
        assert_in_range(world_asked(LOOKUP), 49, 51); /* once an hour */
        configure(IDLE);
        assert_int_equal(count_warnings(RULE), 1);
        assert_expiring("secret_id");
        world_at(LOOKUP)->denied_tokens = 0;
        configure(IDLE);
        assert_expiring("");
        assert_int_equal(world.logins, 1);
        (void)state;
}

static void repaired_policy_ends_the_warning_within_an_hour(void **state)
{
        unsigned lookups;

        world_at(LOOKUP)->denied_tokens = 1;
        store_secret_id("first", 0, 0);
        configure(IDLE);
        world_run_for(60);
        assert_expiring("secret_id");
        world_at(LOOKUP)->denied_tokens = 0;
        world_run_for(HOUR);
        assert_expiring("");
        lookups = world_asked(LOOKUP);
        world_run_for(DAY);
        assert_int_equal(world_asked(LOOKUP), lookups);
        assert_int_equal(world.logins, 1);
        (void)state;
}

static void new_login_repeats_a_denied_lookup_and_logs_its_date(void **state)
{
        world.token_s = world.token_max_s = HOUR;
        world_at(LOOKUP)->denied_tokens = 1;
        store_secret_id("first", 32 * DAY, DAY);
        configure(IDLE);
        world_run_for(HOUR);
        assert_int_equal(count_warnings(RULE), 0);
        assert_int_equal(notices.count, 2);
        (void)state;
}

static void reload_overtakes_a_denial_in_flight(void **state)
{
        world_at(LOOKUP)->denied_tokens = 1;
        world_at(LOOKUP)->back_s = 2;
        store_secret_id("first", 0, 0);
        configure(IDLE);
        world_at(LOOKUP)->denied_tokens = 0;
        configure(IDLE);
        world_run_for(10);
        assert_expiring("");
        (void)state;
}

static void denied_token_lookup_is_named_until_the_setting_is_removed(void **state)
{
        world.hide_lookup = true;
        store_secret_id("first", 0, 0);
        configure(IDLE);
        assert_int_equal(count_warnings("path \"auth/token/lookup-self\" { capabilities = [\"read\"] }"), 1);
        world.verifies_secret_id = false;
        configure(IDLE);
        assert_expiring("");
        (void)state;
}

static void failed_lookup_keeps_the_date_and_is_retried_hourly(void **state)
{
        store_secret_id("first", 32 * DAY, DAY);
        configure(IDLE);
        world_at(LOOKUP)->status = 500;
        configure(IDLE);
        world_run_for(3 * HOUR);
        assert_int_equal(world_asked(LOOKUP), 5);
        assert_int_equal(count_warnings("the secret ID expires at"), 1);
        world_at(LOOKUP)->status = 0;
        world_run_for(3 * HOUR);
        assert_int_equal(world_asked(LOOKUP), 6);
        (void)state;
}

static void lookup_that_an_outage_prevented_follows_its_end(void **state)
{
        store_secret_id("first", 32 * DAY, DAY);
        configure(IDLE);
        for (int outage = 0; outage < 2; outage++) {
                world.away = true;
                if (outage == 0)
                        restart();
                else
                        assert_int_equal(world_rotate("kv"), 202);
                world_run_for(60);
                world.away = false;
                world_run_for(300);
                assert_expiring("secret_id");
                assert_int_equal(world_asked(LOOKUP), 2); /* The second outage interrupts no lookup. */
        }
        (void)state;
}

static void unknown_secret_id_warns_until_vault_knows_it(void **state)
{
        store_secret_id("first", 0, 0);
        configure(IDLE);
        world_file("secret-id", "second");
        world_run_for(10);
        assert_int_equal(count_warnings("the secret ID has been invalid since"), 1);
        world.secret_id = "second";
        world_run_for(HOUR);
        assert_expiring("");
        (void)state;
}

#define world_test(f) cmocka_unit_test_setup_teardown(f, setup, world_teardown)

int main(void)
{
        const struct CMUnitTest tests[] = {
                world_test(getting_started_gets_a_daily_notice_for_a_month),
                world_test(long_certificates_warn_until_one_comes_from_a_new_ca),
                world_test(certificate_that_outlives_its_ca_warns_until_it_is_gone),
                world_test(clock_step_into_the_window_is_logged_at_once),
                world_test(certificate_with_a_very_long_chain_is_served_without_a_date),
                world_test(distant_dates_cost_no_request_and_one_wakeup_a_day),
                world_test(idle_agent_connects_hourly_within_the_window),
                world_test(unseen_renewal_and_failed_connections_raise_no_alarm),
                world_test(short_lived_certificate_causes_no_notice_or_request),
                world_test(earliest_node_is_held_for_a_day_or_until_a_reload),
                world_test(secret_id_of_32_days_gets_three_days_from_one_lookup),
                world_test(secret_id_that_changed_during_a_restart_ends_the_warning),
                world_test(new_secret_id_that_a_standby_lacks_is_not_called_invalid),
                world_test(unknown_secret_id_is_reported_after_a_second_lookup),
                world_test(denied_lookup_warns_daily_and_is_repeated_by_a_reload),
                world_test(repaired_policy_ends_the_warning_within_an_hour),
                world_test(new_login_repeats_a_denied_lookup_and_logs_its_date),
                world_test(reload_overtakes_a_denial_in_flight),
                world_test(denied_token_lookup_is_named_until_the_setting_is_removed),
                world_test(failed_lookup_keeps_the_date_and_is_retried_hourly),
                world_test(lookup_that_an_outage_prevented_follows_its_end),
                world_test(unknown_secret_id_warns_until_vault_knows_it),
        };

        return cmocka_run_group_tests(tests, NULL, NULL);
}
