/* tests/unit/agent/template/test_template_missing_keys.c: which missing keys an execution names, and in what words. */
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <setjmp.h>
#include <cmocka.h>

#include <string.h>

#include "agent/template/template.h"
#include "common/mem.h"
#include "common/secret.h"

#define HIDDEN "hidden-7731" /* both a value and a key of the secret */

/* The secret "kv/full" has the key x, "kv/none" does not exist, and "kv/late" has not arrived. Every other secret lacks x. */
static int answer(void *context, const struct template_ask *ask, struct template_reply *ret, char **ret_error)
{
        const char *data = "{\"data\":{\"" HIDDEN "\":\"b\",\"p\":\"" HIDDEN "\",\"null\":null},\"metadata\":{}}";

        (void)context, (void)ret_error;
        if (strcmp(ask->path, "kv/full") == 0)
                data = "{\"data\":{\"x\":\"1\"},\"metadata\":{}}";
        ret->data = strcmp(ask->path, "kv/none") == 0 ? NULL : data;
        ret->data_len = strlen(data);
        return strcmp(ask->path, "kv/late") != 0;
}

static int write_file(void *context, const struct template_write *w, char **ret_error)
{
        (void)context, (void)w, (void)ret_error;
        return 0;
}

/* The body is line 2 of the template. $s is the secret kv/a, and $d holds its fields. */
static int execute(const char *body, char **ret_report)
{
        cleanup_free char *error = NULL;
        cleanup_free char *text = mem_printf("{{ $s := secret `kv/a` }}{{ $d := $s.Data.data }}\n%s", body);
        const struct template_world world = {.answer = answer, .write = write_file};
        const struct template_options options = {.ret_missing = ret_report, .cpu_limit_msec = 600000};
        cleanup_secret struct secret *output = NULL;
        struct template_findings findings;
        struct template *t =
                template_parse(&(struct template_source){.name = "t", .text = text, .len = strlen(text)}, &findings);
        int r;

        assert_non_null(t);
        r = template_execute(t, &world, &options, &output, &error);
        template_free(t);
        template_findings_done(&findings);
        return r;
}

static void reports(const char *body, const char *expected)
{
        cleanup_free char *report = NULL;
        int r = execute(body, &report);

        if (r != 0 || strcmp(report ? report : "nothing", expected) != 0)
                fail_msg("%s\n  returns %d and reports: %s\n  expected: %s", body, r, report ? report : "nothing",
                         expected);
}

static void printed_key_is_named_with_its_place_and_path(void **state)
{
        static const char *const bodies[] = {
                "{{ $d.x }}",
                "{{ toJSON $d.x }}",
                "{{ $d.x | sprig_quote }}",
                "{{ printf `u:%s` $d.x | base64Encode }}",
                "{{ $v := $d.x }}{{ urlquery $v }}",
                "{{ or $d.y $d.x }}",
                "{{ $d.y | sprig_default $d.x }}",
                "{{ sprig_dict `a` (sprig_list 1 $d.x) | toYAML }}",
                "{{ sprig_list 1 $d.x }}",
                "{{ (sprig_dict `a` $d.x `b` $d.y).a }}",
                "{{ $m := sprig_dict }}{{ $_ := sprig_set $m `a` $d.x }}{{ toJSON $m }}",
                "{{ scratch.MapSet `m` `a` $d.x }}{{ scratch.Get `m` | toJSON }}",
                "{{ define `n` }}{{ . }}{{ end }}{{ template `n` $d.x }}",
                "{{ define `n` }}{{ . }}{{ end }}{{ executeTemplate `n` $d.x | toUpper }}",
                "{{ $_ := toJSON $d.x | writeToFile `f` `` `` `0600` }}",
        };

        (void)state;
        for (size_t i = 0; i < array_len(bodies); i++) {
                cleanup_free char *expected =
                        mem_printf("t:2:%td: $d.x is missing in kv/a", strstr(bodies[i], "$d.x") - bodies[i] + 1);

                reports(bodies[i], expected);
        }
        reports("{{ index $d `a-b` }}", "t:2:4: index $d `a-b` is missing in kv/a");
        reports("{{ (splitToMap `,` `=` `a=1`).b }}", "t:2:4: (splitToMap `,` `=...` `a=...`).b is missing");
        reports("{{ .Data.p }}{{ $.Data.p }}", "t:2:4: .Data.p is missing; t:2:17: $.Data.p is missing");
        reports("{{ $s.Data.p }}", "t:2:4: $s.Data.p is missing in kv/a (on KV version 2, write .Data.data.KEY)");
}

