/* tests/unit/agent/template/test_template.c: the language of templates: what it gives, what it says when it cannot, and where it ends. */
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <setjmp.h>
#include <cmocka.h>

#include <errno.h>
#include <string.h>

#include "agent/template/template.h"
#include "common/buf.h"
#include "common/json/json.h"
#include "common/mem.h"
#include "common/secret.h"
#include "tests/unit/support/support_memscan.h"

#define EXPRESSIONS     "tests/data/templates/_expressions.json"
#define EXPRESSIONS_MIN 1900
#define HIDDEN          "hidden-value-7731"

struct world {
        const char *data;    /* of each secret */
        const char *not_yet; /* the path that is not there yet; NULL: none */
        struct buf asked;    /* one line each: kind path key=value ... */
        struct buf written;  /* one line each: path user group mode bytes */
};

static int answer(void *context, const struct template_ask *ask, struct template_reply *ret, char **ret_error)
{
        struct world *w = context;

        buf_printf(&w->asked, "%d %s", ask->kind, ask->path);
        for (size_t i = 0; i < ask->parameters_len; i++)
                buf_printf(&w->asked, " %s=%s", ask->parameters[i].key, ask->parameters[i].value);
        buf_char(&w->asked, '\n');
        if (w->not_yet && strcmp(w->not_yet, ask->path) == 0)
                return 0;
        if (strcmp(ask->path, "gone") == 0) {
                *ret_error = mem_strdup("no secret exists at gone");
                return -ENOENT;
        }
        ret->data = strcmp(ask->path, "silent") == 0 ? NULL : w->data;
        ret->data_len = strlen(w->data);
        ret->lease_id = "lease/1";
        ret->lease_duration = 60;
        ret->renewable = true;
        return 1;
}

static const char *environment(void *context, const char *name)
{
        (void)context;
        if (strcmp(name, "HOME2") == 0)
                return "/h";
        if (strcmp(name, "VAULT_ADDR") == 0)
                return "https://v";
        return strcmp(name, "EMPTY") == 0 ? "" : NULL;
}

static uint64_t now(void *context)
{
        (void)context;
        return UINT64_C(1136239445120456); /* 2006-01-02T22:04:05.120456Z */
}

static int write_file(void *context, const struct template_write *f, char **ret_error)
{
        struct world *w = context;

        if (strcmp(f->path, "/full") == 0) {
                *ret_error = mem_strdup("no space left");
                return -ENOSPC;
        }
        buf_printf(&w->written, "%s %s:%s %o%s %s\n", f->path, f->user, f->group, (unsigned)f->mode,
                   f->append ? "+" : "", f->bytes);
        return 0;
}

static int execute(struct world *w, const char *text, const struct template_options *options, char **ret_text)
{
        const struct template_world world = {
                .context = w, .answer = answer, .environment = environment, .now = now, .write = write_file};
        const struct template_source source = {.name = "app.tpl", .text = text, .len = strlen(text)};
        struct template_findings findings;
        struct template *t = template_parse(&source, &findings);
        struct secret *out = NULL;
        int r = -EBADMSG;

        if (t)
                r = template_execute(t, &world, options, &out, ret_text);
        else
                *ret_text = mem_printf("%u:%u: %s", findings.items[0].line, findings.items[0].column,
                                       findings.items[0].text);
        if (r == 0)
                *ret_text = mem_strndup(secret_bytes(out), secret_len(out));
        secret_free(out);
        template_free(t);
        template_findings_done(&findings);
        return r;
}

static void done(struct world *w)
{
        buf_done(&w->asked);
        buf_done(&w->written);
}

static void gives(const char *text, const char *data, const char *expected)
{
        struct world w = {.data = data};
        cleanup_free char *got = NULL;
        int r = execute(&w, text, NULL, &got);

        done(&w);
        if ((r < 0) != (expected == NULL) || (expected && strcmp(got, expected) != 0))
                fail_msg("%s\n  gives: %s\n  not:   %s", text, got, expected ? expected : "an error");
}

