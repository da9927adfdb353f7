/* tests/unit/agent/ctl/test_ctl_exec_files.c: leasekeeper exec -file: its syntax, its content, and the files of one process. */
#include <errno.h>
#include <fcntl.h>
#include <setjmp.h>
#include <signal.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/resource.h>
#include <sys/stat.h>
#include <unistd.h>

#include <cmocka.h>

#include "agent/ctl/exec/ctl_exec.h"
#include "agent/ctl/exec/ctl_exec_files.h"
#include "common/mem.h"
#include "common/secret.h"

#define ARGS_MAX 16
#define USAGE    "-file takes {SECRET.FIELD:url}, {SECRET.FIELD:raw}, {SECRET:my.cnf} or {SECRET:pg_service}, not "
#define HINT     "; if that is not a placeholder, put a space after the {"
#define UNSAFE                                                                                                         \
        "the field p could change the meaning of the text of -file F, where it may only have letters, digits and "     \
        "-_.+/=@; change the value, or give it a -file of its own, without even a newline"

static char directory[sizeof("/dev/shm/test-files-XXXXXX")];
static char *words[ARGS_MAX], *error;
static struct exec_options options;
static struct exec_env *env;

static void forget(void)
{
        env = exec_env_free(env);
        exec_options_done(&options);
        error = mem_free(error);
        for (size_t i = 0; i < ARGS_MAX; i++)
                words[i] = mem_free(words[i]);
}

static int enter_directory(void **state)
{
        (void)state;
        strcpy(directory, "/dev/shm/test-files-XXXXXX");
        return mkdtemp(directory) && chdir(directory) == 0 ? setenv("RUNTIME_DIRECTORY", directory, 1) : -1;
}

/* This fails if a test has left a private directory. */
static int leave_directory(void **state)
{
        (void)state;
        forget();
        (void)unlink("app.ini");
        return chdir("/") == 0 ? rmdir(directory) : -1;
}

/* Return: the error, or "". */
static const char *read_words(const char *const *args)
{
        forget();
        for (size_t i = 0; args[i]; i++)
                words[i] = mem_strdup(args[i]);
        if (exec_options_read(words, &options, &error) < 0)
                return error;
        env = exec_env_new(&options);
        return "";
}

#define READ(...)           read_words((const char *const[]){__VA_ARGS__, "--", "ls", NULL})
#define ACCEPT(...)         assert_string_equal(READ(__VA_ARGS__), "")
#define WRITE_SOURCE(text)  write_source(text, sizeof(text) - 1)
#define ASSERT_CONTENT(all) assert_content(all, sizeof(all) - 1)

/* Return: the error, or "". */
static const char *take(const char *secret, const char *data)
{
        error = mem_free(error);
        return exec_env_take(env, secret, 1, data, strlen(data), &error) < 0 ? error : "";
}

static void write_source(const char *bytes, size_t len)
{
        int fd = open("app.ini", O_WRONLY | O_CREAT | O_TRUNC, 0600);

        assert_int_equal(write(fd, bytes, len), len);
        close(fd);
}

static const char *first_path(const struct exec_files *files)
{
        return strchr(files->entries[0], '=') + 1;
}

static struct exec_files *write_files(void)
{
        struct exec_files *files;

        assert_int_equal(exec_files_write(&options, env, &files), 0);
        return files;
}

static void assert_file(const struct exec_files *files, const char *expected, size_t len)
{
        cleanup_secret struct secret *content = NULL;

        assert_int_equal(secret_read_file(first_path(files), 1 << 20, &content), 0);
        assert_int_equal(secret_len(content), len);
        assert_memory_equal(secret_bytes(content), expected, len);
}

static void assert_content(const char *expected, size_t len)
{
        struct exec_files *files = write_files();

        assert_file(files, expected, len);
        exec_files_free(files);
}

/* --- the option --- */

