/* tests/unit/agent/config/test_config_expand.c: which text is replaced, and which values are refused. test_variables.py covers host names. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "agent/config/config_expand.h"
#include "common/buf.h"
#include "common/json/json.h"
#include "common/mem.h"

static int set_up(void **state)
{
        (void)state;
        return clearenv() || setenv("A", "one", 1) || setenv("b_2", "two", 1);
}

/* NOLINTNEXTLINE(misc-no-recursion): HCL_DEPTH_MAX bounds it. */
static void dump(const struct hcl_node *node, struct buf *out)
{
        buf_printf(out, "(%s=%s", node->key ? node->key : "", node->text ? node->text : "");
        for (size_t i = 0; i < node->items_len; i++)
                dump(node->items[i], out);
        buf_char(out, ')');
}

static struct hcl_file *parse(const char *text)
{
        struct hcl_file *f;
        char *error;

        assert_int_equal(hcl_parse("f", text, strlen(text), &f, &error), 0);
        return f;
}

/* expected: a text with the resulting tree, or NULL if the start is prevented. finding: how the only one begins, or NULL. */
static void check(const char *text, const char *expected, const char *finding)
{
        cleanup_buf struct buf got = BUF_INIT, wanted = BUF_INIT;
        struct config_findings findings = {0};
        struct config config = {0};
        struct config_reader r = {.config = &config, .findings = &findings, .compat = true};
        struct hcl_file *f = parse(text), *other = expected ? parse(expected) : NULL;

        assert_int_equal(config_expand(&r, f->root, f), expected != NULL);
        assert_int_equal(r.cannot_start, expected == NULL);
        assert_int_equal(findings.len, finding != NULL);
        if (finding && strncmp(findings.items[0].text, finding, strlen(finding)) != 0)
                fail_msg("unexpected finding: %s", findings.items[0].text);
        if (other) {
                dump(f->root, &got);
                dump(other->root, &wanted);
                assert_string_equal(buf_text(&got), buf_text(&wanted));
        }
        hcl_file_free(f);
        hcl_file_free(other);
        json_decref(config.origin);
        config_findings_done(&findings);
}

static void check_unchanged(const char *text, const char *warning)
{
        check(text, text, warning);
}

static void strings_and_labels_are_replaced(void **state)
{
        (void)state;
        check("a = \"${env.A}/${env.b_2}${env.A}.\"", "a = \"one/twoone.\"", NULL);
        check("a = [\"${env.A}\", 1, [\"${env.b_2}\"]]", "a = [\"one\", 1, [\"two\"]]", NULL);
        check("a = <<E\n${env.A}\nE\n", "a = \"one\\n\"", NULL);
        check("secret \"${env.A}\" { file \"/${env.b_2}\" {} }", "secret \"one\" { file \"/two\" {} }", NULL);
        check("{\"secret\": [{\"${env.A}\": [{\"path\": \"${env.b_2}\"}]}]}",
              "{\"secret\": [{\"one\": [{\"path\": \"two\"}]}]}", NULL);
}

static void values_are_limited_in_total(void **state)
{
        cleanup_free char *mebibyte = mem_printf("%*s", 1 << 20, "");
        cleanup_buf struct buf text = BUF_INIT;

        (void)state;
        setenv("A", mebibyte, 1);
        for (int i = 0; i < 8; i++)
                buf_str(&text, "a = \"${env.A}${env.A}\"\n");
        buf_str(&text, "b = \"${env.b_2}${env.A}\"\nc = \"${env.A}\"");
        check(buf_text(&text), NULL, "f:9: ${env.b_2} makes the variables expand to more than 16 MiB");
        check("a = \"${env.b_2}\"", "a = \"two\"", NULL);
}

static void keys_are_not_replaced(void **state)
{
        (void)state;
        check_unchanged("\"${env.A}\" {}\nvault { \"${env.A}\" = \"x\" }", NULL);
}

static void value_is_neither_parsed_nor_expanded(void **state)
{
        (void)state;
        setenv("A", "\" } allow { user = \"0\\n", 1);
        check("a { b = \"${env.A}\" }", "a { b = \"\\\" } allow { user = \\\"0\\\\n\" }", NULL);
        setenv("A", "${env.b_2}${env.UNSET}${X}", 1);
        check("secret \"${env.A}\" { b = \"${env.A}\" }",
              "secret \"${env.b_2}${env.UNSET}${X}\" { b = \"${env.b_2}${env.UNSET}${X}\" }", NULL);
        setenv("A", "env.b_2", 1);
        check("a = \"${${env.A}}\"", "a = \"${env.b_2}\"", NULL);
}

static void other_text_stays(void **state)
{
        (void)state;
        check_unchanged("vault { address = \"${VAULT_ADDR}\" }", NULL);
        check_unchanged("secret \"a\" { b = \"${1} $A ${A:-x} ${} $env.A {env.A}\" }", NULL);
        check_unchanged("{\"a\": \"${env.A\", \"b\": \"${\", \"c\": \"$\"}", NULL);
        check("a = \"$${env.A}\"", "a = \"$one\"", NULL);
}

