/* agent/ctl/exec/ctl_exec_block.c: a set of variables with secret values, indexed by name. */
#include "agent/ctl/exec/ctl_exec_block.h"

#include <errno.h>
#include <string.h>

#include "common/array.h"
#include "common/mem.h"
#include "common/name_map.h"
#include "common/secret.h"

struct exec_block {
        struct exec_variable **variables;
        size_t len, cap;
        struct name_map *by_name;
        size_t size; /* of the entries, each with its NUL */
};

struct exec_block *exec_block_new(void)
{
        struct exec_block *b = mem_new(sizeof(*b));

        b->by_name = name_map_new(0);
        return b;
}

struct exec_block *exec_block_free(struct exec_block *b)
{
        if (!b)
                return NULL;
        name_map_free(b->by_name);
        for (size_t i = 0; i < b->len; i++) {
                mem_free(b->variables[i]->name);
                secret_free(b->variables[i]->entry);
                mem_free(b->variables[i]);
        }
        mem_free(b->variables);
        return mem_free(b);
}

void exec_block_freep(struct exec_block **b)
{
        *b = exec_block_free(*b);
}

int exec_block_add(struct exec_block *b, const char *name, const char *value, size_t value_len, bool is_hidden)
{
        size_t start = strlen(name) + 1;
        struct exec_variable *v;
        struct secret *entry;

        if (exec_block_find(b, name))
                return -EEXIST;
        if (start + value_len >= EXEC_BLOCK_MAX - b->size)
                return -EMSGSIZE;
        entry = secret_new(start + value_len);
        (void)secret_append_str(entry, name);
        (void)secret_append_str(entry, "=");
        (void)secret_append(entry, value, value_len);
        v = mem_new(sizeof(*v));
        *v = (struct exec_variable){.name = mem_strdup(name),
                                    .entry = entry,
                                    .value = secret_bytes(entry) + start,
                                    .value_len = value_len,
                                    .is_hidden = is_hidden};
        b->variables = array_grow(b->variables, b->len, &b->cap, sizeof(struct exec_variable *));
        b->variables[b->len++] = v;
        b->size += secret_len(entry) + 1;
        name_map_put(b->by_name, v->name, v);
        return 0;
}

size_t exec_block_len(const struct exec_block *b)
{
        return b ? b->len : 0;
}

const struct exec_variable *exec_block_at(const struct exec_block *b, size_t i)
{
        return i < exec_block_len(b) ? b->variables[i] : NULL;
}

const struct exec_variable *exec_block_find(const struct exec_block *b, const char *name)
{
        return b ? name_map_get(b->by_name, name) : NULL;
}

bool exec_block_equal(const struct exec_block *a, const struct exec_block *b)
{
        if (exec_block_len(a) != exec_block_len(b))
                return false;
        for (size_t i = 0; i < exec_block_len(a); i++) {
                if (!secret_equal(a->variables[i]->entry, b->variables[i]->entry))
                        return false;
        }
        return true;
}
