/*
 * tests/verify/fuzz/fuzz_exec_env.c: the environment and the files of `leasekeeper exec`. Input: a text, then one version per line.
 *
 * The text is tried as -env-format and as -file, and the whole input as the source of -file NAME=@PATH.
 */
#include <string.h>
#include <sys/mman.h>
#include <unistd.h>

#include "agent/ctl/exec/ctl_exec.h"
#include "agent/ctl/exec/ctl_exec_files.h"
#include "common/json/env_text.h"
#include "common/mem.h"
#include "tests/verify/fuzz/fuzz.h"

/* Whatever was refused, each variable has a valid name and is set once. */
static void check_variables(const struct exec_env *env)
{
        cleanup_free const char **list = exec_env_list(env, NULL);

        for (size_t i = 0; list[i]; i++) {
                size_t len = strcspn(list[i], "=");
                cleanup_free char *name = mem_strndup(list[i], len);

                must(list[i][len] == '=' && env_text_is_name(name));
                for (size_t j = 0; j < i; j++)
                        must(strncmp(list[i], list[j], len + 1) != 0);
        }
}

static size_t count_syntax(const char *text, size_t len)
{
        size_t count = 0;

        for (size_t i = 0; i < len; i++)
                count += strchr("\n\r\t \"'`#;:,$\\{}[]<>", text[i]) != NULL;
        return count;
}

/* Among other text, no field adds a NUL or a character that has a meaning in a configuration file. */
static void check_file(const struct exec_options *o, const struct exec_env *env)
{
        const struct exec_format *f = &o->formats[0];
        size_t len, expected = count_syntax(f->after, strlen(f->after));
        const char *content = exec_env_content(env, f->file, &len);

        must(!strchr(f->file->name, '/'));
        for (size_t i = f->first; i < f->end; i++) {
                if (o->wants[i].format)
                        return;
                expected += count_syntax(o->wants[i].before, strlen(o->wants[i].before));
        }
        must(f->file->is_one_value || count_syntax(content, len) == expected);
}

/* The line is a digit that selects the secret, and its data. The client library passes on only JSON objects. */
static void take_version(const struct exec_options *o, struct exec_env *env, const char *line)
{
        cleanup_free char *error = NULL;
        struct json_text object;
        uint64_t version;
        char unused[1];
        const char *name = *line ? exec_env_secret(env, (unsigned char)*line % 4, &version) : NULL;
        int err;

        if (!name || line[1] != '{' || json_text_read(line + 1, strlen(line + 1), &object, unused, 0) < 0)
                return;
        err = exec_env_take(env, name, version + 1, line + 1, strlen(line + 1), &error);
        must((err < 0) == (error != NULL));
        check_variables(env);
        if (err == 0 && o->formats[0].file)
                check_file(o, env);
}

static void try_option(const char *option, const char *value, const char *versions)
{
        static char words[][12] = {"-env-all=a", "-env-all=b", "--", "true"};
        cleanup_free char *word = mem_printf("%s=%s", option, value), *lines = mem_strdup(versions), *error = NULL;
        char *args[] = {words[0], words[1], word, words[2], words[3], NULL};
        char *rest = lines;
        struct exec_options options;

        if (exec_options_read(args, &options, &error) == 0) {
                struct exec_env *env = exec_env_new(&options);

                while (rest)
                        take_version(&options, env, strsep(&rest, "\n"));
                exec_env_free(env);
        } else {
                must(error != NULL);
        }
        exec_options_done(&options);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
        int fd = memfd_create("source", MFD_CLOEXEC);
        cleanup_free char *text = mem_strndup((const char *)data, size),
                          *source = mem_printf("F=@/proc/self/fd/%d", fd);
        char *versions = text;
        const char *value = strsep(&versions, "\n");

        try_option("-env-format", value, versions);
        if (!strstr(value, "=@")) /* The input must not choose a path. */
                try_option("-file", value, versions);
        must(write(fd, data, size) == (ssize_t)size);
        try_option("-file", source, versions);
        close(fd);
        return 0;
}