static void expressions_give_what_the_reference_gives(void **state)
{
        cleanup_secret struct secret *text = NULL;
        char error[200];
        json_t *all, *one;
        const char *data;
        size_t i;

        (void)state;
        assert_int_equal(secret_read_file(EXPRESSIONS, 1 << 20, &text), 0);
        all = json_read(secret_bytes(text), secret_len(text), error, sizeof(error));
        assert_non_null(all);
        assert_true(json_array_size(all) >= EXPRESSIONS_MIN);
        data = json_string_value(json_array_get(all, 0));
        json_array_foreach (all, i, one) {
                const char *own = json_string_value(json_array_get(one, 2));

                if (i > 0)
                        gives(json_string_value(json_array_get(one, 0)), own ? own : data,
                              json_string_value(json_array_get(one, 1)));
        }
        json_decref(all);
}

static void a_moment_in_any_layout(void **state)
{
        static const char *const cases[][2] = {
                {"", "2006-01-02T22:04:05Z"},
                {"\"unix\"", "1136239445"},
                {"\"Monday, 02-Jan-06 15:04:05 MST\"", "Monday, 02-Jan-06 22:04:05 UTC"},
                {"\"Mon Jan _2 15:04:05 2006\"", "Mon Jan  2 22:04:05 2006"},
                {"\"3:04PM 3:04pm 03 1 01 2 002 __2 4 5 06\"", "10:04PM 10:04pm 10 1 01 2 002   2 4 5 06"},
                {"\"15:04:05.000 .999 ,00 .000000 .99999999\"", "22:04:05.120 .12 ,12 .120456 .120456"},
                {"\"-0700 -07:00 Z0700 Z07:00 -07\"", "+0000 +00:00 Z Z +00"},
                {"\"January Janet Month 2006_2006 20060102\"", "January Janet Month 2006_2006 20060102"},
        };

        (void)state;
        for (size_t i = 0; i < array_len(cases); i++) {
                cleanup_free char *text = mem_printf("{{ timestamp %s }}", cases[i][0]);

                gives(text, "{}", cases[i][1]);
        }
}

static void numbers_of_a_secret_stay_text(void **state)
{
        const char *data = "{\"a\":1.10,\"b\":12345678901234567890,\"z\":0,\"e\":1E5}";

        (void)state;
        gives("{{ with secret \"d\" }}{{ .Data.a }} {{ .Data.b }} {{ .Data.e }} {{ if .Data.z }}true{{ end }} {{ eq "
              ".Data.a \"1.10\" }}{{ end }}",
              data, "1.10 12345678901234567890 1E5 true true");
        gives("{{ with secret \"d\" }}{{ add 1 .Data.z }}{{ end }}", data, NULL);
        gives("{{ with secret \"d\" }}{{ lt .Data.z 1 }}{{ end }}", data, NULL);
        gives("{{ with secret \"d\" }}{{ parseInt .Data.z }}{{ end }}", data, NULL);
}

static void a_value_is_never_evaluated(void **state)
{
        (void)state;
        gives("{{ with secret \"d\" }}{{ .Data.v }}{{ printf .Data.v }}{{ end }}",
              "{\"v\":\"{{ env `HOME2` }}{{ end }}\"}", "{{ env `HOME2` }}{{ end }}{{ env `HOME2` }}{{ end }}");
}

static void bao_and_vault_variables_stand_for_each_other(void **state)
{
        (void)state;
        gives("{{ env \"BAO_ADDR\" }} {{ mustEnv \"BAO_ADDR\" }} {{ envOrDefault \"VAULT_X\" \"d\" }}", "{}",
              "https://v https://v d");
}

static void a_write_may_have_no_answer(void **state)
{
        (void)state;
        gives("{{ with secret \"silent\" \"a=b\" }}x{{ else }}none{{ end }}{{ range secrets \"silent\" }}x{{ end }}",
              "{}", "none");
}

static void certificates_end_with_a_line_end(void **state)
{
        const char *data =
                "{\"certificate\":\"C\",\"private_key\":\"K\\n\",\"issuing_ca\":\"I\",\"ca_chain\":[\"I\",\"R\"]}";

        (void)state;
        gives("{{ with pkiCert \"pki/issue/web\" \"common_name=a\" }}{{ .Cert }}{{ .Key }}{{ .CA }}{{ .Data.Cert }}{{ "
              "range .CAChain }}{{ . }}{{ end }}{{ end }}",
              data, "C\nK\nI\nC\nI\nR\n");
}

