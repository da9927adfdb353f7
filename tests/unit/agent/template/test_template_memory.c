/* tests/unit/agent/template/test_template_memory.c: an execution frees unreachable values and keeps every value that is still in use. */
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <setjmp.h>
#include <cmocka.h>

#include <string.h>
#include <time.h>

#include "agent/template/template.h"
#include "common/buf.h"
#include "common/mem.h"
#include "common/secret.h"

/*
 * "gc" prints nothing and allocates enough to force a collection. FRESH(c) is a string that ends in c and has an arena block of its
 * own, so it is wiped if the collector misses it.
 */
#define DEFINE_GC "{{define `gc`}}{{range loop 12}}{{$g := printf `%300000s` ``}}{{end}}{{end}}"
#define GC        "{{template `gc`}}"
#define FRESH(c)  "(printf `%5000s` `" c "`)"

static int answer(void *context, const struct template_ask *ask, struct template_reply *ret, char **ret_error)
{
        (void)context;
        (void)ask;
        (void)ret_error;
        ret->data = "{\"k\":\"value\",\"l\":[\"x\",{\"y\":1}]}";
        ret->data_len = strlen(ret->data);
        ret->lease_id = "lease";
        return 1;
}

static int write_file(void *context, const struct template_write *w, char **ret_error)
{
        (void)ret_error;
        buf_str(context, w->path);
        buf_add(context, w->bytes, w->len);
        return 0;
}

/* Compare what the template writes to files, followed by its output. Spaces are ignored. */
static void assert_renders(const char *body, const char *expected)
{
        cleanup_free char *text = mem_printf("%s%s", DEFINE_GC, body), *error = NULL;
        cleanup_buf struct buf all = BUF_INIT, visible = BUF_INIT;
        const struct template_world world = {.context = &all, .answer = answer, .write = write_file};
        struct template_findings findings;
        struct template *t =
                template_parse(&(struct template_source){.name = "t", .text = text, .len = strlen(text)}, &findings);
        cleanup_secret struct secret *output = NULL;

        assert_non_null(t);
        if (template_execute(t, &world, NULL, &output, &error) != 0)
                fail_msg("%s: %s", body, error);
        buf_add(&all, secret_bytes(output), secret_len(output));
        for (size_t i = 0; i < all.len; i++)
                if (all.data[i] != ' ')
                        buf_char(&visible, all.data[i]);
        if (visible.len != strlen(expected) || strcmp(buf_text(&visible), expected) != 0)
                fail_msg("%s gives \"%.80s\" (%zu bytes), not \"%s\"", body, buf_text(&visible), visible.len, expected);
        template_free(t);
}

static void stored_values_survive_a_collection(void **state)
{
        (void)state;
        assert_renders("{{$a := " FRESH("a") "}}" GC "{{$a}}", "a");
        assert_renders("{{$a := slice " FRESH("a") " 4999}}" GC "{{$a}}", "a");
        assert_renders("{{$l := split `,` (print `a` " FRESH(",b") ")}}" GC "{{$l}}", "[ab]");
        assert_renders("{{scratch.MapSet `m` " FRESH("k") " " FRESH("v") "}}" GC "{{scratch.Get `m`}}", "map[k:v]");
        assert_renders("{{(secret `p`).LeaseID}}" GC "{{(secret `p`).Data}}", "leasemap[k:valuel:[xmap[y:1]]]");
        assert_renders("{{writeToFile " FRESH("p") " `` `` `0600` " FRESH("w") "}}" GC, "pw");
        assert_renders("{{" FRESH("o") "}}" GC "!", "o!");
}

