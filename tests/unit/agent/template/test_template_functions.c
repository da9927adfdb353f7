/* tests/unit/agent/template/test_template_functions.c: regular expressions, map merging, Sprig's functions and sockaddr. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>
#include <errno.h>
#include <ifaddrs.h>
#include <net/if.h>
#include <netinet/in.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "agent/template/function.h"
#include "common/json/json.h"
#include "common/mem.h"
#include "common/secret.h"
#include "tests/unit/support/support_memscan.h"

#define RECORDED "tests/data/templates/_functions.json" /* written by tests/integration/compat/record_functions.py */

static int answer(void *data, const struct template_ask *ask, struct template_reply *ret, char **ret_error)
{
        (void)ask;
        (void)ret_error;
        ret->data = data;
        ret->data_len = strlen(data);
        return 1;
}

static uint64_t now(void *data)
{
        (void)data;
        return UINT64_C(1700000000600000);
}

/* ret_text: new: the output or the error. ret_len: of the output; may be NULL. */
static int execute(const char *expression, char *data, char **ret_text, size_t *ret_len)
{
        cleanup_free char *text = mem_printf("{{ $d := (secret \"d\").Data }}{{ %s }}", expression);
        const struct template_world world = {
                .context = data, .answer = answer, .now = now, .address = template_address};
        const struct template_source source = {.name = "test", .text = text, .len = strlen(text)};
        cleanup_secret struct secret *output = NULL;
        struct template_findings findings;
        struct template *t = template_parse(&source, &findings);
        int r;

        if (!t)
                fail_msg("%s: %s", expression, findings.items[0].text);
        r = template_execute(t, &world, NULL, &output, ret_text);
        if (r == 0)
                *ret_text = memcpy(mem_new(secret_len(output) + 1), secret_bytes(output), secret_len(output));
        if (r == 0 && ret_len)
                *ret_len = secret_len(output);
        template_free(t);
        return r;
}

static void assert_result(const char *expression, int code, const char *part)
{
        cleanup_free char *text = NULL;
        char data[] = "{\"password\":\"hunter2(\"}";

        if (execute(expression, data, &text, NULL) != code || !strstr(text, part) || strstr(text, "hunter2"))
                fail_msg("%s\n  gives: %s\n  expected %d and: %s", expression, text, code, part);
}

/* `make compat` sets FUNCTION_CASES to a file that tests/integration/compat/go has generated. */
static json_t *read_recorded(void)
{
        const char *generated = getenv("FUNCTION_CASES");
        cleanup_secret struct secret *text = NULL;

        assert_int_equal(secret_read_file(generated ? generated : RECORDED, 1 << 28, &text), 0);
        return json_loadb(secret_bytes(text), secret_len(text), JSON_ALLOW_NUL, NULL);
}

static void output_equals_that_of_vault_agent(void **state)
{
        cleanup_json json_t *cases = read_recorded();
        char data[1024] = "";
        unsigned different = 0;

        (void)state;
        assert_true(json_array_size(cases) > 800);
        assert_in_range(json_dumpb(json_array_get(cases, 0), data, sizeof(data), 0), 1, sizeof(data) - 1);
        for (size_t i = 1; i < json_array_size(cases); i++) {
                const char *expression = json_string_value(json_array_get(json_array_get(cases, i), 0));
                const json_t *output = json_array_get(json_array_get(cases, i), 1);
                const char *expected = json_string_value(output);
                cleanup_free char *text = NULL;
                size_t len = 0;
                int r = execute(expression, data, &text, &len);

                if (expected ? r == 0 && len == json_string_length(output) && memcmp(text, expected, len) == 0 : r < 0)
                        continue;
                print_error("%.300s\n  gives: %.300s\n  not:   %.300s\n", expression, text,
                            expected ? expected : "an error");
                different++;
        }
        assert_int_equal(different, 0);
}

