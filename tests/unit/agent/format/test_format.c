/* tests/unit/agent/format/test_format.c: what is written for a secret, read back by the programs that it is written for. */
#include <errno.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include <cmocka.h>

#include "agent/format/format.h"
#include "common/fs/fs.h"
#include "common/json/json.h"
#include "common/mem.h"
#include "common/secret.h"

/* Each printable byte of ASCII, quotes where they hurt, and characters of two, three and four bytes. */
#define PRINTABLE                                                                                                      \
        " !\"#$%&'()*+,-./0123456789:;<=>?@ABCDEFGHIJKLMNOPQRSTUVWXYZ[\\]^_`abcdefghijklmnopqrstuvwxyz{|}~ $HOME "     \
        "`id` \\n \\\\ '' \"\" \xc3\xa4 \xe2\x82\xac \xf0\x9f\x94\x91"

static char folder[] = "/dev/shm/leasekeeper-test-XXXXXX"; /* a tmpfs, as on every Linux */
static const struct format_settings none;

static int set_up(void **state)
{
        (void)state;
        json_setup();
        return mkdtemp(folder) ? 0 : -1;
}

static int tear_down(void **state)
{
        cleanup_free char *command = mem_printf("rm -r %s", folder);

        (void)state;
        return system(command);
}

/* Return: new; NULL: refused, with ret_error (new) */
static struct secret *build(const struct format *f, const struct format_settings *settings, const char *data,
                            char **ret_error)
{
        cleanup_secret struct secret *in = secret_new_from(data, strlen(data));
        struct formatted out;
        struct secret *text;

        if (format_build(f, in, settings, &out, ret_error) < 0)
                return NULL;
        assert_int_equal(out.len, 1);
        text = secret_new_from(secret_bytes(out.files[0].text), secret_len(out.files[0].text));
        formatted_done(&out);
        return text;
}

static void assert_refused(const struct format *f, const struct format_settings *settings, const char *data,
                           const char *why)
{
        char *error = NULL;

        assert_null(build(f, settings, data, &error));
        assert_non_null(strstr(error, why));
        mem_free(error);
}

static void assert_built(const struct format *f, const char *data, const char *expected)
{
        char *error = NULL;
        cleanup_secret struct secret *text = build(f, &none, data, &error);

        assert_string_equal(secret_bytes(text), expected);
}

static void write_file(const char *name, const char *bytes, size_t len)
{
        const struct fs_owner owner = {.uid = (uid_t)-1, .gid = (gid_t)-1, .mode = 0600};
        cleanup_free char *path = mem_printf("%s/%s", folder, name);

        assert_int_equal(fs_write_whole(path, bytes, len, &owner), 0);
}

/* command: run in the folder. Return: new: what it says */
static char *say(const char *command)
{
        cleanup_free char *whole = mem_printf("cd %s && { %s\n} > said", folder, command),
                          *path = mem_printf("%s/said", folder);
        char *said;
        size_t len;

        assert_int_equal(system(whole), 0);
        assert_int_equal(fs_read_whole(path, 65536, &said, &len), 0);
        return said;
}

/* password: as the program that reads the file is to have it */
static void assert_read_back(const struct format *f, const struct format_settings *settings, const char *password,
                             const char *command, const char *before)
{
        cleanup_json json_t *obj = json_pack("{s:s}", "password", password);
        cleanup_free char *data = json_write(obj, false), *said = NULL,
                          *expected = mem_printf("%s%s", before, password);
        char *error = NULL;
        cleanup_secret struct secret *text = build(f, settings, data, &error);

        assert_non_null(text);
        write_file("file", secret_bytes(text), secret_len(text));
        said = say(command);
        assert_string_equal(said, expected);
}

/* --- environment files --- */

#define SOURCED "set -eu; . ./file; printf %s \"$PASSWORD\""

static void env_names_are_upper_case_and_legal(void **state)
{
        (void)state;
        assert_built(&format_env, "{\"1st\":true,\"user-name\":\"u\",\"port\":3306,\"none\":null}",
                     "_1ST=\"true\"\nUSER_NAME=\"u\"\nPORT=\"3306\"\nNONE=\"\"\n");
}

static void env_values_survive_the_shell(void **state)
{
        (void)state;
        assert_read_back(&format_env, &none, PRINTABLE, SOURCED, "");
        assert_read_back(&format_env, &none, "", SOURCED, "");
        assert_read_back(&format_env, &none, "first\n\n\tthird\\\n\"$x\"\n", SOURCED, "");
}

