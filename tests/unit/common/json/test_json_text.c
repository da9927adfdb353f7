/* tests/unit/common/json/test_json_text.c: what common/json/json_text.h promises. */
#include "common/json/json_text.h"
#include "common/mem.h"
#include "common/secret.h"

#include <errno.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

static struct json_text read_good(const char *text)
{
        struct json_text v = {0};
        char error[160] = "";

        if (json_text_read(text, strlen(text), &v, error, sizeof(error)) < 0)
                fail_msg("%s: %s", text, error);
        return v;
}

static void assert_compact(const char *text, const char *wanted)
{
        cleanup_secret struct secret *out = secret_new(1000);

        assert_int_equal(json_text_compact(read_good(text), out), 0);
        assert_string_equal(secret_bytes(out), wanted);
}

static void what_is_no_json_is_refused_with_its_place(void **state)
{
        static const struct {
                const char *text, *error;
        } bad[] = {
                {"", "line 1, column 1: expected a value"},
                {" \n", "line 2, column 1: expected a value"},
                {"{", "line 1, column 2: a member's name is missing"},
                {"{\"a\":1,}", "line 1, column 8: a member's name is missing"},
                {"{\"a\" 1}", "line 1, column 6: a colon is missing"},
                {"{\"a\":}", "line 1, column 6: expected a value"},
                {"{\"a\":1 \"b\":2}", "line 1, column 8: a comma or } is missing"},
                {"[1 2]", "line 1, column 4: a comma or ] is missing"},
                {"[1,]", "line 1, column 4: expected a value"},
                {"[1}", "line 1, column 3: a comma or ] is missing"},
                {"{} x", "line 1, column 4: unexpected text after the value"},
                {"{}\n{}", "line 2, column 1: unexpected text after the value"},
                {"01", "line 1, column 2: a number begins with 0"},
                {"-", "line 1, column 2: a digit is missing"},
                {"+1", "line 1, column 1: expected a value"},
                {".5", "line 1, column 1: expected a value"},
                {"1.", "line 1, column 3: a digit is missing"},
                {"1e", "line 1, column 3: a digit is missing"},
                {"1e+", "line 1, column 4: a digit is missing"},
                {"NaN", "line 1, column 1: expected a value"},
                {"nul", "line 1, column 1: expected a value"},
                {"trues", "line 1, column 5: unexpected text after the value"},
                {"'a'", "line 1, column 1: expected a value"},
                {"\"a", "line 1, column 3: unterminated string"},
                {"\"a\\", "line 1, column 4: invalid escape sequence"},
                {"\"\\x\"", "line 1, column 3: invalid escape sequence"},
                {"\"\\u12g4\"", "line 1, column 6: \\u must be followed by four hexadecimal digits"},
                {"\"a\tb\"", "line 1, column 3: a control character in a string"},
                {"\"\xff\"", "line 1, column 2: invalid UTF-8"},
                {"\"\xed\xa0\x80\"", "line 1, column 2: invalid UTF-8"},
                {"\xef\xbb\xbf{}", "line 1, column 1: expected a value"},
        };

        (void)state;
        for (size_t i = 0; i < array_len(bad); i++) {
                struct json_text v = {0};
                char error[160] = "";

                assert_int_equal(json_text_read(bad[i].text, strlen(bad[i].text), &v, error, sizeof(error)), -EBADMSG);
                assert_string_equal(error, bad[i].error);
                assert_int_equal(v.kind, JSON_TEXT_NOTHING);
        }
}

static void a_nul_is_no_end_of_the_text(void **state)
{
        struct json_text v;
        char error[80];

        (void)state;
        assert_int_equal(json_text_read("{}\0{}", 5, &v, error, sizeof(error)), -EBADMSG);
        assert_int_equal(json_text_read("\"a\0b\"", 5, &v, error, sizeof(error)), -EBADMSG);
        assert_int_equal(json_text_read("[1\0]", 4, &v, error, sizeof(error)), -EBADMSG);
        assert_int_equal(json_text_read("1 ", 1, &v, error, sizeof(error)), 0);
}

