/* agent/ctl/ctl_exec_env.c: the variables that secrets give to a program's environment. */
#include "agent/ctl/ctl_exec.h"

#include <errno.h>
#include <string.h>

#include "common/json/env_text.h"
#include "common/mem.h"
#include "common/secret.h"

#define BLOCK_MAX ((size_t)4 << 20) /* beyond what execve(2) takes */

struct giver { /* one secret */
        const char *name;
        struct secret *block; /* "NAME=value" strings, each with its NUL; NULL: none came yet */
        uint64_t version;
        bool is_lost, is_news;
};

struct exec_env {
        const struct exec_options *options;
        struct giver *givers;
        size_t len;
};

static struct giver *find(const struct exec_env *env, const char *name)
{
        for (size_t i = 0; i < env->len; i++) {
                if (strcmp(env->givers[i].name, name) == 0)
                        return &env->givers[i];
        }
        return NULL;
}

struct exec_env *exec_env_new(const struct exec_options *o)
{
        struct exec_env *env = mem_new(sizeof(*env));

        *env = (struct exec_env){.options = o, .givers = mem_array(o->wants_len, sizeof(*env->givers))};
        for (size_t i = 0; i < o->wants_len; i++) {
                if (!find(env, o->wants[i].secret))
                        env->givers[env->len++].name = o->wants[i].secret;
        }
        return env;
}

struct exec_env *exec_env_free(struct exec_env *env)
{
        for (size_t i = 0; env && i < env->len; i++)
                secret_free(env->givers[i].block);
        if (env)
                mem_free(env->givers);
        return mem_free(env);
}

const char *exec_env_secret(const struct exec_env *env, size_t i, uint64_t *ret_version)
{
        if (i >= env->len)
                return NULL;
        *ret_version = env->givers[i].version;
        return env->givers[i].name;
}

/* --- a block --- */

/* entry NULL: the first. Return: borrowed; NULL: no more, or no block. */
static const char *next_entry(const struct secret *block, const char *entry)
{
        size_t len = secret_len(block);
        const char *start = len ? secret_bytes(block) : NULL;

        entry = entry ? entry + strlen(entry) + 1 : start;
        return entry && entry < start + len ? entry : NULL;
}

/* entry: "NAME=", whatever follows */
static bool has_variable(const struct secret *block, const char *entry)
{
        size_t len = strcspn(entry, "=") + 1;

        for (const char *e = next_entry(block, NULL); e; e = next_entry(block, e)) {
                if (strncmp(e, entry, len) == 0)
                        return true;
        }
        return false;
}

static int add_variable(struct secret *block, const char *name, struct json_text value, char **ret_error)
{
        cleanup_secret struct secret *text = env_text_value(value);
        cleanup_free char *start = mem_printf("%s=", name);
        size_t len = secret_len(text);

        if (has_variable(block, start))
                *ret_error = mem_printf("the variable %s would be set twice", name);
        else if (len && memchr(secret_bytes(text), '\0', len))
                *ret_error = mem_printf(
                        "the value of %s contains a NUL character, which an environment variable cannot hold", name);
        else if (secret_append_str(block, start) < 0 || (len && secret_append(block, secret_bytes(text), len) < 0) ||
                 secret_append(block, "", 1) < 0)
                *ret_error = mem_strdup("too long for the environment");
        else
                return 0;
        return -EINVAL;
}

static int add_want(struct secret *block, const struct exec_want *want, struct json_text object, char **ret_error)
{
        struct json_text key, value;
        const char *pos = NULL;
        int err = 0;

        if (want->field) {
                if (json_text_find(object, want->field, &value))
                        return add_variable(block, want->variable, value, ret_error);
                *ret_error = mem_printf("there is no field %s", want->field);
                return -EINVAL;
        }
        while (err == 0 && json_text_next(object, &pos, &key, &value)) {
                cleanup_free char *name = env_text_name(key);

                err = add_variable(block, name, value, ret_error);
        }
        return err;
}

