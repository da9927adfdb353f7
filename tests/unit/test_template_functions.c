/* tests/unit/test_template_functions.c: regular expressions, map merging, Sprig's functions and sockaddr. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>
#include <errno.h>
#include <ifaddrs.h>
#include <net/if.h>
#include <netinet/in.h>
#include <string.h>

#include "agent/template/function.h"
#include "common/json/json.h"
#include "common/mem.h"
#include "common/secret.h"
#include "tests/unit/support_memscan.h"

#define RECORDED "tests/corpus/templates/_functions.json" /* written by tests/integration/record_functions.py */

static int answer(void *data, const struct template_ask *ask, struct template_reply *ret, char **ret_error)
{
        (void)ask;
        (void)ret_error;
        ret->data = data;
        ret->data_len = strlen(data);
        return 1;
}

/* ret_text: new: the output or the error. */
static int execute(const char *expression, char *data, char **ret_text)
{
        cleanup_free char *text = mem_printf("{{ $d := (secret \"d\").Data }}{{ %s }}", expression);
        const struct template_world world = {.context = data, .answer = answer, .address = template_address};
        const struct template_source source = {.name = "test", .text = text, .len = strlen(text)};
        cleanup_secret struct secret *output = NULL;
        struct template_findings findings;
        struct template *t = template_parse(&source, &findings);
        int r;

        if (!t)
                fail_msg("%s: %s", expression, findings.items[0].text);
        r = template_execute(t, &world, NULL, &output, ret_text);
        if (r == 0)
                *ret_text = mem_strndup(secret_bytes(output), secret_len(output));
        template_free(t);
        return r;
}

static void assert_result(const char *expression, int code, const char *part)
{
        cleanup_free char *text = NULL;
        char data[] = "{\"password\":\"hunter2(\"}";

        if (execute(expression, data, &text) != code || !strstr(text, part) || strstr(text, "hunter2"))
                fail_msg("%s\n  gives: %s\n  expected %d and: %s", expression, text, code, part);
}

static json_t *read_recorded(void)
{
        cleanup_secret struct secret *text = NULL;

        assert_int_equal(secret_read_file(RECORDED, 1 << 20, &text), 0);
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
                const char *expected = json_string_value(json_array_get(json_array_get(cases, i), 1));
                cleanup_free char *text = NULL;
                int r = execute(expression, data, &text);

                if (expected ? r == 0 && strcmp(text, expected) == 0 : r < 0)
                        continue;
                print_error("%s\n  gives: %s\n  not:   %s\n", expression, text, expected ? expected : "an error");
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
        /* Sprig renders its error message in place of the value. */
        assert_result("sprig_b64dec $d.password", -EINVAL, "not valid in this base64 encoding");
}

static void runaway_calls_hit_a_limit(void **state)
{
        static const char *const expressions[] = {
                "regexMatch `^(a+)+$` (print (sprig_repeat 50 `a`) `b`)",
                "regexMatch `a*\\d` (sprig_repeat 2000000 `a`)",
                "regexMatch `^(a|b)*$` (sprig_repeat 2000000 `a`)",
                "regexMatch (sprig_repeat 70000 `a`) ``",
                "regexReplaceAll `` (sprig_repeat 10000 `a`) (sprig_repeat 10000 `a`)",
                "sprig_repeat 9000000000000000000 `aaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaa`",
                "sprig_indent 9000000000000000000 ``",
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
                assert_int_equal(execute(expressions[i], data, &text), i == 2 ? -EINVAL : 0);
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
                cmocka_unit_test(runaway_calls_hit_a_limit),
                cmocka_unit_test(regular_expressions_leave_no_secret_in_memory),
                cmocka_unit_test(sockaddr_fails_if_netlink_is_forbidden),
                cmocka_unit_test(sockaddr_takes_a_complex_interface_pattern),
        };

        json_setup();
        return cmocka_run_group_tests(tests, NULL, NULL);
}
