/* tests/unit/agent/store/test_health.c: what is wrong with the agent, and who hears how much of it. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>
#include <string.h>

#include <cmocka.h>

#include "agent/config/config.h"
#include "agent/store/health.h"
#include "agent/store/policy.h"
#include "common/mem.h"
#include "common/sys/unixsock.h"

#define DETAIL "https://vault:8200: permission denied (403)"

static char db_name[] = "db", tls_name[] = "tls";
static struct config_allow reader = {.has_uid = true, .uid = 1000}, other = {.has_uid = true, .uid = 1001};
static const struct config_secret db = {.name = db_name, .allow = &reader, .allow_len = 1},
                                  tls = {.name = tls_name, .allow = &other, .allow_len = 1};
static const struct peer peer = {.uid = 1000, .pidfd = -1};

static void tell(struct health *h)
{
        health_of_secret(h, &db, "nothing valid", DETAIL);
        health_of_secret(h, &tls, "nothing valid", DETAIL);
        health_of_secret(h, &tls, "not written to its file", DETAIL);
        health_of_agent(h, "Vault", "it cannot be asked", DETAIL);
}

/* new: the lines, each with its line end */
static char *lines_of(struct health *h)
{
        cleanup_json json_t *reasons = health_reasons(h);
        char *text = mem_strdup("");
        const json_t *line;
        size_t i;

        json_array_foreach (reasons, i, line) {
                char *more = mem_printf("%s%s\n", text, json_string_value(line));

                mem_free(text);
                text = more;
        }
        return text;
}

static void operators_hear_everything(void **state)
{
        struct health h = {.tells_all = true};
        cleanup_free char *lines = NULL;

        (void)state;
        assert_true(health_is_empty(&h));
        tell(&h);
        assert_false(health_is_empty(&h));
        lines = lines_of(&h);
        assert_string_equal(lines, "db: " DETAIL "\ntls: " DETAIL "\ntls: " DETAIL "\nVault: " DETAIL "\n");
        assert_true(health_is_empty(&h));
}

static void readers_hear_of_what_they_may_read_and_no_error_text(void **state)
{
        struct policy_view view = {.peer = &peer};
        struct health h = {.view = &view};
        cleanup_free char *lines = NULL;

        (void)state;
        tell(&h);
        lines = lines_of(&h);
        assert_string_equal(lines, "db: nothing valid\nVault: it cannot be asked\n1 not named here: nothing valid\n"
                                   "1 not named here: not written to its file\n");
        policy_view_done(&view);
}

static void nobody_in_particular_hears_counts(void **state)
{
        struct health h = {0};
        cleanup_free char *lines = NULL;

        (void)state;
        tell(&h);
        lines = lines_of(&h);
        assert_string_equal(lines, "Vault: it cannot be asked\n2 not named here: nothing valid\n"
                                   "1 not named here: not written to its file\n");
}

static void what_only_others_may_read_is_trouble_too(void **state)
{
        struct health h = {0};

        (void)state;
        health_of_secret(&h, &tls, "nothing valid", DETAIL);
        assert_false(health_is_empty(&h));
        json_decref(health_reasons(&h));
        health_of_secret(NULL, &tls, "nothing valid", DETAIL);
        health_of_agent(NULL, "Vault", "it cannot be asked", DETAIL);
}

static void request_for_names_does_not_reveal_a_secret_that_the_caller_may_not_read(void **)
{
        cleanup_json json_t *only = json_pack("{s:b, s:b}", "db", true, "tls", true);
        struct policy_view view = {.peer = &peer};
        struct health h = {.view = &view, .only = only};
        cleanup_free char *lines = NULL;

        tell(&h);
        lines = lines_of(&h);
        assert_string_equal(lines, "db: nothing valid\nVault: it cannot be asked\n");
        policy_view_done(&view);
}

static void omitted_secret_still_counts_for_the_status(void **)
{
        cleanup_json json_t *only = json_pack("{s:b}", "db", true), *reasons = NULL;
        struct health h = {.tells_all = true, .only = only};

        health_of_secret(&h, &tls, "not written to its file", DETAIL);
        assert_false(health_is_empty(&h));
        reasons = health_reasons(&h);
        assert_int_equal(json_array_size(reasons), 0);
}

static void twenty_names_are_enough(void **state)
{
        struct health h = {.tells_all = true};
        cleanup_json json_t *reasons = NULL;

        (void)state;
        for (int i = 0; i < 10000; i++)
                health_of_secret(&h, &db, "nothing valid", DETAIL);
        reasons = health_reasons(&h);
        assert_int_equal(json_array_size(reasons), 21);
        assert_string_equal(json_string_value(json_array_get(reasons, 20)), "9980 not named here: nothing valid");
}

static void reason_that_is_not_utf8_is_still_shown(void **state)
{
        struct health h = {.tells_all = true};
        cleanup_free char *lines = NULL;

        (void)state;
        health_of_secret(&h, &db, "not written to its file", "/srv/gr\xf6n/\xc3\xa9\xc3");
        lines = lines_of(&h);
        assert_string_equal(lines, "db: /srv/gr?n/\xc3\xa9?\n");
}

int main(void)
{
        const struct CMUnitTest tests[] = {
                cmocka_unit_test(operators_hear_everything),
                cmocka_unit_test(readers_hear_of_what_they_may_read_and_no_error_text),
                cmocka_unit_test(nobody_in_particular_hears_counts),
                cmocka_unit_test(what_only_others_may_read_is_trouble_too),
                cmocka_unit_test(request_for_names_does_not_reveal_a_secret_that_the_caller_may_not_read),
                cmocka_unit_test(omitted_secret_still_counts_for_the_status),
                cmocka_unit_test(twenty_names_are_enough),
                cmocka_unit_test(reason_that_is_not_utf8_is_still_shown),
        };

        json_setup();
        return cmocka_run_group_tests_name("health", tests, NULL, NULL);
}