static void every_sprig_function_has_a_recorded_case(void **state)
{
        cleanup_secret struct secret *text = NULL;

        (void)state;
        assert_int_equal(secret_read_file(RECORDED, 1 << 20, &text), 0);
        for (size_t i = 0; i < function_count(); i++) {
                cleanup_free char *call = mem_printf("%s ", function_at(i)->name);

                if (strncmp(call, "sprig_", 6) == 0 && !strstr(secret_bytes(text), call))
                        fail_msg("%s has no case in " RECORDED, call);
        }
}

static void errors_name_the_cause_and_no_value(void **state)
{
        (void)state;
        assert_result("regexMatch `(a)\\1` ``", -EINVAL, "at byte 4: backreferences are not supported");
        assert_result("regexMatch `a(?=b)` ``", -EINVAL, "at byte 2: lookahead and lookbehind are not supported");
        assert_result("regexMatch $d.password ``", -EINVAL, "a \"(\" is not closed");
        assert_result("sprig_fail $d.password", -EINVAL, "the template reported an error");
        assert_result("sprig_fail `set the password`", -EINVAL, "set the password");
        assert_result("sprig_urlParse (print `//a:` $d.password)", -EINVAL, "the port is not a number");
        assert_result("sprig_mustToDate `2006` $d.password", -EINVAL, "not a valid date");
        assert_result("sprig_mustDateModify $d.password (sprig_toDate `` ``)", -EINVAL, "invalid duration");
        assert_result("sprig_duration `99999999999`", -EINVAL, "longer than 292 years");
        /* Sprig renders its error message in place of the value. */
        assert_result("sprig_b64dec $d.password", -EINVAL, "not valid in this base64 encoding");
}

static void patterns_that_make_a_backtracking_matcher_slow_are_answered(void **state)
{
        (void)state;
        assert_result("regexMatch `^(a+)+$` (print (sprig_repeat 50 `a`) `b`)", 0, "false");
        assert_result("regexMatch `[a-z]+[0-9]` (sprig_repeat 100000 `a`)", 0, "false");
        assert_result("regexReplaceAll `^(a|b)*$` `<$1>` (sprig_repeat 100000 `ab`)", 0, "<b>");
        assert_result("regexMatch `^[a-z]+$` (sprig_repeat 200000 (sprig_repeat 50 `ab`))", 0, "true");
}

static void ago_counts_from_the_clock_of_the_world(void **state)
{
        (void)state;
        assert_result("sprig_ago 1699996339 | printf `<%s>`", 0, "<1h1m2s>");
        assert_result("sprig_ago 1700000005 | printf `<%s>`", 0, "<-4s>");
        assert_result("sprig_toDate `2006-01-02` `2023-11-01` | sprig_durationRound", 0, "13d");
}

static void dates_follow_the_time_zone_of_the_host(void **state)
{
        (void)state;
        setenv("TZ", "CET-1CEST,M3.5.0,M10.5.0/3", 1);
        tzset();
        assert_result("sprig_toDate `2006-01-02` `2024-03-31` | sprig_mustDateModify `24h`", 0,
                      "2024-04-01 01:00:00 +0200 CEST");
        assert_result("sprig_toDate `2006-01-02 15:04` `2024-03-31 02:30`", 0, "2024-03-31 03:30:00 +0200 CEST");
        assert_result("(sprig_toDate `2006-01-02 MST` `2024-01-01 CEST`).UTC", 0, "2023-12-31 22:00:00 +0000 UTC");
        setenv("TZ", "UTC0", 1);
        tzset();
}

/* The collector runs during the loop, and must keep the date and the count of random numbers. */
static void dates_and_random_numbers_survive_a_collection(void **state)
{
        (void)state;
        assert_result("$t := sprig_toDate `2006` `2024` }}{{ $seen := sprig_list }}{{ range 400 }}"
                      "{{ $seen = sprig_append $seen (sprig_randInt 0 9000000000000000000) }}{{ end }}"
                      "{{ $t.Year }} {{ sprig_uniq $seen | len",
                      0, "2024 400");
}