static void env_refuses_control_characters_and_clashes(void **state)
{
        (void)state;
        assert_refused(&format_env, &none, "{\"pem\":\"a\\rb\"}", "PEM contains a control character");
        assert_refused(&format_env, &none, "{\"pem\":\"a\\u0000b\"}", "PEM contains a control character");
        assert_refused(&format_env, &none, "{\"a-b\":\"1\",\"a_b\":\"2\"}", "two keys map to the variable A_B");
}

/* Node.js and dotenv libraries would keep the backslash of an escape. */
static void env_uses_single_quotes_instead_of_escapes(void **state)
{
        (void)state;
        assert_built(&format_env, "{\"a\":\"pa$s\",\"b\":\"`\",\"c\":\"\\\"\",\"d\":\"a\\\\b\",\"e\":\"it's\"}",
                     "A='pa$s'\nB='`'\nC='\"'\nD='a\\b'\nE=\"it's\"\n");
        assert_read_back(&format_env, &none, "$HOME `id` \"a\\b\"", SOURCED, "");
}

static void env_escapes_what_single_quotes_cannot_hold(void **state)
{
        (void)state;
        assert_built(&format_env, "{\"p\":\"pa$s`\\\\\"}", "P=\"pa\\$s\\`\\\\\"\n");
        assert_built(&format_env, "{\"a\":\"${x}\",\"b\":\"'$\",\"c\":\"a\\\\\\\\b\",\"d\":\"$\\n\"}",
                     "A=\"\\${x}\"\nB=\"'\\$\"\nC=\"a\\\\\\\\b\"\nD=\"\\$\n\"\n");
}

static void dotenv_chooses_quotes_that_need_no_escape(void **state)
{
        (void)state;
        assert_built(&format_dotenv, "{\"a\":\"\",\"b\":\"it's\\n#\",\"c\":3}", "A=\"\"\nB=\"it's\n#\"\nC=\"3\"\n");
        assert_built(&format_dotenv, "{\"a\":\"$x\",\"b\":\"`\",\"c\":\"\\\\n\",\"d\":[\"x\"]}",
                     "A='$x'\nB='`'\nC='\\n'\nD='[\"x\"]'\n");
}

static void dotenv_refuses_what_its_readers_disagree_about(void **state)
{
        static const char *const values[] = {"${A}", "a\\\\", "\\\\\\\\a", "'$",  "'\\\"",
                                             "'`",   "\\\\'", "$\\n",      "\\r", "\\u0000$"};

        (void)state;
        for (size_t i = 0; i < array_len(values); i++) {
                cleanup_free char *data = mem_printf("{\"user\":\"u\",\"password\":\"%s\"}", values[i]);

                assert_refused(&format_dotenv, &none, data, "the value of PASSWORD contains");
        }
}

static void dotenv_names_the_kind_of_character_but_not_the_value(void **state)
{
        static const char *const cases[][2] = {{"${A}", "a dollar sign before an opening brace,"},
                                               {"\\\\\\\\a", "two backslashes in a row,"},
                                               {"\\\\", "a backslash at its end,"},
                                               {"'`", "a single quote together with"},
                                               {"$\\n", "a newline together with"},
                                               {"'$\\r", "a control character,"}};

        (void)state;
        for (size_t i = 0; i < array_len(cases); i++) {
                cleanup_free char *data = mem_printf("{\"password\":\"hunter2%s\"}", cases[i][0]), *error = NULL;

                assert_null(build(&format_dotenv, &none, data, &error));
                assert_non_null(strstr(error, cases[i][1]));
                assert_null(strstr(error, "hunter2"));
        }
}

/* As docker's reader has it: whatever stands behind the first "=" of a line. */
static void docker_env_has_no_quotes(void **state)
{
        (void)state;
        assert_built(&format_docker_env, "{\"user\":\" u \\\"x\\\" \",\"port\":3306}", "USER= u \"x\" \nPORT=3306\n");
        assert_read_back(&format_docker_env, &none, PRINTABLE, "sed 's/^PASSWORD=//' file | tr -d '\\n'", "");
}

static void docker_env_refuses_line_ends_by_name(void **state)
{
        (void)state;
        assert_refused(&format_docker_env, &none, "{\"pem\":\"a\\nb\"}", "PEM contains a line break");
        assert_refused(&format_docker_env, &none, "{\"pem\":\"a\\r\"}", "PEM contains a line break");
        assert_refused(&format_docker_env, &none, "{\"pem\":\"a\\u0000b\"}", "PEM contains a NUL");
}

