/* agent/ctl/exec/ctl_exec_block.h: a set of variables with secret values, in the order in which they were added. */
#ifndef AGENT_CTL_CTL_EXEC_BLOCK_H
#define AGENT_CTL_CTL_EXEC_BLOCK_H

#include <stdbool.h>
#include <stddef.h>

#define EXEC_BLOCK_MAX ((size_t)4 << 20) /* The size of all its entries together. */

struct exec_block;
struct secret;

struct exec_variable {
        char *name;
        struct secret *entry; /* NAME=value */
        const char *value;    /* It points into the entry. Only a hidden value may contain a NUL. */
        size_t value_len;
        bool is_hidden; /* The entry is not part of the program's environment. */
};

struct exec_block *exec_block_new(void);
struct exec_block *exec_block_free(struct exec_block *b); /* Wipes the values. Takes and returns NULL. */
void exec_block_freep(struct exec_block **b);

/* Copies the name and the value. Return: 0; -EEXIST if the name is taken; -EMSGSIZE beyond EXEC_BLOCK_MAX. */
int exec_block_add(struct exec_block *b, const char *name, const char *value, size_t value_len, bool is_hidden);

/* These take NULL for an empty block. The variables are borrowed, and NULL means that there is no such variable. */
size_t exec_block_len(const struct exec_block *b);
const struct exec_variable *exec_block_at(const struct exec_block *b, size_t i);
const struct exec_variable *exec_block_find(const struct exec_block *b, const char *name);
bool exec_block_equal(const struct exec_block *a, const struct exec_block *b);

#define cleanup_exec_block __attribute__((cleanup(exec_block_freep)))

#endif