static void random_numbers_cover_their_range(void **state)
{
        (void)state;
        assert_result("$seen := sprig_dict }}{{ range 300 }}{{ $_ := sprig_set $seen (sprig_randInt -1 2 | print) 1 "
                      "}}{{ end }}"
                      "{{ sprig_keys $seen",
                      0, "[-1 0 1]");
}

/* A number that changed between passes would, as an argument of `secret`, request new secrets without end. */
static void random_numbers_repeat_in_each_execution(void **state)
{
        static const char draws[] =
                "range $d.n }}{{ $_ := sprig_randInt 0 9 }}{{ end }}{{ sprig_randInt 0 9000000000000000000";
        char missing[] = "{}", complete[] = "{\"n\":[1,2]}";
        cleanup_free char *first = NULL, *second = NULL;

        (void)state;
        assert_int_equal(execute(draws, missing, &first, NULL), 0);
        assert_int_equal(execute(draws, complete, &second, NULL), 0);
        assert_string_equal(first, second);
}

static void denying_a_function_denies_its_variants(void **state)
{
        static const struct {
                const char *entry, *function;
                bool is_denied;
        } cases[] = {{"secret", "optionalSecret", true}, {"secret*", "optionalSecret", true}, {"env", "mustEnv", true},
                     {"env", "envOrDefault", true},      {"optionalSecret", "secret", false}, {"mustEnv", "env", false},
                     {"secret", "secrets", false},       {"secret", "pkiCert", false}};

        (void)state;
        for (size_t i = 0; i < array_len(cases); i++) {
                const struct function *f = function_find((struct text){cases[i].function, strlen(cases[i].function)});

                if (function_is_denied_by(f, cases[i].entry) != cases[i].is_denied)
                        fail_msg("%s and %s", cases[i].entry, cases[i].function);
        }
}

static void runaway_calls_hit_a_limit(void **state)
{
        static const char *const expressions[] = {
                "regexMatch `(a?){1000}b` (sprig_repeat 20000000 `a`)",
                "sprig_regexMatch (sprig_repeat 300 `a{1000}`) ``",
                "sprig_regexMatch (sprig_repeat 30000 `(`) ``",
                "regexMatch (print `a` (sprig_repeat 10000 `*(?i)`)) ``",
                "regexReplaceAll (sprig_repeat 20000 `(a)`) `$1` ``",
                "regexMatch (sprig_repeat 70000 `a`) ``",
                "regexReplaceAll `` (sprig_repeat 10000 `a`) (sprig_repeat 10000 `a`)",
                "sprig_repeat 9000000000000000000 `aaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaa`",
                "sprig_indent 9000000000000000000 ``",
                "sprig_seq 9000000000000000000",
                "$n := 1e300 }}{{ sprig_mulf $n $n $n $n $n $n $n $n $n $n $n $n $n $n $n $n $n",
                "sprig_until 9000000000000000000",
                "sprig_uniq (sprig_until 100000)",
                "$m := sprig_dict }}{{ sprig_set $m `m` $m",
                "$m := sprig_dict }}{{ sprig_deepCopy (sprig_set $m `m` $m)",
                "$m := sprig_omit $d }}{{ sprig_has (sprig_set $m `m` $m) (sprig_list (sprig_set $d `m` $d))",
                "$m := sprig_dict }}{{ sprig_mergeOverwrite (sprig_set $m `m` $m) (sprig_set $d `m` $d)",
        };

        (void)state;
        for (size_t i = 0; i < array_len(expressions); i++)
                assert_result(expressions[i], -EMSGSIZE, "");
}

