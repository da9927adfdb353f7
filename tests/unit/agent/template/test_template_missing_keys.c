/* tests/unit/agent/template/test_template_missing_keys.c: which missing values fail an execution, and how it names them. */
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <setjmp.h>
#include <cmocka.h>

#include <errno.h>
#include <string.h>

#include "agent/template/missing_rule.h"
#include "agent/template/template.h"
#include "common/buf.h"
#include "common/mem.h"
#include "common/secret.h"

#define HIDDEN "hidden-7731" /* both a value and a key of the secret */

/* The secret "kv/full" has the key x, "kv/none" does not exist, and "kv/late" has not arrived. Every other secret lacks x. */
static int answer(void *context, const struct template_ask *ask, struct template_reply *ret, char **ret_error)
{
        const char *data = "{\"data\":{\"" HIDDEN "\":\"b\",\"p\":\"" HIDDEN "\",\"null\":null},\"metadata\":{}}";

        (void)ret_error;
        buf_printf(context, "%s ", ask->path);
        if (strcmp(ask->path, "kv1/flat") == 0)
                data = "{\"x\":\"1\"}";
        if (strcmp(ask->path, "kv/full") == 0)
                data = "{\"data\":{\"x\":\"1\"},\"metadata\":{}}";
        ret->data = strcmp(ask->path, "kv/none") == 0 ? NULL : data;
        ret->data_len = strlen(data);
        return strcmp(ask->path, "kv/late") != 0;
}

static int write_file(void *context, const struct template_write *w, char **ret_error)
{
        (void)ret_error;
        buf_printf(context, "file:%s ", w->path);
        return 0;
}

static const char *environment(void *context, const char *name)
{
        (void)context;
        if (strcmp(name, "MOUNT") == 0)
                return "kv/";
        return strcmp(name, "EMPTY") == 0 ? "" : NULL;
}

/* The body is line 2 of the template. $s is the secret kv/a, and $d holds its fields. The effects are requests and files. */
static int execute_with(const char *body, struct template_options options, struct buf *effects, char **ret_error)
{
        cleanup_free char *text = mem_printf("{{ $s := secret `kv/a` }}{{ $d := $s.Data.data }}\n%s", body);
        const struct template_world world = {
                .context = effects, .answer = answer, .write = write_file, .environment = environment};
        cleanup_secret struct secret *output = NULL;
        struct template_findings findings;
        struct template *t =
                template_parse(&(struct template_source){.name = "t", .text = text, .len = strlen(text)}, &findings);
        int r;

        assert_non_null(t);
        options.cpu_limit_msec = 600000;
        r = template_execute(t, &world, &options, &output, ret_error);
        template_free(t);
        template_findings_done(&findings);
        return r;
}

/* With error_on_missing_key = false. */
static int execute(const char *body, char **ret_report)
{
        cleanup_buf struct buf effects = BUF_INIT;
        cleanup_free char *error = NULL;

        return execute_with(body, (struct template_options){.ret_missing = ret_report}, &effects, &error);
}

/* With the default. `expected` begins the error, or is NULL. If `expected_effects` is given, it lists those of the body. */
static void ends(const char *body, int code, const char *expected, const char *expected_effects)
{
        cleanup_buf struct buf effects = BUF_INIT;
        cleanup_free char *error = NULL;
        int r = execute_with(body, (struct template_options){.refuses_missing = true}, &effects, &error);

        if (r != code || (expected && strncmp(error, expected, strlen(expected)) != 0))
                fail_msg("%s\n  returns %d: %s\n  expected %d: %s", body, r, error, code, expected);
        if (expected_effects)
                assert_string_equal(buf_text(&effects) + strlen("kv/a "), expected_effects);
}