static void contents_and_command_are_skipped(void **state)
{
        (void)state;
        check_unchanged("template { contents = \"${env.UNSET}\" Command = \"${env.A}\" }\n"
                        "template { exec { command = [\"${env.A}\"] } }\n"
                        "env_template \"X\" { Contents = \"${env.A}\" }\nexec { command = [\"${host.x}\"] }",
                        NULL);
        check("env_template \"command\" { source = \"${env.A}\" }", "env_template \"command\" { source = \"one\" }",
              NULL);
        check("secret \"a\" { parameters { command = \"${env.A}\" } }",
              "secret \"a\" { parameters { command = \"one\" } }", NULL);
}

static void hook_is_expanded_but_keeps_its_shell_variables(void **state)
{
        (void)state;
        check("secret \"a\" { on_change { exec = [\"sh\", \"-c\", \"${f} ${1} ${env.A}\"] } }",
              "secret \"a\" { on_change { exec = [\"sh\", \"-c\", \"${f} ${1} one\"] } }", NULL);
        check("template { on_change { exec = [\"${env.A}\"] } }", "template { on_change { exec = [\"one\"] } }", NULL);
}

static void unusable_value_is_an_error(void **state)
{
        static const char *const controls[] = {"a\n", "a\r", "\ta", "\x7f", "a\xc2\x9b"};

        (void)state;
        check("\nsecret \"a\" {\nallow { user = \"${env.X}\" } }", NULL, "f:3: ${env.X} is not set; ");
        check("\nsecret \"${env.X}\" {}", NULL, "f:2: ${env.X} is not set; ");
        setenv("X", "", 1);
        check("a = \"x${env.X}\"", NULL, "f:1: ${env.X} is empty; ");
        for (size_t i = 0; i < array_len(controls); i++) {
                setenv("X", controls[i], 1);
                check("a = \"${env.X}\"", NULL, "f:1: ${env.X} contains a control character");
        }
        setenv("X", "caf\xe9", 1);
        check("a = \"${env.X}\"", NULL, "f:1: ${env.X} is not UTF-8");
        setenv("X", "caf\xc3\xa9 \xc2\xa7", 1);
        check("a = \"${env.X}\"", "a = \"caf\xc3\xa9 \xc2\xa7\"", NULL);
}

static void tokens_are_refused(void **state)
{
        (void)state;
        setenv("VAULT_TOKEN", "x", 1);
        setenv("BAO_TOKEN", "x", 1);
        setenv("VAULT_TOKEN_FILE", "/x", 1);
        check("a = \"${env.VAULT_TOKEN}\"", NULL, "f:1: ${env.VAULT_TOKEN} is a secret");
        check("a = \"${env.BAO_TOKEN}\"", NULL, "f:1: ${env.BAO_TOKEN} is a secret");
        check("a = \"${env.VAULT_TOKEN_FILE}\"", "a = \"/x\"", NULL);
}

static void likely_mistakes_get_advice(void **state)
{
        struct hcl_file *f;
        cleanup_free char *error = NULL;

        (void)state;
        check_unchanged("secret \"a\" { path = \"${A}\" }", "f:1: ${A} is not replaced; did you mean ${env.A}?");
        check_unchanged("certificate \"a\" { common_name = \"${HOSTNAME}.example.org\" }",
                        "f:1: ${HOSTNAME} is not replaced; did you mean ${host.name} or ${env.HOSTNAME}?");
        check_unchanged("a = \"${env.A:-x}\"", "f:1: ${env.A:-x} is not replaced; write exactly");
        check_unchanged("a = \"${ Env.A }\"", "f:1: ${ Env.A } is not replaced; write exactly");
        check_unchanged("a = \"${host.fqdn}\"", "f:1: ${host.fqdn} is not replaced; write exactly");
        assert_true(hcl_parse("f", "role = env.ROLE", strlen("role = env.ROLE"), &f, &error) < 0);
        assert_string_equal(error, "f:1: env.ROLE is not a valid value; write a variable as \"${env.ROLE}\"");
}

int main(void)
{
        const struct CMUnitTest tests[] = {
                cmocka_unit_test_setup(strings_and_labels_are_replaced, set_up),
                cmocka_unit_test_setup(values_are_limited_in_total, set_up),
                cmocka_unit_test_setup(keys_are_not_replaced, set_up),
                cmocka_unit_test_setup(value_is_neither_parsed_nor_expanded, set_up),
                cmocka_unit_test_setup(other_text_stays, set_up),
                cmocka_unit_test_setup(contents_and_command_are_skipped, set_up),
                cmocka_unit_test_setup(hook_is_expanded_but_keeps_its_shell_variables, set_up),
                cmocka_unit_test_setup(unusable_value_is_an_error, set_up),
                cmocka_unit_test_setup(tokens_are_refused, set_up),
                cmocka_unit_test_setup(likely_mistakes_get_advice, set_up),
        };

        return cmocka_run_group_tests(tests, NULL, NULL);
}