/* --- my.cnf --- */

#define PRINTED "my_print_defaults --defaults-file=file client | head -c -1"

static void option_files_survive_the_client(void **state)
{
        (void)state;
        assert_read_back(&format_my_cnf, &none, PRINTABLE, PRINTED, "--password=");
        assert_read_back(&format_my_cnf, &none, "", PRINTED, "--password=");
        assert_read_back(&format_my_cnf, &none, "first\r\n\tthird\b\\\n", PRINTED, "--password=");
        assert_read_back(&format_my_cnf, &none, "\"'\"", PRINTED, "--password=");
}

/* MySQL Connector/Python would keep the quotes. */
static void plain_password_has_no_quotes_in_an_option_file(void **state)
{
        (void)state;
        assert_built(&format_my_cnf, "{\"password\":\"-aZ_09\"}", "[client]\npassword=-aZ_09\n");
        assert_read_back(&format_my_cnf, &none, "-aZ_09", PRINTED, "--password=");
        assert_built(&format_my_cnf, "{\"password\":\"a#b\"}", "[client]\npassword=\"a#b\"\n");
        assert_built(&format_my_cnf, "{\"password\":\"\"}", "[client]\npassword=\"\"\n");
}

static void option_files_say_where_the_server_is(void **state)
{
        (void)state;
        assert_built(&format_my_cnf,
                     "{\"port\":3307,\"password\":\"p\",\"username\":\"u\",\"host\":\"h\",\"socket\":\"/s\",\"x\":1}",
                     "[client]\nuser=\"u\"\npassword=p\nhost=\"h\"\nport=\"3307\"\nsocket=\"/s\"\n");
        assert_built(&format_my_cnf, "{\"user\":\"u\",\"password\":\"p\"}", "[client]\nuser=\"u\"\npassword=p\n");
        assert_refused(&format_my_cnf, &none, "{\"username\":\"u\"}", "no password");
        assert_refused(&format_my_cnf, &none, "{\"password\":\"a\\u0000\"}", "password contains a NUL");
}

/* --- raw --- */

static void raw_is_the_field_alone(void **state)
{
        const struct format_settings password = {.field = "password"}, port = {.field = "port"};
        char *error = NULL;
        cleanup_secret struct secret *number = build(&format_raw, &port, "{\"port\":3.10}", &error);

        (void)state;
        assert_read_back(&format_raw, &password, PRINTABLE "\r\n", "cat file", "");
        assert_string_equal(secret_bytes(number), "3.10");
        assert_refused(&format_raw, &port, "{\"a\":1}", "no field \"port\"");
        assert_refused(&format_raw, &port, "{\"port\":null}", "no field \"port\"");
}

static void raw_decodes_base64(void **state)
{
        static const struct {
                const char *json, *bytes;
                size_t len;
        } cases[] = {{"", "", 0},
                     {"AA==", "\0", 1},
                     {"YQ== \\t", "a", 1},
                     {"YWJj \\r\\nZA==\\t\\n ", "abcd", 4},
                     {"AP8=", "\0\xff", 2},
                     {"+/8A", "\xfb\xff\0", 3},
                     {"YW\\nJj\\r\\nZA=\\n=\\n", "abcd", 4},
                     {"\\/\\/8=", "\xff\xff", 2}};
        const struct format_settings settings = {.field = "f", .is_base64 = true};

        (void)state;
        for (size_t i = 0; i < array_len(cases); i++) {
                cleanup_free char *data = mem_printf("{\"f\":\"%s\"}", cases[i].json), *error = NULL;
                cleanup_secret struct secret *text = build(&format_raw, &settings, data, &error);

                assert_non_null(text);
                assert_int_equal(secret_len(text), cases[i].len);
                assert_memory_equal(secret_bytes(text), cases[i].bytes, cases[i].len + 1);
        }
}