static void malformed_option_is_refused(void **state)
{
        (void)state;
        assert_string_equal(READ("-file", "app.ini"), "-file takes NAME=TEXT or NAME=@PATH");
        assert_string_equal(READ("-file", "F=@"), "-file takes NAME=TEXT or NAME=@PATH");
        assert_string_equal(READ("-file", "../F={a.p:raw}"), "\"../F\" is not a valid variable name");
        assert_string_equal(READ("-file", "F=/etc/app.ini"), "-file F has no placeholder, such as {SECRET.FIELD:raw}; "
                                                             "to read the text from a file, write F=@PATH");
        assert_string_equal(READ("-file", "F={a.p:raw}", "-file", "F={a.q:raw}"), "the variable F would be set twice");
        assert_string_equal(READ("-file", "F={a.p:raw}", "-on-change", "signal:HUP"),
                            "-file cannot be combined with -on-change signal, because the program would reload its "
                            "old file; use -on-change restart");
        ACCEPT("-file", "F={a.p:raw}", "-keep");
}

static void mistyped_placeholder_is_refused(void **state)
{
        (void)state;
        assert_string_equal(READ("-file", "F={a.p}"), USAGE "{a.p}" HINT);
        assert_string_equal(READ("-file", "F={a: 1}"), USAGE "{a: 1}" HINT);
        assert_string_equal(READ("-file", "F={a:json}"), USAGE "{a:json}" HINT);
        assert_string_equal(READ("-file", "F={a:raw}"), USAGE "{a:raw}" HINT);
        assert_string_equal(READ("-file", "F={a:b:my.cnf}"), USAGE "{a:b:my.cnf}" HINT);
        assert_string_equal(READ("-file", "F={ a.p:raw}"), USAGE "{ a.p:raw}");
        assert_string_equal(READ("-file", "F={kv/a:pg_service}"), USAGE "{kv/a:pg_service}");
        assert_string_equal(READ("-env-format", "F={a:my.cnf}"),
                            "-env-format takes {SECRET.FIELD:url} or {SECRET.FIELD:raw}, not {a:my.cnf}");
        ACCEPT("-file", "F={ a: 1, \"b\": {\"c\": \"{a.p:raw}\"}}");
}

static void error_in_a_source_names_its_place_and_quotes_nothing(void **state)
{
        (void)state;
        WRITE_SOURCE("a={a.p:raw}\r\nb = {key: hunter2}\n");
        assert_string_equal(READ("-file", "F=@app.ini"), USAGE "the text at app.ini:2:5" HINT);
        WRITE_SOURCE("x = {}\nkey=hunter2\nb=a.p:raw}\n");
        assert_string_equal(READ("-file", "F=@app.ini"), USAGE "the text at app.ini:3:1");
        WRITE_SOURCE("b=a.p:raw}");
        assert_string_equal(READ("-file", "F=@app.ini"), USAGE "the text at app.ini:1:1");
}

static void unusable_source_is_refused(void **state)
{
        (void)state;
        assert_string_equal(READ("-file", "F=@app.ini"), "-file cannot read app.ini: No such file or directory");
        assert_string_equal(READ("-file", "F=@."), "-file cannot read .: Is a directory");
        assert_string_equal(READ("-file", "F=@/dev/null"), "-file cannot read /dev/null: it is not a regular file");
        WRITE_SOURCE("");
        assert_string_equal(READ("-file", "F=@app.ini"),
                            "-file: app.ini has no placeholder, such as {SECRET.FIELD:raw}");
        assert_int_equal(truncate("app.ini", (1 << 20) + 1), 0);
        assert_string_equal(READ("-file", "F=@app.ini"), "-file: app.ini is larger than 1 MiB");
        WRITE_SOURCE("{\0a\0.\0p\0");
        assert_string_equal(READ("-file", "F=@app.ini"),
                            "-file: app.ini is not UTF-8 text (a NUL byte at line 1, column 2); save it as UTF-8");
        WRITE_SOURCE("{a.p:raw}");
        assert_string_equal(READ("-file", "F=@app.ini", "-file", "G=@./app.ini"),
                            "-file F and -file G would both be named app.ini; rename one");
}

/* --- the content --- */

