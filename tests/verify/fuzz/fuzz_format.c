/* tests/verify/fuzz/fuzz_format.c: a value that is written for a program is what that program reads: sh, the clients of MariaDB, systemd, docker. */
#include <errno.h>
#include <fcntl.h>
#include <spawn.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/wait.h>
#include <unistd.h>

#include "agent/format/format.h"
#include "common/json/env_text.h"
#include "common/json/json.h"
#include "common/mem.h"
#include "common/secret.h"
#include "common/utf8.h"
#include "tests/verify/fuzz/fuzz.h"

#define NOBODY    65534 /* runs what reads: were a quote missing, it would do what the input says */
#define VALUE_MAX 4096

static char *const no_environment[] = {NULL};

struct said { /* by a program */
        char bytes[VALUE_MAX * 2];
        size_t len;
};

static void put(int file, const struct secret *text)
{
        must(ftruncate(file, 0) == 0);
        must(pwrite(file, secret_bytes(text), secret_len(text), 0) == (ssize_t)secret_len(text));
}

/* --- sh: one for all inputs --- */

static struct {
        int to, from;
        int file; /* what it reads in: the same one each time, as it may open its own descriptors alone */
} shell;

static void run_shell(int in, int out)
{
        char name[] = "sh", *const argv[] = {name, NULL};

        dup2(in, STDIN_FILENO);
        dup2(out, STDOUT_FILENO);
        if (geteuid() == 0 && (setgid(NOBODY) < 0 || setuid(NOBODY) < 0))
                _exit(1);
        execve("/bin/sh", argv, no_environment);
        _exit(1);
}

static void start_shell(void)
{
        int in[2], out[2];
        pid_t pid;

        if (shell.to > 0)
                return;
        shell.file = memfd_create("format", 0);
        must(pipe2(in, O_CLOEXEC) == 0 && pipe2(out, O_CLOEXEC) == 0);
        pid = fork();
        must(pid >= 0);
        if (pid == 0)
                run_shell(in[0], out[1]);
        close(in[0]);
        close(out[1]);
        shell.to = in[1];
        shell.from = out[0];
}

/* The value of V after the text was read in; it ends in a NUL. */
static void ask_shell(const struct secret *text, struct said *ret)
{
        start_shell();
        put(shell.file, text);
        dprintf(shell.to, "V=; . /proc/self/fd/%d; printf '%%s\\0' \"$V\"\n", shell.file);
        for (ret->len = 0; ret->len == 0 || ret->bytes[ret->len - 1] != '\0';) {
                ssize_t n = TEMP_FAILURE_RETRY(read(shell.from, ret->bytes + ret->len, sizeof(ret->bytes) - ret->len));

                must(n > 0); /* else sh has died of it, or says more than there was */
                ret->len += (size_t)n;
        }
        ret->len--;
}

/* --- the clients of MariaDB: the library that reads their option files has this program --- */

static char option[] = "--defaults-file=/dev/shm/leasekeeper-fuzz-XXXXXX", *const option_path = option + 16;
static int option_file;

static void remove_option_file(void)
{
        unlink(option_path);
}

/* They pass over a file that anybody may write: it is no memfd. */
static void open_option_file(void)
{
        if (option_file > 0)
                return;
        option_file = mkostemp(option_path, O_CLOEXEC);
        must(option_file > 0);
        atexit(remove_option_file);
}

static void ask_client(const struct secret *text, struct said *ret)
{
        char name[] = "my_print_defaults", group[] = "client", *const argv[] = {name, option, group, NULL};
        posix_spawn_file_actions_t actions;
        int out[2], status;
        ssize_t n;
        pid_t pid;

        open_option_file();
        put(option_file, text);
        must(pipe2(out, O_CLOEXEC) == 0);
        posix_spawn_file_actions_init(&actions);
        posix_spawn_file_actions_adddup2(&actions, out[1], STDOUT_FILENO);
        must(posix_spawn(&pid, "/usr/bin/my_print_defaults", &actions, NULL, argv, no_environment) == 0);
        posix_spawn_file_actions_destroy(&actions);
        close(out[1]);
        for (ret->len = 0;
             (n = TEMP_FAILURE_RETRY(read(out[0], ret->bytes + ret->len, sizeof(ret->bytes) - ret->len))) > 0;)
                ret->len += (size_t)n;
        close(out[0]);
        must(TEMP_FAILURE_RETRY(waitpid(pid, &status, 0)) == pid && status == 0); /* libFuzzer has an alarm clock */
}