/* What error_on_missing_key = false reports fails the template by default. */
static void reports(const char *body, const char *expected)
{
        cleanup_free char *report = NULL;
        int r = execute(body, &report);

        if (r != 0 || strcmp(report ? report : "nothing", expected) != 0)
                fail_msg("%s\n  returns %d and reports: %s\n  expected: %s", body, r, report ? report : "nothing",
                         expected);
        ends(body, report ? -ENOKEY : 0, report, NULL);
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
                "{{ sprig_coalesce $d.y $d.x }}",
                "{{ sprig_coalesce $d.x `` }}",
                "{{ sprig_dict `a` (sprig_list 1 $d.x) | toYAML }}",
                "{{ sprig_list 1 $d.x }}",
                "{{ (sprig_dict `a` $d.x `b` $d.y).a }}",
                "{{ $m := sprig_dict }}{{ $_ := sprig_set $m `a` $d.x }}{{ toJSON $m }}",
                "{{ scratch.MapSet `m` `a` $d.x }}{{ scratch.Get `m` | toJSON }}",
                "{{ define `n` }}{{ . }}{{ end }}{{ template `n` $d.x }}",
                "{{ define `n` }}{{ . }}{{ end }}{{ executeTemplate `n` $d.x | toUpper }}",
                "{{ $_ := toJSON $d.x | writeToFile `f` `` `` `0600` }}",
                "{{ $d.x | sprig_int }}",
                "{{ sprig_int64 $d.x | printf `%d` }}",
                "{{ sprig_dict `port` (sprig_float64 $d.x) | toJSON }}",
                "{{ sprig_toDecimal $d.x }}",
                "{{ sprig_toString $d.x | sprig_atoi }}",
                "{{ range split `,` (print $d.x) }}server {{ . }};{{ end }}",
                "{{ $d.x | sprig_toString | sprig_splitList `,` | toJSON }}",
                "{{ $d.x | toJSON | parseJSON | toYAML }}",
                "{{ sprig_coalesce $d.x (env `UNSET`) }}",
        };

        (void)state;
        for (size_t i = 0; i < array_len(bodies); i++) {
                cleanup_free char *expected =
                        mem_printf("t:2:%td: $d.x is missing in kv/a", strstr(bodies[i], "$d.x") - bodies[i] + 1);

                reports(bodies[i], expected);
        }
        ends("{{ sprig_pluck `x` $d | sprig_first | sprig_quote }}", -ENOKEY, NULL, NULL);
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
                "{{ if gt (sprig_int $d.x) 0 }}a{{ end }}{{ sprig_int $d.x | sprig_default 1 }}",
                "{{ or (sprig_int $d.x) 1 }}{{ or $d.x 0 | sprig_int }}{{ env `UNSET` | sprig_int }}",
                "{{ sprig_add1 $d.x }}{{ sprig_int $d.x | add 1 }}{{ sprig_max 1 $d.x }}{{ sprig_int $d.null }}",
                "{{ range split `,` (or $d.x ``) }}{{ . }}{{ end }}{{ range split `,` (env `UNSET`) }}{{ . }}{{ end }}",
                "{{ or (toJSON $d.x | parseJSON) `a` }}{{ regexMatch `^a` (print $d.x) }}",
                "{{ (sprig_dict `a` (print $d.x) `b` `c`).b }}{{ sprig_list (print $d.x) `b` | sprig_last }}",
                "{{ sprig_pluck `x` $d | sprig_first | sprig_default `a` }}",
                "{{ sprig_list | sprig_first | toJSON }}{{ sprig_list | sprig_last | sprig_quote }}",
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

static void incomplete_pass_names_only_keys_of_the_secrets_that_it_has(void **state)
{
        cleanup_free char *report = NULL;

        (void)state;
        assert_true(execute("{{ $d.x }}{{ parseInt `a` }}", &report) < 0);
        assert_null(report);
        assert_int_equal(execute("{{ (secret `kv/late`).Data.p }}{{ $d.x }}", &report), TEMPLATE_INCOMPLETE);
        assert_string_equal(report, "t:2:35: $d.x is missing in kv/a");
}