static void source_is_read_once_and_loses_only_its_byte_order_mark(void **state)
{
        (void)state;
        WRITE_SOURCE("\xef\xbb\xbf[d\xc3\xa4]\r\np = {a.p:raw} \r\n${HOME} {x}");
        ACCEPT("-file", "F=@app.ini");
        WRITE_SOURCE("edited");
        assert_string_equal(take("a", "{\"p\":\"1\"}"), "");
        ASSERT_CONTENT("[d\xc3\xa4]\r\np = 1 \r\n${HOME} {x}");
}

static void field_that_is_the_whole_text_is_written_exactly(void **state)
{
        (void)state;
        ACCEPT("-file", "F={a.p:raw}");
        assert_string_equal(take("a", "{\"p\":\" a\\n\\u0000\\\"#{a.p:raw}\"}"), "");
        ASSERT_CONTENT(" a\n\0\"#{a.p:raw}");
        assert_string_equal(take("a", "{\"p\":\"\"}"), "");
        ASSERT_CONTENT("");
}

static void raw_field_among_other_text_must_be_plain(void **state)
{
        static const char *const texts[] = {"F=p={a.p:raw}", "F={a.p:raw}\n", "F={a.p:raw}{a.p:raw}"};

        (void)state;
        for (size_t i = 0; i < array_len(texts); i++) {
                ACCEPT("-file", texts[i]);
                assert_string_equal(take("a", "{\"p\":\"x y\"}"), UNSAFE);
        }
        ACCEPT("-file", "F=p={a.p:raw}");
        assert_string_equal(take("a", "{\"p\":\"aZ9-_.+/=@\"}"), "");
        for (int c = 0; c < 256; c++) {
                cleanup_free char *data = mem_printf("{\"p\":\"x\\u%04x\"}", (unsigned)c);
                bool is_alphanumeric = (c >= '0' && c <= '9') || (c >= 'A' && c <= 'Z') || (c >= 'a' && c <= 'z');

                if (!is_alphanumeric && !(c && strchr("-_.+/=@", c)))
                        assert_string_equal(take("a", data), UNSAFE);
        }
        ASSERT_CONTENT("p=aZ9-_.+/=@");
        assert_string_equal(take("a", "{\"p\":2}"), "");
        ASSERT_CONTENT("p=2");
}

static void encoded_field_and_formats_may_have_any_character(void **state)
{
        static const char login[] = "{\"username\":\"u\",\"password\":\"a #\\\"\"}";

        (void)state;
        ACCEPT("-file", "F=x://{a.password:url}@h");
        assert_string_equal(take("a", login), "");
        ASSERT_CONTENT("x://a%20%23%22@h");
        ACCEPT("-file", "F={a:my.cnf}host=db\n");
        assert_string_equal(take("a", login), "");
        ASSERT_CONTENT("[client]\nuser=\"u\"\npassword=\"a #\\\"\"\nhost=db\n");
        ACCEPT("-file", "F={a.b:pg_service}");
        assert_string_equal(take("a.b", login), "");
        ASSERT_CONTENT("[leasekeeper]\nuser=u\npassword=a #\"\n");
}

static void unusable_version_names_the_option(void **state)
{
        (void)state;
        ACCEPT("-file", "F={a.p:raw}", "-file", "G={b:my.cnf}", "-file", "H={c:pg_service}", "-env-all", "d");
        assert_string_equal(take("a", "{\"q\":1}"), "there is no field p for -file F (it has: q)");
        assert_string_equal(take("b", "{}"), "-file G: the secret has no password; use a placeholder for each field");
        assert_string_equal(take("c", "{\"password\":\"a\\nb\"}"),
                            "-file H: the value of password contains a newline, which libpq cannot read from a service "
                            "file; change the value or use a placeholder for each field");
        assert_string_equal(take("d", "{\"f\":1}"), "the variable F would also be set by d");
}