/* --- systemd and docker, as their sources have it --- */

/* The states SINGLE_QUOTE_VALUE and DOUBLE_QUOTE_VALUE of systemd's env-file.c. */
static void read_as_systemd(const char *text, size_t len, struct said *ret)
{
        const char *end = text + len;
        char quote;

        ret->len = 0;
        must(len > 4 && memcmp(text, "V=", 2) == 0);
        quote = text[2];
        must(quote == '"' || quote == '\'');
        for (text += 3; text < end && *text != quote; text++) {
                if (quote == '"' && *text == '\\' && strchr("\"\\`$", text[1]))
                        text++;
                ret->bytes[ret->len++] = *text;
        }
        must(end - text == 2 && text[1] == '\n');
}

/* One line; what is behind its first "=". */
static void read_as_docker(const char *text, size_t len, struct said *ret)
{
        must(len >= 3 && memcmp(text, "V=", 2) == 0);
        must(memchr(text, '\n', len) == text + len - 1 && text[len - 2] != '\r');
        ret->len = len - 3;
        memcpy(ret->bytes, text + 2, ret->len);
}

/* --- the formats --- */

static void must_be(const struct said *said, const char *before, const char *value, size_t len, const char *after)
{
        cleanup_free char *all = mem_printf("%s%.*s%s", before, (int)len, value, after);

        must(said->len == strlen(all) && memcmp(said->bytes, all, said->len) == 0);
}

/* Return: new; NULL: refused, and the reason has nothing of the value in it. */
static struct secret *build(const struct format *f, const char *member, const char *value, size_t len)
{
        cleanup_json json_t *object = json_object();
        cleanup_secret struct secret *data = secret_new(8 * VALUE_MAX);
        struct format_settings none = {0};
        struct formatted out;
        char *error = NULL;
        struct secret *text;

        json_object_set_new(object, member, json_stringn(value, len));
        must(json_write_secret(object, data) == 0);
        if (format_build(f, data, &none, &out, &error) < 0) {
                must(error && strlen(error) < 200 && (len < 16 || !memmem(error, strlen(error), value, len)));
                mem_free(error);
                return NULL;
        }
        must(out.len == 1 && !error);
        text = secret_new_from(secret_bytes(out.files[0].text), secret_len(out.files[0].text));
        formatted_done(&out);
        return text;
}

static void write_env(const char *value, size_t len, struct said *said)
{
        cleanup_secret struct secret *text = build(&format_env, "v", value, len);

        if (!text)
                return;
        ask_shell(text, said);
        must_be(said, "", value, len, "");
        read_as_systemd(secret_bytes(text), secret_len(text), said);
        must_be(said, "", value, len, "");
}

static void write_docker_env(const char *value, size_t len, struct said *said)
{
        cleanup_secret struct secret *text = build(&format_docker_env, "v", value, len);

        if (!text)
                return;
        read_as_docker(secret_bytes(text), secret_len(text), said);
        must_be(said, "", value, len, "");
}

static void write_my_cnf(const char *value, size_t len, struct said *said)
{
        cleanup_secret struct secret *text = build(&format_my_cnf, "password", value, len);

        if (!text)
                return;
        ask_client(text, said);
        must_be(said, "--password=", value, len, "\n");
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
        const char *value = (const char *)data;
        struct said said;

        if (size > VALUE_MAX || !utf8_is_valid(value, size))
                return 0;
        write_env(value, size, &said);
        write_docker_env(value, size, &said);
        write_my_cnf(value, size, &said);
        return 0;
}