static void values_of_unfinished_expressions_survive_a_collection(void **state)
{
        (void)state;
        assert_renders("{{with " FRESH("a") "}}" GC "{{.}}{{end}}", "a");
        assert_renders("{{range split `,` (print `a,` " FRESH("b") ")}}" GC "{{.}}{{end}}", "ab");
        assert_renders("{{print " FRESH("a") " (executeTemplate `gc`)}}", "a");
        assert_renders("{{" FRESH("a") " | print (executeTemplate `gc`)}}", "a");
        assert_renders("{{" FRESH("o") "}}{{executeTemplate `gc`}}!", "o!");
        assert_renders("{{define `d`}}{{$ = 0}}" GC "{{.}}{{end}}{{template `d` " FRESH("a") "}}", "a");
}

static void a_map_that_contains_itself_is_collected_safely(void **state)
{
        (void)state;
        assert_renders("{{scratch.MapSet `m` `v` " FRESH("a") "}}{{scratch.MapSet `m` `m` (scratch.Get `m`)}}" GC
                                                              "{{(scratch.Get `m`).m.m.v}}",
                       "a");
}

static int answer_with_buf(void *context, const struct template_ask *ask, struct template_reply *ret, char **ret_error)
{
        const struct buf *json = context;

        (void)ask;
        (void)ret_error;
        ret->data = json->data;
        ret->data_len = json->len;
        return 1;
}

/* A release build renders this well within the default limit on CPU time. AddressSanitizer makes it several times slower. */
#ifdef __SANITIZE_ADDRESS__
#define LARGE_SECRET_CPU_MSEC 60000
#else
#define LARGE_SECRET_CPU_MSEC 0
#endif

static void a_secret_of_20_mib_is_rendered(void **state)
{
        static const char text[] = "{{(secret `p`).Data.v}}!";
        const size_t lines = (size_t)20 * 1024;
        const struct template_options options = {.cpu_limit_msec = LARGE_SECRET_CPU_MSEC};
        cleanup_buf struct buf json = BUF_INIT;
        const struct template_world world = {.context = &json, .answer = answer_with_buf};
        struct template_findings findings;
        struct template *t =
                template_parse(&(struct template_source){.name = "t", .text = text, .len = strlen(text)}, &findings);
        cleanup_secret struct secret *output = NULL;
        cleanup_free char *error = NULL;

        (void)state;
        buf_str(&json, "{\"v\":\"");
        for (size_t i = 0; i < lines; i++)
                buf_printf(&json, "%1023zu\\n", i);
        buf_str(&json, "\"}");
        assert_int_equal(template_execute(t, &world, &options, &output, &error), 0);
        assert_int_equal(secret_len(output), lines * 1024 + 1);
        assert_string_equal(secret_bytes(output) + lines * 1024 - 7, " 20479\n!");
        template_free(t);
}

static int answer_slowly(void *context, const struct template_ask *ask, struct template_reply *ret, char **ret_error)
{
        clock_t until = clock() + CLOCKS_PER_SEC * 8 / 10;

        while (clock() < until)
                continue;
        return answer(context, ask, ret, ret_error);
}

/* The agent saves its state when it first hands out a version, which takes this long for a very large secret. */
static void one_slow_response_does_not_use_up_the_time_limit(void **state)
{
        static const char text[] = "{{(secret `p`).Data.k}}";
        const struct template_world world = {.answer = answer_slowly};
        struct template_findings findings;
        struct template *t =
                template_parse(&(struct template_source){.name = "t", .text = text, .len = strlen(text)}, &findings);
        cleanup_secret struct secret *output = NULL;
        cleanup_free char *error = NULL;

        (void)state;
        assert_int_equal(template_execute(t, &world, NULL, &output, &error), 0);
        assert_string_equal(secret_bytes(output), "value");
        template_free(t);
}

int main(void)
{
        const struct CMUnitTest tests[] = {
                cmocka_unit_test(stored_values_survive_a_collection),
                cmocka_unit_test(values_of_unfinished_expressions_survive_a_collection),
                cmocka_unit_test(a_map_that_contains_itself_is_collected_safely),
                cmocka_unit_test(a_secret_of_20_mib_is_rendered),
                cmocka_unit_test(one_slow_response_does_not_use_up_the_time_limit),
        };

        return cmocka_run_group_tests(tests, NULL, NULL);
}