/* Each text and the beginning of what is said of it. */
static void faults_of_a_text_name_their_place(void **state)
{
        static const char *const cases[][2] = {
                {"a\n b {{ end }}", "2:7: an end without an open block"},
                {"{{ if 1 }}a", "1:12: the template ends inside a block; an {{ end }} is missing"},
                {"x {{ \"a }}", "1:6: a string is not closed"},
                {"{{ .a", "1:6: an action is not closed"},
                {"{{ (1 }}", "1:7: a \"(\" is not closed"},
                {"{{ $x }}", "1:4: the variable $x is not defined"},
                {"{{ .a-b }}", "1:6: invalid character in a name; for such a key write: index"},
                {"{{ 1 | 2 }}", "1:8: a function must follow \"|\""},
                {"{{ toUper \"a\" }}", "1:4: there is no function toUper; did you mean toUpper?"},
                {"{{ key \"a\" }}", "1:4: there is no function key; Consul is not supported"},
                {"{{ sprig_wrap \"a\" }}",
                 "1:4: there is no function sprig_wrap; TEMPLATES.md lists the supported Sprig"},
                {"{{ break }}", "1:4: break and continue are allowed only inside range"},
                {"{{/* a }}", "1:3: a comment is not closed"},
                {"{{ 99999999999999999999 }}", "1:4: this number is too large"},
        };

        (void)state;
        for (size_t i = 0; i < array_len(cases); i++) {
                struct world w = {.data = "{}"};
                cleanup_free char *got = NULL;

                assert_int_equal(execute(&w, cases[i][0], NULL, &got), -EBADMSG);
                if (strncmp(got, cases[i][1], strlen(cases[i][1])) != 0)
                        fail_msg("%s\n  says: %s\n  not:  %s", cases[i][0], got, cases[i][1]);
        }
}

static void each_unknown_function_is_found(void **state)
{
        const char *text = "{{ key \"a\" }}\n{{ if true }}{{ byKey . }}{{ end }}{{ plugin \"x\" }}";
        struct template_findings f;

        (void)state;
        assert_null(template_parse(&(struct template_source){.name = "t", .text = text, .len = strlen(text)}, &f));
        assert_int_equal(f.len, 3);
        assert_int_equal(f.items[1].line, 2);
        assert_int_equal(f.items[1].column, 17);
        template_findings_done(&f);
}

static void a_text_tells_what_it_calls(void **state)
{
        const char *text = "{{ with secret \"kv/a\" \"x=1\" }}{{ .a | toJSON }}{{ end }}\n{{ secret (printf \"kv/%s\" "
                           ".b) }}{{ define \"d\" }}{{ env \"E\" }}{{ end }}";
        const char *const denied[] = {"env", NULL};
        struct template_findings f;
        struct template *t = template_parse(
                &(struct template_source){.name = "t", .text = text, .len = strlen(text), .denied = denied}, &f);
        const struct template_call *calls;
        size_t len;

        (void)state;
        calls = template_calls(t, &len);
        assert_int_equal(len, 5);
        assert_string_equal(calls[0].function, "secret");
        assert_string_equal(calls[0].literals[0], "kv/a");
        assert_string_equal(calls[0].literals[1], "x=1");
        assert_null(calls[0].literals[2]);
        assert_true(calls[0].all_literal && !calls[0].is_denied);
        assert_string_equal(calls[1].function, "toJSON");
        assert_false(calls[1].all_literal);
        assert_null(calls[2].literals[0]);
        assert_int_equal(calls[2].line, 2);
        assert_true(calls[4].is_denied);
        template_free(t);
}

static void a_denied_function_fails_when_it_is_reached(void **state)
{
        const char *text = "{{ if .x }}{{ env \"HOME2\" }}{{ end }}a", *reached = "{{ env \"HOME2\" }}";
        const char *const denied[] = {"env", NULL};
        const struct template_world world = {.environment = environment};
        struct template_findings f;
        struct secret *out;
        struct template *t;
        char *error;

        (void)state;
        t = template_parse(&(struct template_source){.name = "t", .text = text, .len = strlen(text), .denied = denied},
                           &f);
        assert_int_equal(template_execute(t, &world, NULL, &out, &error), 0);
        secret_free(out);
        template_free(t);
        t = template_parse(
                &(struct template_source){.name = "t", .text = reached, .len = strlen(reached), .denied = denied}, &f);
        assert_int_equal(template_execute(t, &world, NULL, &out, &error), -EINVAL);
        assert_string_equal(error, "t:1:4: env: the function is disabled by function_denylist (in: env \"HOME2\")");
        mem_free(error);
        template_free(t);
}