static void nested_as_deep_as_allowed_and_no_deeper(void **state)
{
        char text[2 * JSON_TEXT_DEPTH_MAX + 3], error[80];
        struct json_text v;
        json_t *tree;

        (void)state;
        memset(text, '[', JSON_TEXT_DEPTH_MAX + 1);
        memset(text + JSON_TEXT_DEPTH_MAX + 1, ']', JSON_TEXT_DEPTH_MAX + 1);
        assert_int_equal(json_text_read(text, 2 * JSON_TEXT_DEPTH_MAX + 2, &v, error, sizeof(error)), -EBADMSG);
        assert_string_equal(error, "line 1, column 1025: nested too deep");
        assert_int_equal(json_text_read(text + 1, 2 * JSON_TEXT_DEPTH_MAX, &v, error, sizeof(error)), 0);
        tree = json_text_tree(v);
        assert_non_null(tree);
        json_decref(tree);
}

static void what_passes_through_is_not_touched(void **state)
{
        static const char *const same[] = {
                "{\"a\":0.1,\"rate\":5346.2346578,\"d\":1e3}",
                "{\"z\":1,\"a\":2,\"m\":{\"y\":1.10,\"b\":1E+2}}",
                "[18446744073709551616,-0,-0.0,1e999,123456789012345678901234567890.5]",
                "\"\\u0000 \\/ \\u00e9 \\ud83d\\ude00 \\ud800 \xc3\xa9\"",
                "{\"a\":1,\"a\":2,\"\":null}",
                "[]",
                "{}",
                "0",
                "true",
        };

        (void)state;
        for (size_t i = 0; i < array_len(same); i++)
                assert_compact(same[i], same[i]);
        assert_compact(" {\r\n\t\"a b\" : [ 1 , 2.50 ] , \"c\\\" \" : { } }\n", "{\"a b\":[1,2.50],\"c\\\" \":{}}");
}

static void a_value_longer_than_its_place_is_refused(void **state)
{
        cleanup_secret struct secret *out = secret_new(5);

        (void)state;
        assert_int_equal(json_text_compact(read_good("[1,2,3]"), out), -EMSGSIZE);
        secret_reset(out);
        assert_int_equal(json_text_string(read_good("\"abcdef\""), out), -EMSGSIZE);
        assert_int_equal(json_text_string(read_good("1"), out), -EINVAL);
}

static void members_and_items_come_in_their_order(void **state)
{
        struct json_text v = read_good(" {\"b\" : [ true , false, null ], \"a\":{\"x\":{}}, \"b\":\"last\" } ");
        struct json_text name, value, item, unused;
        const char *pos = NULL, *item_pos = NULL;

        (void)state;
        assert_int_equal(v.kind, JSON_TEXT_OBJECT);
        assert_true(json_text_next(v, &pos, &name, &value));
        assert_true(json_text_is(name, "b"));
        assert_int_equal(value.kind, JSON_TEXT_LIST);
        assert_true(json_text_next(value, &item_pos, &unused, &item));
        assert_int_equal(item.kind, JSON_TEXT_TRUE);
        assert_true(json_text_next(value, &item_pos, &unused, &item));
        assert_int_equal(item.kind, JSON_TEXT_FALSE);
        assert_true(json_text_next(value, &item_pos, &unused, &item));
        assert_int_equal(item.kind, JSON_TEXT_NULL);
        assert_false(json_text_next(value, &item_pos, &unused, &item));
        assert_true(json_text_next(v, &pos, &name, &value));
        assert_int_equal(value.kind, JSON_TEXT_OBJECT);
        assert_int_equal(value.len, strlen("{\"x\":{}}"));
        assert_true(json_text_next(v, &pos, &name, &value));
        assert_false(json_text_next(v, &pos, &name, &value));
        assert_true(json_text_find(v, "b", &value));
        assert_true(json_text_is(value, "last"));
        assert_false(json_text_find(v, "c", &value));
        pos = NULL;
        assert_false(json_text_next(read_good("{}"), &pos, &name, &value));
        assert_false(json_text_next(read_good("[ ]"), &pos, &name, &value));
        assert_false(json_text_next(read_good("\"a\""), &pos, &name, &value));
}