static int fill_block(const struct exec_env *env, const char *secret, struct json_text object, struct secret *block,
                      char **ret_error)
{
        int err = 0;

        for (size_t i = 0; i < env->options->wants_len && err == 0; i++) {
                const struct exec_want *want = &env->options->wants[i];

                if (strcmp(want->secret, secret) == 0)
                        err = add_want(block, want, object, ret_error);
        }
        return err;
}

/* The user of one database beside the password of another is worse than no start. */
static int check_others(const struct exec_env *env, const struct giver *g, const struct secret *block, char **ret_error)
{
        for (const char *e = next_entry(block, NULL); e; e = next_entry(block, e)) {
                for (size_t i = 0; i < env->len; i++) {
                        if (&env->givers[i] == g || !has_variable(env->givers[i].block, e))
                                continue;
                        *ret_error = mem_printf("the variable %.*s would also be set by %s", (int)strcspn(e, "="), e,
                                                env->givers[i].name);
                        return -EINVAL;
                }
        }
        return 0;
}

int exec_env_take(struct exec_env *env, const char *secret, uint64_t version, const char *data, size_t data_len,
                  char **ret_error)
{
        struct giver *g = find(env, secret);
        cleanup_secret struct secret *block = secret_new(BLOCK_MAX);
        struct json_text object = {0};
        char unused[1];
        int err;

        (void)json_text_read(data, data_len, &object, unused, 0); /* the library has read it */
        err = fill_block(env, secret, object, block, ret_error);
        err = err ? err : check_others(env, g, block, ret_error);
        if (err < 0)
                return err;
        g->version = version;
        g->is_lost = false;
        if (!g->block || !secret_equal(g->block, block)) {
                secret_replace(&g->block, block);
                block = NULL;
                g->is_news = true;
        }
        return 0;
}

/* --- all of them --- */

void exec_env_lose(struct exec_env *env, const char *secret)
{
        find(env, secret)->is_lost = true;
}

bool exec_env_is_whole(const struct exec_env *env)
{
        for (size_t i = 0; i < env->len; i++) {
                if (!env->givers[i].block || env->givers[i].is_lost)
                        return false;
        }
        return true;
}

bool exec_env_has_news(const struct exec_env *env)
{
        for (size_t i = 0; i < env->len; i++) {
                if (env->givers[i].is_news)
                        return true;
        }
        return false;
}

void exec_env_told(struct exec_env *env)
{
        for (size_t i = 0; i < env->len; i++)
                env->givers[i].is_news = false;
}

static bool is_given(const struct exec_env *env, const char *entry)
{
        for (size_t i = 0; i < env->len; i++) {
                if (has_variable(env->givers[i].block, entry))
                        return true;
        }
        return false;
}

/* The service manager's words to us: the program must not speak in our name, nor answer for our watchdog. */
static bool is_ours(const char *entry)
{
        return strncmp(entry, "NOTIFY_SOCKET=", 14) == 0 || strncmp(entry, "WATCHDOG_USEC=", 14) == 0 ||
               strncmp(entry, "WATCHDOG_PID=", 13) == 0;
}

static void add_to(const char ***list, size_t *len, const char *entry)
{
        *list = mem_resize(*list, *len + 1, sizeof(**list));
        (*list)[(*len)++] = entry;
}

const char **exec_env_list(const struct exec_env *env, char *const *inherited)
{
        const char **list = NULL;
        size_t len = 0;

        for (; inherited && *inherited; inherited++) {
                if (!is_ours(*inherited) && !is_given(env, *inherited))
                        add_to(&list, &len, *inherited);
        }
        for (size_t i = 0; i < env->len; i++) {
                const struct secret *block = env->givers[i].block;

                for (const char *e = next_entry(block, NULL); e; e = next_entry(block, e))
                        add_to(&list, &len, e);
        }
        add_to(&list, &len, NULL);
        return list;
}