/* Whatever a function refuses, its message holds what the template's text says, and nothing of the secret. */
static void errors_name_all_but_the_value(void **state)
{
        static const char *const expressions[] = {
                "parseInt .v",
                "parseUint .v",
                "parseFloat .v",
                "parseBool .v",
                "parseJSON .v",
                "base64Decode .v",
                "base64URLDecode .v",
                "index .v 99",
                "index .l .v",
                "add 1 .v",
                "lt 1 .v",
                "eq 1 .v",
                "explodeMap .x",
                "join .v .l",
                "range .v",
                ".v.a",
                "secret \"kv/a\" .v",
                "mustEnv .v",
                "indent .v .v",
                "loop .v",
                "sockaddr .v",
                "executeTemplate .v",
                "scratch.MapSet .v .v .v",
                "writeToFile \"/a\" \"\" \"\" .v .v",
                "slice .v 50",
                ".l.none",
                "toTOML .n",
                "printf .l",
                "splitToMap .v",
                "modulo 0 .v",
                "call .v",
        };
        const char *data = "{\"v\":\"" HIDDEN "\",\"l\":[\"" HIDDEN "\",null],\"x\":{\"k\":\"" HIDDEN
                           "\",\"k/a\":2},\"n\":[null,\"" HIDDEN "\"]}";

        (void)state;
        for (size_t i = 0; i < array_len(expressions); i++) {
                cleanup_free char *text =
                        mem_printf("{{ with secret \"d\" }}{{ with .Data }}\n  {{ %s }}{{ end }}{{ end }}%s",
                                   expressions[i], strncmp(expressions[i], "range", 5) == 0 ? "{{ end }}" : "");
                struct world w = {.data = data};
                cleanup_free char *got = NULL;

                if (execute(&w, text, NULL, &got) != 0 &&
                    (strstr(got, "hidden") || (strncmp(got, "app.tpl:2:", 10) != 0 && strncmp(got, "2:", 2) != 0)))
                        fail_msg("%s", got);
                done(&w);
        }
}

static void a_missing_key_is_named_with_its_path(void **state)
{
        const struct template_options strict = {.error_on_missing_key = true};
        struct world w = {.data = "{\"a\":\"b\"}"};
        cleanup_free char *got = NULL;

        (void)state;
        assert_int_equal(execute(&w, "x{{ with secret \"kv/fm\" }}{{ .Data.lost }}{{ end }}", &strict, &got), -EINVAL);
        assert_string_equal(got, "app.tpl:1:30: there is no key \"lost\" in kv/fm (in: .Data.lost)");
        done(&w);
}

/* A password that somebody wrote among the parameters of a call is not for the log. */
static void a_parameter_is_shown_without_its_value(void **state)
{
        struct world w = {.data = "{}"};
        cleanup_free char *got = NULL;

        (void)state;
        assert_int_equal(execute(&w, "{{ secret \"gone\" \"password=a\\\"hunter2\" }}", NULL, &got), -ENOENT);
        assert_string_equal(got,
                            "app.tpl:1:4: secret: no secret exists at gone (in: secret \"gone\" \"password=...\")");
        done(&w);
}

static void a_pass_asks_for_all_that_it_can_reach(void **state)
{
        struct world w = {.data = "{\"a\":\"b\"}", .not_yet = "one"};
        cleanup_free char *got = NULL;
        const char *text = "{{ \"early\" | writeToFile \"/w\" \"\" \"\" \"0600\" }}{{ (secret \"one\").Data.a | "
                           "toUpper }}{{ with secret \"one\" }}{{ secret \"inner\" }}{{ end }}"
                           "{{ secret \"/two/\" \"b=2\" \"a = 1\" \"b=3\" }}{{ secrets \"list\" }}{{ pkiCert \"pki\" "
                           "}}{{ secret \"/two\" \"a=1\" \"b=3\" }}";

        (void)state;
        w.data = "[]";
        assert_int_equal(execute(&w, text, NULL, &got), TEMPLATE_INCOMPLETE);
        assert_string_equal(buf_text(&w.asked), "0 one\n1 two a=1 b=3\n2 list\n3 pki\n");
        assert_string_equal(buf_text(&w.written), "");
        done(&w);
}

