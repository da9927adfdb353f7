/* tests/unit/common/client/test_lk_members.c: a JSON object taken apart: texts as they stood there, strings decoded, damage refused. */
#include <errno.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "common/client/lk_members.h"
#include "common/mem.h"

static const struct lk_member *read_one(struct lk_members *m, const char *json)
{
        assert_int_equal(lk_members_read(m, json, strlen(json)), 0);
        return lk_members_find(m, "a");
}

static void scalars_and_containers_stay_as_they_stood(void **state)
{
        static const char *const texts[] = {"0.10",
                                            "1e3",
                                            "-0",
                                            "18446744073709551616",
                                            "true",
                                            "[1, {\"x\": \"]\"}]",
                                            "{}",
                                            "[]",
                                            "5346.2346577999997",
                                            "{\"a\":[\"\\\"\",2]}"};

        (void)state;
        for (size_t i = 0; i < array_len(texts); i++) {
                cleanup_free char *json = mem_printf("{ \"x\":1 ,\"a\" : %s\n, \"y\":\"z\"}", texts[i]);
                struct lk_members m;
                const struct lk_member *a = read_one(&m, json);

                assert_int_equal(a->kind, LK_MEMBER_OTHER);
                assert_string_equal(a->text, texts[i]);
                assert_int_equal(a->len, strlen(texts[i]));
                assert_string_equal(lk_members_find(&m, "y")->text, "z");
                lk_members_done(&m);
        }
}

static void strings_are_decoded(void **state)
{
        static const char *const rows[][2] = {
                {"\"\"", ""},
                {"\"plain\"", "plain"},
                {"\"\\\"\\\\\\/\\b\\f\\n\\r\\t\"", "\"\\/\b\f\n\r\t"},
                {"\"\\u003c\\u00e9\\u20ac\"", "<\xc3\xa9\xe2\x82\xac"},
                {"\"\\ud83d\\ude00!\"", "\xf0\x9f\x98\x80!"},
                {"\"\xf0\x9f\x98\x80\"", "\xf0\x9f\x98\x80"},
                {"\"\\ud83d\"", "\xef\xbf\xbd"},
                {"\"\\ud83d\\u0041\"", "\xef\xbf\xbd"
                                       "A"},
                {"\"\\ude00x\"", "\xef\xbf\xbdx"},
        };

        (void)state;
        for (size_t i = 0; i < array_len(rows); i++) {
                cleanup_free char *json = mem_printf("{\"a\":%s}", rows[i][0]);
                struct lk_members m;
                const struct lk_member *a = read_one(&m, json);

                assert_int_equal(a->kind, LK_MEMBER_STRING);
                assert_string_equal(a->text, rows[i][1]);
                lk_members_done(&m);
        }
}

static void a_nul_shows_in_the_length(void **state)
{
        struct lk_members m;
        const struct lk_member *a = read_one(&m, "{\"a\":\"x\\u0000y\"}");

        (void)state;
        assert_int_equal(a->len, 3);
        assert_memory_equal(a->text, "x\0y", 4);
        lk_members_done(&m);
}

static void null_and_absent_and_ambiguous_are_told_apart(void **state)
{
        struct lk_members m;

        (void)state;
        assert_int_equal(read_one(&m, "{\"a\":null}")->kind, LK_MEMBER_NULL);
        lk_members_done(&m);
        assert_null(read_one(&m, "{}"));
        lk_members_done(&m);
        assert_null(read_one(&m, "{\"a\":1,\"a\":2}"));
        lk_members_done(&m);
}

static void what_is_no_object_is_refused(void **state)
{
        static const char *const wrong[] = {"",
                                            " ",
                                            "[]",
                                            "1",
                                            "{",
                                            "{\"a\"}",
                                            "{\"a\":}",
                                            "{\"a\":1",
                                            "{\"a\":1,}",
                                            "{a:1}",
                                            "{\"a\":1}x",
                                            "{\"a\":1}}",
                                            "{\"a\":\"x}",
                                            "{\"a\":\"\\x\"}",
                                            "{\"a\":\"\\u12\"}",
                                            "{\"a\":\"\n\"}",
                                            "{\"a\":[1}",
                                            "{\"a\":[",
                                            "{\"a\":\"\\",
                                            "{\"a\":1 2}",
                                            "{,}",
                                            "{\"a\" 1}"};
        struct lk_members m;

        (void)state;
        for (size_t i = 0; i < array_len(wrong); i++) {
                if (lk_members_read(&m, wrong[i], strlen(wrong[i])) != -EPROTO)
                        fail_msg("taken: %s", wrong[i]);
                assert_null(m.bytes);
        }
}

/* Without recursion: what the agent lets through is passed on, however deep. */
static void nesting_has_no_bound(void **state)
{
        const size_t depth = 100000;
        char *json = malloc(2 * depth + 16);
        struct lk_members m;

        (void)state;
        strcpy(json, "{\"a\":");
        memset(json + 5, '[', depth);
        memset(json + 5 + depth, ']', depth);
        json[5 + 2 * depth] = '}';
        assert_int_equal(lk_members_read(&m, json, 2 * depth + 6), 0);
        assert_int_equal(lk_members_find(&m, "a")->len, 2 * depth);
        lk_members_done(&m);
        assert_int_equal(lk_members_read(&m, json, depth), -EPROTO);
        free(json);
}

int main(void)
{
        const struct CMUnitTest tests[] = {
                cmocka_unit_test(scalars_and_containers_stay_as_they_stood),
                cmocka_unit_test(strings_are_decoded),
                cmocka_unit_test(a_nul_shows_in_the_length),
                cmocka_unit_test(null_and_absent_and_ambiguous_are_told_apart),
                cmocka_unit_test(what_is_no_object_is_refused),
                cmocka_unit_test(nesting_has_no_bound),
        };

        return cmocka_run_group_tests(tests, NULL, NULL);
}