static void content_is_not_in_the_environment_and_may_exceed_its_limit(void **state)
{
        char inherited[] = "F=inherited";
        cleanup_free char *large = mem_printf("{\"p\":\"%0*d\"}", 3 << 20, 0);
        cleanup_free char *too_large = mem_printf("{\"p\":\"%0*d\"}", 4 << 20, 0);
        cleanup_free const char **list = NULL;

        (void)state;
        ACCEPT("-file", "F={a.p:raw}");
        assert_string_equal(take("a", large), "");
        list = exec_env_list(env, (char *[]){inherited, NULL});
        assert_null(list[0]);
        assert_string_equal(take("a", too_large), "too long for -file F; the limit is 4 MiB");
}

/* --- the files of a process --- */

static void each_process_has_read_only_files_of_its_own(void **state)
{
        struct exec_files *old, *new;
        struct stat st;

        (void)state;
        WRITE_SOURCE("p={a.p:raw}");
        ACCEPT("-file", "F=@./app.ini");
        assert_string_equal(take("a", "{\"p\":1}"), "");
        old = write_files();
        assert_string_equal(take("a", "{\"p\":2}"), "");
        new = write_files();
        assert_file(old, "p=1", 3);
        exec_files_free(old);
        assert_file(new, "p=2", 3);
        assert_string_equal(strrchr(first_path(new), '/'), "/app.ini");
        assert_true(stat(first_path(new), &st) == 0 && (st.st_mode & 07777) == 0400);
        assert_true(stat(new->directory, &st) == 0 && (st.st_mode & 07777) == 0500);
        exec_files_free(new);
}

static void only_the_name_of_a_file_is_replaced_in_arguments(void **state)
{
        cleanup_free char *expected = NULL;
        struct exec_files *files;

        (void)state;
        assert_string_equal(
                read_words((const char *const[]){"-file", "F={a.p:raw}", "-file", "FF={a.p:raw}", "-env", "V=a.p", "--",
                                                 "{F}", "", "{FF},{{F}}", "${F} {V} {F {f}", NULL}),
                "");
        assert_string_equal(take("a", "{\"p\":1}"), "");
        files = write_files();
        expected = mem_printf("%s/FF,{%s/F}", files->directory, files->directory);
        assert_string_equal(files->command[0], "{F}");
        assert_string_equal(files->command[1], "");
        assert_string_equal(files->command[2], expected);
        assert_string_equal(files->command[3], "${F} {V} {F {f}");
        assert_null(files->command[4]);
        exec_files_free(files);
}

/* The limit is above the size of the test's own log. */
static void failed_write_leaves_nothing(void **state)
{
        cleanup_free char *large = mem_printf("{\"p\":\"%0*d\"}", 2 << 20, 0);
        struct exec_files *files;
        struct rlimit before;
        int err;

        (void)state;
        ACCEPT("-file", "F={a.p:raw}");
        assert_string_equal(take("a", large), "");
        signal(SIGXFSZ, SIG_IGN);
        assert_int_equal(getrlimit(RLIMIT_FSIZE, &before), 0);
        assert_int_equal(setrlimit(RLIMIT_FSIZE, &(struct rlimit){1 << 20, before.rlim_max}), 0);
        err = exec_files_write(&options, env, &files);
        assert_int_equal(setrlimit(RLIMIT_FSIZE, &before), 0);
        assert_int_equal(err, -EFBIG);
        assert_null(files);
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, enter_directory, leave_directory)

int main(void)
{
        const struct CMUnitTest tests[] = {
                TEST(malformed_option_is_refused),
                TEST(mistyped_placeholder_is_refused),
                TEST(error_in_a_source_names_its_place_and_quotes_nothing),
                TEST(unusable_source_is_refused),
                TEST(source_is_read_once_and_loses_only_its_byte_order_mark),
                TEST(field_that_is_the_whole_text_is_written_exactly),
                TEST(raw_field_among_other_text_must_be_plain),
                TEST(encoded_field_and_formats_may_have_any_character),
                TEST(unusable_version_names_the_option),
                TEST(content_is_not_in_the_environment_and_may_exceed_its_limit),
                TEST(each_process_has_read_only_files_of_its_own),
                TEST(only_the_name_of_a_file_is_replaced_in_arguments),
                TEST(failed_write_leaves_nothing),
        };

        return cmocka_run_group_tests(tests, NULL, NULL);
}