static void regular_expressions_leave_no_secret_in_memory(void **state)
{
        static const char *const expressions[] = {"regexReplaceAll `(.)+` `$1` $d.s | len", "regexMatch $d.s $d.s",
                                                  "regexMatch (print $d.s `\\p{Nope}`) ``",
                                                  "regexMatch `x` (print $d.s \"\\xff\")"};

        (void)state;
        for (unsigned i = 0; i < array_len(expressions); i++) {
                char data[6 + MEMSCAN_LEN + 3] = "{\"s\":\"";
                cleanup_free char *text = NULL;

                memscan_fill(i + 1, data + 6);
                memcpy(data + 6 + MEMSCAN_LEN, "\"}", 3);
                assert_int_equal(execute(expressions[i], data, &text, NULL), i == 2 ? -EINVAL : 0);
                assert_true(memscan_count(i + 1) > 0);
                secret_wipe(data, sizeof(data));
                assert_int_equal(memscan_count(i + 1), 0);
        }
}

/* --- sockaddr, on a machine whose only interface is eth0 --- */

static bool forbids_netlink;

int getifaddrs(struct ifaddrs **ifap)
{
        static struct sockaddr_in address = {.sin_family = AF_INET};
        static char name[] = "eth0";
        static struct ifaddrs eth0 = {.ifa_name = name, .ifa_flags = IFF_UP, .ifa_addr = (struct sockaddr *)&address};

        address.sin_addr.s_addr = htonl(0x0a010203);
        *ifap = &eth0;
        errno = EAFNOSUPPORT;
        return forbids_netlink ? -1 : 0;
}

void freeifaddrs(struct ifaddrs *ifa)
{
        (void)ifa;
}

static void sockaddr_fails_if_netlink_is_forbidden(void **state)
{
        (void)state;
        assert_result("sockaddr `GetPrivateIP`", 0, "10.1.2.3");
        forbids_netlink = true;
        assert_result("sockaddr `GetPrivateIP`", -EINVAL, "RestrictAddressFamilies=AF_NETLINK");
        assert_result("sockaddr `GetInterfaceIP \"eth0\"`", -EINVAL, "listing the network interfaces failed");
        forbids_netlink = false;
}

static void sockaddr_takes_a_complex_interface_pattern(void **state)
{
        (void)state;
        assert_result("sockaddr `GetInterfaceIP \"^((en[ospx][0-9]{1,4}(f[0-9]+)?(d[0-9]+)?)|(eth[[:digit:]]{1,3})|"
                      "(bond[0-9]+([.][0-9]{1,4})?))$\"`",
                      0, "10.1.2.3");
        assert_result("sockaddr `GetInterfaceIP \"^(.*)*(.*)*(.*)*(.*)*(.*)*(.*)*x\"` | printf `<%s>`", 0, "<>");
        assert_result("sockaddr `GetInterfaceIP \"(\"`", -EINVAL, "not a valid regular expression");
}

int main(void)
{
        const struct CMUnitTest tests[] = {
                cmocka_unit_test(output_equals_that_of_vault_agent),
                cmocka_unit_test(every_sprig_function_has_a_recorded_case),
                cmocka_unit_test(errors_name_the_cause_and_no_value),
                cmocka_unit_test(patterns_that_make_a_backtracking_matcher_slow_are_answered),
                cmocka_unit_test(ago_counts_from_the_clock_of_the_world),
                cmocka_unit_test(dates_follow_the_time_zone_of_the_host),
                cmocka_unit_test(dates_and_random_numbers_survive_a_collection),
                cmocka_unit_test(random_numbers_cover_their_range),
                cmocka_unit_test(random_numbers_repeat_in_each_execution),
                cmocka_unit_test(denying_a_function_denies_its_variants),
                cmocka_unit_test(runaway_calls_hit_a_limit),
                cmocka_unit_test(regular_expressions_leave_no_secret_in_memory),
                cmocka_unit_test(sockaddr_fails_if_netlink_is_forbidden),
                cmocka_unit_test(sockaddr_takes_a_complex_interface_pattern),
        };

        json_setup();
        setenv("TZ", "UTC0", !getenv("FUNCTION_CASES"));
        return cmocka_run_group_tests(tests, NULL, NULL);
}