static void what_will_never_be_there_ends_the_pass(void **state)
{
        struct world w = {.data = "{}", .not_yet = "one"};
        cleanup_free char *got = NULL;

        (void)state;
        assert_int_equal(execute(&w, "{{ secret \"one\" }}{{ with secret \"gone\" }}{{ end }}{{ secret \"after\" }}",
                                 NULL, &got),
                         -ENOENT);
        assert_string_equal(buf_text(&w.asked), "0 one\n0 gone\n");
        done(&w);
}

static void files_are_written_at_the_end_and_in_order(void **state)
{
        struct world w = {.data = "{}"};
        char *got = NULL;

        (void)state;
        assert_int_equal(execute(&w,
                                 "{{ \"b\" | writeToFile \"/b\" \"u\" \"7\" \"0640\" \"append,newline\" }}{{ "
                                 "writeToFile \"/a\" \"\" \"\" \"600\" \"x\" }}",
                                 NULL, &got),
                         0);
        assert_string_equal(buf_text(&w.written), "/b u:7 640+ b\n\n/a : 600 x\n");
        mem_free(got);
        done(&w);
        assert_int_equal(
                execute(&w, "{{ writeToFile \"/a\" \"\" \"\" \"600\" \"x\" }}{{ parseInt \"x\" }}", NULL, &got),
                -EINVAL);
        assert_string_equal(buf_text(&w.written), "");
        mem_free(got);
        assert_int_equal(execute(&w, "\n{{ writeToFile \"/full\" \"\" \"\" \"600\" \"x\" }}", NULL, &got), -ENOSPC);
        assert_true(strncmp(got, "app.tpl:2:4: writeToFile: no space left", 39) == 0);
        mem_free(got);
        done(&w);
}

static void whatever_a_text_wants_has_an_end(void **state)
{
        static const char *const greedy[] = {
                "{{ range loop 1000000000 }}{{ end }}",
                "{{ range loop 1000000000 }}xxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxx{{ end }}",
                "{{ range loop 100000 }}{{ range loop 100000 }}{{ end }}{{ end }}",
                "{{ define \"r\" }}{{ template \"r\" . }}{{ end }}{{ template \"r\" }}",
                "{{ define \"r\" }}{{ executeTemplate \"r\" . }}{{ end }}{{ template \"r\" }}",
                "{{ range loop 100 }}{{ printf \"%999999d\" 1 }}{{ end }}",
                "{{ $x := \"aaaaaaaaaaaaaaaa\" }}{{ range loop 64 }}{{ $x = print $x $x }}{{ end }}",
                "{{ indent 2147483647 \"a\" }}",
                "{{ scratch.MapSet \"a\" \"b\" (scratch.Get \"a\") }}{{ scratch.MapSet \"a\" \"c\" (scratch.Get \"a\") "
                "}}{{ scratch.Get \"a\" | toJSON }}",
                "{{ scratch.MapSet \"a\" \"b\" 1 }}{{ scratch.MapSet \"a\" \"c\" (scratch.Get \"a\") }}{{ scratch.Get "
                "\"a\" }}",
                "{{ scratch.MapSet \"a\" \"b\" 1 }}{{ scratch.MapSet \"a\" \"c\" (scratch.Get \"a\") }}{{ scratch.Get "
                "\"a\" | toYAML }}",
                "{{ scratch.MapSet \"a\" \"b\" 1 }}{{ scratch.MapSet \"a\" \"c\" (scratch.Get \"a\") }}{{ scratch.Get "
                "\"a\" | toTOML }}",
        };

        (void)state;
        for (size_t i = 0; i < array_len(greedy); i++) {
                struct world w = {.data = "{}"};
                cleanup_free char *got = NULL;
                int r = execute(&w, greedy[i], NULL, &got);

                if (r != -EMSGSIZE)
                        fail_msg("%s ends with %d: %.200s", greedy[i], r, got);
                done(&w);
        }
}

