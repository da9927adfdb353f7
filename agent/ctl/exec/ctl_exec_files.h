/* agent/ctl/exec/ctl_exec_files.h: the private files that `leasekeeper exec -file` gives to each process. */
#ifndef AGENT_CTL_CTL_EXEC_FILES_H
#define AGENT_CTL_CTL_EXEC_FILES_H

#include <stdbool.h>
#include <stddef.h>

#include "common/sys/private_dir.h"

struct exec_env;
struct exec_options;
struct secret;

struct exec_file { /* One -file. ctl_exec_options.c fills it in. */
        char *variable;
        char *name;            /* The file's name in its directory. */
        const char *path;      /* Borrowed: the PATH of @PATH, or NULL. */
        struct secret *source; /* With a path, "NAME=" and the text that was read from it. */
        bool is_one_value;     /* One placeholder is the whole text, so its value cannot change the meaning of other text. */
};

/* --- ctl_exec_env.c --- */

/* Return: the file's content, borrowed until the next exec_env_take(). Call it only after a version has been accepted. */
const char *exec_env_content(const struct exec_env *env, const struct exec_file *file, size_t *ret_len);

/* --- ctl_exec_files.c --- */

struct exec_files { /* The files of one process. */
        char directory[PRIVATE_DIR_MAX];
        int fd;         /* It holds the directory's lock. */
        char **entries; /* NAME=PATH for each file. */
        size_t len;
        char **command; /* NULL-terminated, with the path in place of each {NAME}. */
};

/* Return: CTL_DONE, or CTL_FAILED after printing that there is no place for the files. */
int exec_files_check(const struct exec_options *o);
/* *ret is new, or NULL if there is no -file. Return: 0, or -errno after printing what failed. */
int exec_files_write(const struct exec_options *o, const struct exec_env *env, struct exec_files **ret);
struct exec_files *exec_files_free(struct exec_files *files); /* Removes them. Takes and returns NULL. */

#endif