static void rule_has_a_verdict_for_each_kind_and_use(void **state)
{
        /* The columns are a key, .Data.data, a null and a variable. */
        static const char *const faults[MISSING_USES] = {
                [USE_PRINTED] = "xxx-", [USE_DISCARDED] = "----",     [USE_ENCODED] = "xx--",      [USE_LOOP] = "-x--",
                [USE_REQUEST] = "xxx-", [USE_OPTIONAL_PATH] = "----", [USE_EMPTY_SEGMENT] = "xxxx"};

        (void)state;
        for (enum missing_use use = 0; use < MISSING_USES; use++)
                for (enum missing_kind kind = 0; kind < MISSING_KINDS; kind++)
                        assert_int_equal(missing_is_fault(kind, use), faults[use][kind] == 'x');
}

static void error_gives_an_example_of_a_default(void **state)
{
        (void)state;
        ends("{{ $d.x }}", -ENOKEY,
             "t:2:4: $d.x is missing in kv/a; correct the template or the secret, or give an optional key a default, "
             "as in {{ or .Data.data.KEY \"\" }}",
             NULL);
}

static void null_fails_only_as_a_placeholder(void **state)
{
        static const char *const failing[] = {"{{ $d.null }}",
                                              "{{ printf `%s` $d.null | base64Encode }}",
                                              "{{ urlquery $d.null }}",
                                              "{{ sprig_list | sprig_first }}",
                                              "{{ sprig_coalesce `` }}",
                                              "{{ print (index $d `null`) }}",
                                              "{{ (optionalSecret `kv/none`).Data.data.x }}"};
        static const char *const passing[] = {"{{ sprig_dict `a` $d.null | toYAML }}", "{{ or $d.null `a` }}",
                                              "{{ range $k, $v := $d }}{{ $k }}={{ $v }}{{ print $v }}{{ end }}",
                                              "{{ range (optionalSecret `kv/none`).Data.data }}{{ . }}{{ end }}"};

        (void)state;
        ends(failing[0], -ENOKEY, "t:2:4: $d.null is null or absent in kv/a", NULL);
        for (size_t i = 0; i < array_len(failing); i++)
                ends(failing[i], -ENOKEY, NULL, NULL);
        for (size_t i = 0; i < array_len(passing); i++)
                ends(passing[i], 0, NULL, NULL);
}

static void loop_fails_only_over_the_data_of_kv2(void **state)
{
        (void)state;
        reports("{{ range (secret `kv1/flat`).Data.data }}{{ end }}",
                "t:2:10: (secret `kv1/flat`).Data.data is missing in kv1/flat (only KV version 2 has .Data.data; write "
                ".Data)");
        ends("{{ with (secret `kv1/flat`).Data }}{{ range index . `data` }}{{ end }}{{ end }}", -ENOKEY, NULL, NULL);
        ends("{{ range .Data.data }}{{ end }}", -ENOKEY, NULL, NULL);
        reports("{{ range (secret `kv1/flat`).Data.data }}{{ else }}none{{ end }}{{ range $d.data }}{{ end }}",
                "nothing");
}

static void missing_key_reaches_neither_vault_nor_a_file(void **state)
{
        (void)state;
        ends("{{ secret (printf `kv/%s` $d.x) }}", -ENOKEY, "t:2:27: $d.x is missing", "");
        ends("{{ secret `kv/copy` (print `p=` $d.null) }}", -ENOKEY, NULL, "");
        ends("{{ writeToFile (print `f` $d.x) `` `` `0600` `a` }}", -ENOKEY, NULL, "");
        ends("{{ writeToFile `f` `` `` `0600` `a` }}{{ $d.x }}{{ $_ := secret `kv/b` }}", -ENOKEY, NULL, "kv/b ");
        ends("{{ $_ := optionalSecret (print `kv/` $d.x) }}", 0, NULL, "kv/<nil> ");
}

static void request_waits_for_the_secret_that_its_argument_comes_from(void **state)
{
        (void)state;
        ends("{{ secret `kv/copy` (print `p=` (toJSON (secret `kv/late`).Data.data.p)) }}{{ secret `kv/b` }}",
             TEMPLATE_INCOMPLETE, NULL, "kv/late kv/b ");
}