static void nesting_has_an_end(void **state)
{
        static const char *const openers[] = {"{{ if 1 }}", "("};

        (void)state;
        for (size_t i = 0; i < array_len(openers); i++) {
                struct world w = {.data = "{}"};
                cleanup_buf struct buf b = BUF_INIT;
                cleanup_free char *got = NULL;

                buf_str(&b, i == 1 ? "{{ " : "");
                for (int depth = 0; depth < 50000; depth++)
                        buf_str(&b, openers[i]);
                assert_int_equal(execute(&w, b.data, NULL, &got), -EBADMSG);
                assert_non_null(strstr(got, "nest deeper than 200"));
        }
}

static void loopback_addresses_do_not_count(void **state)
{
        char text[64] = "x";

        (void)state;
        assert_int_equal(template_address(NULL, "GetInterfaceIP", "lo", text, sizeof(text)), 0);
        assert_string_equal(text, "");
        assert_int_equal(template_address(NULL, "GetPrivateIP", "", text, sizeof(text)), 0);
        assert_int_equal(template_address(NULL, "GetInterfaceIP", "", text, sizeof(text)), -EINVAL);
        assert_int_equal(template_address(NULL, "GetAllInterfaces", "", text, sizeof(text)), -EINVAL);
}

/* Execution leaves nothing of a secret behind: neither in freed memory nor on the stack. */
static void secrets_are_wiped(void **state)
{
        static const char text[] =
                "{{ with secret \"d\" }}{{ $v := .Data.v }}{{ $v | toUpper }}{{ $v | toJSON }}{{ $v | toYAML }}{{ "
                ".Data | toTOML }}"
                "{{ printf \"%40s%q%x\" $v $v $v }}{{ $v | base64Encode | base64Decode }}{{ .Data }}{{ split \"\" $v "
                "}}{{ $v | html }}"
                "{{ $v | sha256Hex }}{{ scratch.Set \"a\" $v }}{{ .Data | toJSON | parseJSON }}{{ end }}";
        const struct template_world world = {.context = NULL, .answer = answer};
        struct template_findings f;
        struct template *t =
                template_parse(&(struct template_source){.name = "t", .text = text, .len = sizeof(text) - 1}, &f);
        char *data = mem_new(128), *error = NULL;
        struct world w = {.data = data};
        struct template_world with_data = world;
        struct secret *out = NULL;
        int r;

        (void)state;
        with_data.context = &w;
        strcpy(data, "{\"v\":\"");
        memscan_fill(7, data + 6);
        strcpy(data + 6 + MEMSCAN_LEN, "\"}");
        r = template_execute(t, &with_data, NULL, &out, &error);
        assert_int_equal(r, 0);
        secret_free(out);
        secret_wipe(data, 128);
        assert_int_equal(memscan_count(7), 0);
        mem_free(data);
        template_free(t);
        done(&w);
}

int main(void)
{
        const struct CMUnitTest tests[] = {
                cmocka_unit_test(expressions_give_what_the_reference_gives),
                cmocka_unit_test(a_moment_in_any_layout),
                cmocka_unit_test(numbers_of_a_secret_stay_text),
                cmocka_unit_test(a_value_is_never_evaluated),
                cmocka_unit_test(bao_and_vault_variables_stand_for_each_other),
                cmocka_unit_test(a_write_may_have_no_answer),
                cmocka_unit_test(certificates_end_with_a_line_end),
                cmocka_unit_test(faults_of_a_text_name_their_place),
                cmocka_unit_test(each_unknown_function_is_found),
                cmocka_unit_test(a_text_tells_what_it_calls),
                cmocka_unit_test(a_denied_function_fails_when_it_is_reached),
                cmocka_unit_test(errors_name_all_but_the_value),
                cmocka_unit_test(a_missing_key_is_named_with_its_path),
                cmocka_unit_test(a_parameter_is_shown_without_its_value),
                cmocka_unit_test(a_pass_asks_for_all_that_it_can_reach),
                cmocka_unit_test(what_will_never_be_there_ends_the_pass),
                cmocka_unit_test(files_are_written_at_the_end_and_in_order),
                cmocka_unit_test(whatever_a_text_wants_has_an_end),
                cmocka_unit_test(nesting_has_an_end),
                cmocka_unit_test(loopback_addresses_do_not_count),
                cmocka_unit_test(secrets_are_wiped),
        };

        json_setup();
        return cmocka_run_group_tests(tests, NULL, NULL);
}