static void strings_are_decoded(void **state)
{
        static const struct {
                const char *text, *wanted;
                size_t len;
        } cases[] = {
                {"\"\"", "", 0},
                {"\"\\\"\\\\\\/\\b\\f\\n\\r\\t\"", "\"\\/\b\f\n\r\t", 8},
                {"\"a\\u0000b\"", "a\0b", 3},
                {"\"\\u00e9\\u20AC\"", "\xc3\xa9\xe2\x82\xac", 5},
                {"\"\\uD83D\\uDE00\"", "\xf0\x9f\x98\x80", 4},
                {"\"\\ud800\"", "\xef\xbf\xbd", 3},
                {"\"\\ude00x\"", "\xef\xbf\xbdx", 4},
                {"\"\\ud800\\u0041\"",
                 "\xef\xbf\xbd"
                 "A",
                 4},
                {"\"\\ud800\\ud83d\\ude00\"", "\xef\xbf\xbd\xf0\x9f\x98\x80", 7},
        };

        (void)state;
        for (size_t i = 0; i < array_len(cases); i++) {
                cleanup_secret struct secret *out = secret_new(100);
                cleanup_json json_t *tree = json_text_tree(read_good(cases[i].text));

                assert_int_equal(json_text_string(read_good(cases[i].text), out), 0);
                assert_int_equal(secret_len(out), cases[i].len);
                assert_memory_equal(cases[i].len ? secret_bytes(out) : "", cases[i].wanted, cases[i].len);
                assert_int_equal(json_string_length(tree), cases[i].len);
        }
        assert_true(json_text_is(read_good("\"\\u0061\\/\""), "a/"));
        assert_false(json_text_is(read_good("\"a\\u0000\""), "a"));
        assert_true(json_text_is(read_good("\"\""), ""));
        assert_false(json_text_is(read_good("1"), "1"));
}

static void a_tree_holds_what_c_can_hold(void **state)
{
        cleanup_json json_t *tree = json_text_tree(read_good(
                "{\"i\":-9223372036854775808,\"big\":18446744073709551616,\"r\":1.5,\"huge\":-1e999,\"zero\":-0,"
                "\"t\":true,\"f\":false,\"n\":null,\"l\":[1,[],{}],\"\":\"\"}"));

        (void)state;
        assert_int_equal(json_object_size(tree), 10);
        assert_true(json_integer_value(json_object_get(tree, "i")) == INT64_MIN);
        assert_true(json_real_value(json_object_get(tree, "big")) == 18446744073709551616.0);
        assert_true(json_real_value(json_object_get(tree, "r")) == 1.5);
        assert_true(json_real_value(json_object_get(tree, "huge")) < -1e308);
        assert_int_equal(json_integer_value(json_object_get(tree, "zero")), 0);
        assert_true(json_is_true(json_object_get(tree, "t")) && json_is_false(json_object_get(tree, "f")));
        assert_true(json_is_null(json_object_get(tree, "n")));
        assert_int_equal(json_array_size(json_object_get(tree, "l")), 3);
        assert_string_equal(json_str(tree, ""), "");
}

static void a_tree_has_no_name_twice(void **state)
{
        (void)state;
        assert_null(json_text_tree(read_good("{\"a\":1,\"\\u0061\":2}")));
        assert_null(json_text_tree(read_good("[{\"b\":[{\"a\":1,\"a\":1}]}]")));
        assert_null(json_text_tree((struct json_text){0}));
}

int main(void)
{
        const struct CMUnitTest tests[] = {
                cmocka_unit_test(what_is_no_json_is_refused_with_its_place),
                cmocka_unit_test(a_nul_is_no_end_of_the_text),
                cmocka_unit_test(nested_as_deep_as_allowed_and_no_deeper),
                cmocka_unit_test(what_passes_through_is_not_touched),
                cmocka_unit_test(a_value_longer_than_its_place_is_refused),
                cmocka_unit_test(members_and_items_come_in_their_order),
                cmocka_unit_test(strings_are_decoded),
                cmocka_unit_test(a_tree_holds_what_c_can_hold),
                cmocka_unit_test(a_tree_has_no_name_twice),
        };

        json_setup();
        return cmocka_run_group_tests(tests, NULL, NULL);
}