static void invalid_base64_is_refused_without_showing_it(void **state)
{
        static const char *const values[] = {
                "\"YQ\"",    "\"YQ=\"",   "\"Y===\"",       "\"YQ===\"",     "\"YQ=Q\"", "\"YQ==YQ==\"",
                "\"YQ ==\"", "\"-_8A\"",  "\"YWI\\u0000\"", "\"YW\\u00e4\"", "1234",     "true",
                "[]",        "\" YQ==\"", "\"YQ= \"",       "\"some text\"", "\"  \"",   "\"\\t\\n\""};
        const struct format_settings settings = {.field = "f", .is_base64 = true};

        (void)state;
        for (size_t i = 0; i < array_len(values); i++) {
                cleanup_free char *data = mem_printf("{\"f\":%s}", values[i]), *error = NULL;

                assert_null(build(&format_raw, &settings, data, &error));
                assert_string_equal(
                        error,
                        "the field \"f\" is not a string of padded base64; encode it in Vault, or do not decode it");
        }
}

/* --- PKCS#12 --- */

#define MAKE_CERTIFICATES                                                                                              \
        "openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=ca -keyout ca.key -out "       \
        "ca.pem 2>&1\n"                                                                                                \
        "openssl req -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=x -keyout key.pem -out csr 2>&1\n"   \
        "openssl x509 -req -in csr -CA ca.pem -CAkey ca.key -CAcreateserial -out cert.pem 2>&1"

static struct secret *build_pkcs12(const char *password)
{
        cleanup_free char *path = mem_printf("%s/password", folder), *key = say("cat key.pem"),
                          *cert = say("cat cert.pem"), *ca = say("cat ca.pem"), *data = NULL;
        const struct format_settings settings = {.password_file = path};
        cleanup_json json_t *obj =
                json_pack("{s:s, s:s, s:[s]}", "private_key", key, "certificate", cert, "ca_chain", ca);
        char *error = NULL;
        struct secret *file;

        write_file("password", password, strlen(password));
        data = json_write(obj, false);
        file = build(&format_pkcs12, &settings, data, &error);
        assert_non_null(file);
        write_file("file", secret_bytes(file), secret_len(file));
        return file;
}

/* Nor does anybody ask a terminal for its passphrase. */
static void a_locked_key_makes_no_pkcs12(void **state)
{
        cleanup_free char *made = say(MAKE_CERTIFICATES
                                      "\nopenssl pkey -in key.pem -aes256 -passout pass:x -out locked.pem"),
                          *key = say("cat locked.pem"), *cert = say("cat cert.pem"), *data = NULL;
        cleanup_free char *path = mem_printf("%s/password", folder);
        const struct format_settings settings = {.password_file = path};
        cleanup_json json_t *obj = json_pack("{s:s, s:s}", "private_key", key, "certificate", cert);

        (void)state;
        assert_non_null(made);
        write_file("password", "p", 1);
        data = json_write(obj, false);
        assert_refused(&format_pkcs12, &settings, data, "the PKCS#12 file cannot be created");
}

static void pkcs12_files_open_with_their_password(void **state)
{
        cleanup_free char *made = say(MAKE_CERTIFICATES), *key = NULL, *certs = NULL, *expected = NULL;
        cleanup_secret struct secret *file = build_pkcs12("a \"b\" 'c'\nsecond line\n"), *again = NULL, *other = NULL;

        (void)state;
        assert_non_null(made);
        mem_free(say("printf %s \"a \\\"b\\\" 'c'\" > right"));
        key = say("openssl pkcs12 -in file -passin file:right -nocerts -nodes | openssl pkey | cmp - key.pem");
        certs = say("openssl pkcs12 -in file -passin file:right -nokeys | sed -n '/-BEGIN/,/-END/p'");
        expected = say("cat cert.pem ca.pem");
        assert_string_equal(certs, expected);
        mem_free(say("! openssl pkcs12 -in file -passin pass:wrong -nokeys 2>&1"));
        /* The same says the same: nothing is written anew for it. */
        again = build_pkcs12("a \"b\" 'c'\r\n");
        assert_true(secret_equal(file, again));
        other = build_pkcs12("another");
        assert_false(secret_equal(file, other));
}

static void pkcs12_needs_a_password(void **state)
{
        cleanup_free char *path = mem_printf("%s/absent", folder);
        const struct format_settings settings = {.password_file = path};

        (void)state;
        assert_refused(&format_pkcs12, &settings, "{}", "absent\" failed: No such file");
        write_file("absent", "\nsecond", 7);
        assert_refused(&format_pkcs12, &settings, "{}", "is empty");
        write_file("absent", "first", 5);
        assert_refused(&format_pkcs12, &settings, "{}", "not a certificate");
}

