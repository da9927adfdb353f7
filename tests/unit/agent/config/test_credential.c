/* tests/unit/agent/config/test_credential.c: what is read from a file as a credential, and what cannot be one. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <cmocka.h>

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "agent/config/credential.h"
#include "common/mem.h"
#include "common/secret.h"

static int read_as(enum credential_kind kind, const char *bytes, size_t len, struct secret **ret_value,
                   char **ret_error)
{
        char path[] = "/tmp/test-credential.XXXXXX";
        int fd = mkstemp(path), r;

        assert_true(fd >= 0);
        assert_int_equal(write(fd, bytes, len), len);
        close(fd);
        r = credential_read(path, kind, ret_value, ret_error);
        unlink(path);
        return r;
}

static int read_back(const char *bytes, size_t len, struct secret **ret_value)
{
        return read_as(CREDENTIAL_TOKEN, bytes, len, ret_value, NULL);
}

static void password_loses_only_its_line_end(void **state)
{
        static const char *const cases[][2] = {{"pw \n", "pw "},
                                               {" pw\r\n", " pw"},
                                               {"pw\t\r", "pw\t"},
                                               {"pw\xc2\xa0\n\n", "pw\xc2\xa0"},
                                               {"pw\xe2\x80\x99", "pw\xe2\x80\x99"}};

        (void)state;
        for (size_t i = 0; i < array_len(cases); i++) {
                cleanup_secret struct secret *value = NULL;

                assert_int_equal(read_as(CREDENTIAL_PASSWORD, cases[i][0], strlen(cases[i][0]), &value, NULL), 0);
                assert_string_equal(secret_bytes(value), cases[i][1]);
        }
}

static void blanks_around_it_are_no_part(void **state)
{
        static const char *const files[] = {
                "\xef\xbb\xbfhvs.x\r\n", "hvs.x",           "hvs.x\n",
                " \t\r\nhvs.x \r\n\n",   "hvs.x\xc2\xa0\n", "\xe2\x80\xafhvs.x\xe3\x80\x80"};

        (void)state;
        for (size_t i = 0; i < sizeof(files) / sizeof(files[0]); i++) {
                cleanup_secret struct secret *value = NULL;

                assert_int_equal(read_back(files[i], strlen(files[i]), &value), 0);
                assert_int_equal(secret_len(value), 5);
                assert_memory_equal(secret_bytes(value), "hvs.x", 5);
        }
}

/* An id or a password that people chose may hold any letter, and blanks. */
static void any_letter_that_can_be_seen_may_stand_in_it(void **state)
{
        static const char text[] = "r\xc3\xb4le n\xc2\xb0 1 \xe2\x82\xac \xf0\x9f\x98\x80";
        cleanup_secret struct secret *value = NULL;

        (void)state;
        assert_int_equal(read_back(text, sizeof(text) - 1, &value), 0);
        assert_int_equal(secret_len(value), sizeof(text) - 1);
}

#define FILE_OF(text) text, sizeof(text) - 1

/* Vault would count each as a wrong login, on the way to its lock-out. */
static void what_cannot_be_one_is_named(void **state)
{
        static const struct {
                const char *bytes;
                size_t len;
                const char *said;
        } cases[] = {
                {FILE_OF(""), "empty"},
                {FILE_OF(" \n"), "empty"},
                {FILE_OF("\xef\xbb\xbf\n"), "empty"},
                {FILE_OF("\xff\xfeh\0v\0s\0"), "not UTF-8 text"},
                {FILE_OF("\xfe\xff\0h\0v\0s"), "not UTF-8 text"},
                {FILE_OF("h\0v\0s\0"), "not UTF-8 text (a NUL byte at line 1, column 2)"},
                {FILE_OF("hvs\0"), "a NUL"},
                {FILE_OF("\n \xe2\x80\x9chvs.x\xe2\x80\x9d"), "a curly quote at line 2, column 2"},
                {FILE_OF("hvs\xc2\xa0.x"), "a no-break space at line 1, column 4"},
                {FILE_OF("one\ntwo"), "a line break"},
                {FILE_OF("a\x1b[0m"), "control character"},
                {FILE_OF("a\x7f"), "control character"},
                {FILE_OF("caf\xe9"), "not UTF-8"},
                {FILE_OF("a\xc2\x85"), "a line break"}, /* U+0085: a line end of other systems */
                {FILE_OF("hvs.x\xe2\x80\x8b"),
                 "a zero-width space at line 1, column 6"}, /* U+200B: copied from a web page */
                {FILE_OF("\xe2\x80\xaahvs.x\xe2\x80\xac"),
                 "text direction mark"}, /* U+202A, U+202C: marks of direction */
                {FILE_OF("hvs\xef\xbb\xbf.x"), "a byte order mark at line 1, column 4"}, /* U+FEFF: two files in one */
        };

        (void)state;
        for (size_t i = 0; i < sizeof(cases) / sizeof(cases[0]); i++) {
                struct secret *value = NULL;
                cleanup_free char *error = NULL;
                int r = read_as(CREDENTIAL_TOKEN, cases[i].bytes, cases[i].len, &value, &error);

                if (r == 0 || !strstr(error, cases[i].said))
                        fail_msg("case %zu: %d, %s", i, r, r == 0 ? "accepted" : error);
                assert_null(value);
        }
}

int main(void)
{
        const struct CMUnitTest tests[] = {
                cmocka_unit_test(password_loses_only_its_line_end),
                cmocka_unit_test(blanks_around_it_are_no_part),
                cmocka_unit_test(any_letter_that_can_be_seen_may_stand_in_it),
                cmocka_unit_test(what_cannot_be_one_is_named),
        };

        return cmocka_run_group_tests(tests, NULL, NULL);
}