static void tests_and_defaults_report_nothing(void **state)
{
        static const char *const bodies[] = {
                "{{ if $d.x }}{{ $d.x }}{{ end }}{{ with $d.x }}{{ . }}{{ end }}{{ range $d.x }}{{ . }}{{ end }}",
                "{{ eq $d.x `a` }}{{ not $d.x }}{{ sprig_empty $d.x }}",
                "{{ or $d.x `` }}{{ or (index $d `x`) nil | toJSON }}",
                "{{ $d.x | sprig_default `a` }}{{ sprig_coalesce $d.x `a` }}{{ sprig_ternary $d.x `a` false }}",
                "{{ envOrDefault `A` `a` }}{{ sprig_get $d `x` }}{{ sprig_dig `p` $d.x $d }}",
                "{{ $v := $d.x }}{{ if not $v }}{{ $v = `a` }}{{ end }}{{ $v }}",
                "{{ $v := print $d.x }}{{ if ne $v `<nil>` }}{{ $v }}{{ end }}",
                "{{ print $d.x | replaceAll `<nil>` `` }}",
                "{{ define `n` }}{{ . }}{{ end }}{{ executeTemplate `n` $d.x | replaceAll `<no value>` `` }}",
                "{{ define `n` }}{{ or .a `b` }}{{ end }}{{ executeTemplate `n` (sprig_dict `a` $d.x) }}",
                "{{ $m := sprig_dict `a` $d.x `b` `c` }}{{ index $m `b` }}{{ sprig_omit $m `a` | toJSON }}",
                "{{ sprig_list $d.x `a` | sprig_compact | sprig_join `,` }}",
                "{{ sprig_first (sprig_list `a` $d.x) }}{{ sprig_last (sprig_list $d.x `a`) }}",
                "{{ scratch.Set `a` $d.x }}",
                "{{ toJSON $d.null }}",
                "{{ (optionalSecret `kv/none`).Data.data.x | toJSON }}",
        };

        (void)state;
        for (size_t i = 0; i < array_len(bodies); i++)
                reports(bodies[i], "nothing");
}

static void each_key_has_its_own_path(void **state)
{
        (void)state;
        reports("{{ printf `%s:%s` $d.x (secret `kv/b`).Data.data.y }}",
                "t:2:19: $d.x is missing in kv/a; t:2:24: (secret `kv/b`).Data.data.y is missing in kv/b");
        reports("{{ range split `,` `kv/full,kv/b,kv/c` }}{{ (secret .).Data.data.x }}{{ end }}",
                "t:2:45: (secret .).Data.data.x is missing in kv/b");
}

static void report_shows_no_value_and_no_key_of_the_secret(void **state)
{
        (void)state;
        reports("{{ index $d (print $d.p 1) }}", "t:2:4: index $d (print $d.p 1) is missing in kv/a");
        reports("{{ (secret `w` `pin=1234`).Data.data.x }}",
                "t:2:4: (secret `w` `pin=...`).Data.data.x is missing in w");
}

static void report_is_valid_utf8(void **state)
{
        (void)state;
        reports("{{ index $d `\xc3\xa4\xe4` }}", "t:2:4: index $d `\xc3\xa4?` is missing in kv/a");
}

static void at_most_eight_places_are_named(void **state)
{
        cleanup_free char *report = NULL;

        (void)state;
        assert_int_equal(execute("{{ print .a .b .c .d .e .f .g .h .i .j }}{{ .k }}", &report), 0);
        assert_non_null(strstr(report, ".h is missing; and more"));
        assert_string_equal(strstr(report, "and more"), "and more");
}

/* These loops overwrite the ring of marks, and cause many garbage collections. */
static void long_loops_lose_no_report(void **state)
{
        (void)state;
        reports("{{ range loop 100000 }}{{ print $d.x }}{{ end }}{{ $d.y }}",
                "t:2:33: $d.x is missing in kv/a; t:2:52: $d.y is missing in kv/a");
        reports("{{ $v := $d.x }}{{ range loop 100000 }}{{ $_ := print . }}{{ end }}{{ $v }}",
                "t:2:10: $d.x is missing in kv/a");
        reports("{{ $v := $d.x }}{{ range loop 1000 }}{{ or $d.y 1 }}{{ end }}{{ $v }}", "t:2:65: $v is missing");
}

/* Without a bound, the first search would never end, and the second would visit 2^100 entries. */
static void cycles_and_shared_marks_are_searched_once(void **state)
{
        (void)state;
        reports("{{ $m := sprig_dict `a` $d.x }}{{ $_ := sprig_set $m `b` $m }}{{ printf `%T` $m }}",
                "t:2:25: $d.x is missing in kv/a");
        reports("{{ $a := $d.x }}{{ $b := $d.y }}{{ range loop 100 }}{{ $c := print $a $b | md5sum }}"
                "{{ $a = $b }}{{ $b = $c }}{{ end }}{{ $b }}",
                "t:2:26: $d.y is missing in kv/a; t:2:10: $d.x is missing in kv/a");
}

static void execution_without_output_reports_nothing(void **state)
{
        char *report = NULL;

        (void)state;
        assert_true(execute("{{ $d.x }}{{ parseInt `a` }}", &report) < 0);
        assert_int_equal(execute("{{ $d.x }}{{ secret `kv/late` }}", &report), TEMPLATE_INCOMPLETE);
        assert_null(report);
}

int main(void)
{
        const struct CMUnitTest tests[] = {
                cmocka_unit_test(printed_key_is_named_with_its_place_and_path),
                cmocka_unit_test(tests_and_defaults_report_nothing),
                cmocka_unit_test(each_key_has_its_own_path),
                cmocka_unit_test(report_shows_no_value_and_no_key_of_the_secret),
                cmocka_unit_test(report_is_valid_utf8),
                cmocka_unit_test(at_most_eight_places_are_named),
                cmocka_unit_test(long_loops_lose_no_report),
                cmocka_unit_test(cycles_and_shared_marks_are_searched_once),
                cmocka_unit_test(execution_without_output_reports_nothing),
        };

        return cmocka_run_group_tests(tests, NULL, NULL);
}
