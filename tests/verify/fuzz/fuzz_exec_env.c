/* tests/verify/fuzz/fuzz_exec_env.c: the environment of `leasekeeper exec`. Input: an -env-format, then one version per line. */
#include <string.h>

#include "agent/ctl/exec/ctl_exec.h"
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

/* The line is a digit that selects the secret, and its data. The client library passes on only JSON objects. */
static void take_version(struct exec_env *env, const char *line)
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
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
        static char words[][12] = {"-env-all=a", "-env-all=b", "-env-format", "--", "true"};
        cleanup_free char *text = mem_strndup((const char *)data, size), *error = NULL;
        char *rest = text;
        char *args[] = {words[0], words[1], words[2], strsep(&rest, "\n"), words[3], words[4], NULL};
        struct exec_options options;

        if (exec_options_read(args, &options, &error) == 0) {
                struct exec_env *env = exec_env_new(&options);

                while (rest)
                        take_version(env, strsep(&rest, "\n"));
                exec_env_free(env);
        } else {
                must(error != NULL);
        }
        exec_options_done(&options);
        return 0;
}