static void byte_order_mark_is_not_part_of_the_password(void **state)
{
        cleanup_free char *made = say(MAKE_CERTIFICATES);
        cleanup_secret struct secret *plain = build_pkcs12("p\xc3\xa4ss"),
                                     *marked = build_pkcs12("\xef\xbb\xbfp\xc3\xa4ss\r\n");
        cleanup_secret struct secret *commented = build_pkcs12("p\xc3\xa4ss\nOnly the first line counts: \xe4");

        (void)state;
        assert_non_null(made);
        assert_true(secret_equal(plain, marked));
        assert_true(secret_equal(plain, commented));
}

static void password_file_that_is_not_utf8_is_refused(void **state)
{
        static const struct {
                const char *bytes;
                size_t len;
        } cases[] = {{"p\0w\0\n\0", 6}, {"\0p\0w", 4}, {"\xff\xfep\0w\0", 6}, {"\xfe\xff\0p\0w", 6},
                     {"p\0\0\0", 4},    {"p\0", 2},    {"p\xe4ss\n", 5},      {"\xef\xbb\xbfp\0w", 6}};
        cleanup_free char *path = mem_printf("%s/password", folder);
        const struct format_settings settings = {.password_file = path};

        (void)state;
        for (size_t i = 0; i < array_len(cases); i++) {
                write_file("password", cases[i].bytes, cases[i].len);
                assert_refused(&format_pkcs12, &settings, "{}", "is not UTF-8 text");
                assert_refused(&format_truststore, &settings, "{\"ca_cert\":\"x\"}", "is not UTF-8 text");
        }
        write_file("password", "\xef\xbb\xbf", 3);
        assert_refused(&format_pkcs12, &settings, "{}", "is empty");
        write_file("password", "", 0);
        assert_refused(&format_pkcs12, &settings, "{}", "is empty");
}

static void truststore_holds_the_bundle(void **state)
{
        cleanup_free char *made = say(MAKE_CERTIFICATES), *pems = say("cat ca.pem cert.pem"), *read = NULL;
        cleanup_json json_t *obj = json_pack("{s:s}", "ca_cert", pems);
        cleanup_free char *data = json_write(obj, false), *error = NULL;
        cleanup_secret struct secret *file = build(&format_truststore, &none, data, &error);

        (void)state;
        assert_non_null(made);
        write_file("file", secret_bytes(file), secret_len(file));
        read = say("openssl pkcs12 -in file -nomacver -passin pass: -nokeys | sed -n '/-BEGIN/,/-END/p'");
        assert_string_equal(read, pems);
        assert_refused(&format_truststore, &none, "{\"certificate\":\"\"}", "not a trust bundle");
        assert_refused(&format_truststore, &none, "{\"ca_cert\":\"x\"}", "cannot be created");
        assert_refused(&format_truststore, &(struct format_settings){.password_file = "/absent"}, data, "No such file");
}

int main(void)
{
        const struct CMUnitTest tests[] = {
                cmocka_unit_test(env_names_are_upper_case_and_legal),
                cmocka_unit_test(env_values_survive_the_shell),
                cmocka_unit_test(env_refuses_control_characters_and_clashes),
                cmocka_unit_test(env_uses_single_quotes_instead_of_escapes),
                cmocka_unit_test(env_escapes_what_single_quotes_cannot_hold),
                cmocka_unit_test(dotenv_chooses_quotes_that_need_no_escape),
                cmocka_unit_test(dotenv_refuses_what_its_readers_disagree_about),
                cmocka_unit_test(dotenv_names_the_kind_of_character_but_not_the_value),
                cmocka_unit_test(docker_env_has_no_quotes),
                cmocka_unit_test(docker_env_refuses_line_ends_by_name),
                cmocka_unit_test(option_files_survive_the_client),
                cmocka_unit_test(plain_password_has_no_quotes_in_an_option_file),
                cmocka_unit_test(option_files_say_where_the_server_is),
                cmocka_unit_test(raw_is_the_field_alone),
                cmocka_unit_test(raw_decodes_base64),
                cmocka_unit_test(invalid_base64_is_refused_without_showing_it),
                cmocka_unit_test(pkcs12_files_open_with_their_password),
                cmocka_unit_test(a_locked_key_makes_no_pkcs12),
                cmocka_unit_test(pkcs12_needs_a_password),
                cmocka_unit_test(byte_order_mark_is_not_part_of_the_password),
                cmocka_unit_test(password_file_that_is_not_utf8_is_refused),
                cmocka_unit_test(truststore_holds_the_bundle),
        };

        return cmocka_run_group_tests_name("format", tests, set_up, tear_down);
}