static void discarded_output_may_lack_a_key(void **state)
{
        const struct template_options options = {.refuses_missing = true, .discards_output = true};
        cleanup_buf struct buf effects = BUF_INIT;
        cleanup_free char *error = NULL;

        (void)state;
        assert_int_equal(execute_with("{{ $d.x }}", options, &effects, &error), 0);
        assert_int_equal(execute_with("{{ print $d.x | writeToFile `f` `` `` `0600` }}", options, &effects, &error),
                         -ENOKEY);
}

static void unset_variable_must_not_leave_an_empty_segment(void **state)
{
        (void)state;
        ends("{{ secret (printf `kv/%s/db` (env `STAGE`)) }}", -ENOKEY,
             "t:2:31: env `STAGE` is empty, so the path would name another secret; set the variable", "");
        ends("{{ optionalSecret (print `kv/` (env `EMPTY` | toLower) `/db`) }}", -ENOKEY, NULL, "");
        ends("{{ $_ := secret (printf `%s/kv/db` (env `STAGE`)) }}", 0, NULL, "kv/db ");
        ends("{{ $_ := secret (printf `kv//db%s` (env `STAGE`)) }}", 0, NULL, "kv//db ");
        ends("{{ $_ := secret (printf `%s/db` (env `MOUNT`)) }}", 0, NULL, "kv//db ");
        ends("{{ $_ := secret (printf `kv/%s/db` (or (env `STAGE`) ``)) }}", 0, NULL, "kv//db ");
        ends("{{ $v := env `STAGE` }}{{ range loop 1000 }}{{ env `A` }}{{ end }}{{ printf `a//%s` $v }}", 0, NULL, "");
}

static void unset_variable_must_not_be_the_last_segment(void **state)
{
        (void)state;
        ends("{{ secret (printf `kv/a/%s` (env `STAGE`)) }}", -ENOKEY,
             "t:2:30: env `STAGE` is empty, so the path would name another secret; set the variable", "");
        ends("{{ $p := print `kv/a/` (env `EMPTY` | toLower) }}{{ optionalSecret (print `/` $p) }}", -ENOKEY, NULL, "");
        ends("{{ secret (printf `kv/a/%s/` (env `STAGE`)) }}", -ENOKEY, NULL, "");
        ends("{{ $_ := secret `kv/db/` }}", 0, NULL, "kv/db ");
        ends("{{ $_ := secret (printf `%s/kv/db/` (env `STAGE`)) }}", 0, NULL, "kv/db ");
        ends("{{ $_ := secret (print (env `STAGE`) `/kv/db/`) }}", 0, NULL, "kv/db ");
        ends("{{ $_ := secret (print (print `kv/db` (env `STAGE`)) `/`) }}", 0, NULL, "kv/db ");
        ends("{{ $_ := secret (printf `kv/db%s` (env `STAGE`)) }}", 0, NULL, "kv/db ");
        ends("{{ $_ := secret (printf `kv/db/%s` (or (env `STAGE`) ``)) }}", 0, NULL, "kv/db ");
        ends("{{ $_ := secrets (printf `kv/db/%s` (env `STAGE`)) }}", 0, NULL, "kv/db ");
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
                cmocka_unit_test(incomplete_pass_names_only_keys_of_the_secrets_that_it_has),
                cmocka_unit_test(rule_has_a_verdict_for_each_kind_and_use),
                cmocka_unit_test(error_gives_an_example_of_a_default),
                cmocka_unit_test(null_fails_only_as_a_placeholder),
                cmocka_unit_test(loop_fails_only_over_the_data_of_kv2),
                cmocka_unit_test(missing_key_reaches_neither_vault_nor_a_file),
                cmocka_unit_test(request_waits_for_the_secret_that_its_argument_comes_from),
                cmocka_unit_test(discarded_output_may_lack_a_key),
                cmocka_unit_test(unset_variable_must_not_leave_an_empty_segment),
                cmocka_unit_test(unset_variable_must_not_be_the_last_segment),
        };

        return cmocka_run_group_tests(tests, NULL, NULL);
}
