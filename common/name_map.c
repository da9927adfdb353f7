/* common/name_map.c: things found by their names. */
#include "common/name_map.h"

#include <stdint.h>
#include <string.h>
#include <sys/random.h>

#include "common/mem.h"

struct entry {
        const char *name; /* NULL: free */
        void *thing;
};

struct name_map {
        struct entry *entries; /* a power of two of them, at most two thirds in use: a search ends soon at a free one */
        size_t cap, len;
        uint64_t seed; /* nobody picks names that meet in one place */
};

static uint64_t hash(const struct name_map *m, const char *name)
{
        uint64_t h = m->seed;

        for (; *name; name++)
                h = (h ^ (unsigned char)*name) * UINT64_C(0x100000001b3);
        h ^= h >> 32;
        return h * UINT64_C(0x9e3779b97f4a7c15);
}

/* Where the name stands, or would. */
static struct entry *place_of(const struct name_map *m, const char *name)
{
        size_t i = (size_t)(hash(m, name) >> 32) & (m->cap - 1);

        while (m->entries[i].name && strcmp(m->entries[i].name, name) != 0)
                i = (i + 1) & (m->cap - 1);
        return &m->entries[i];
}

struct name_map *name_map_new(size_t expected)
{
        struct name_map *m = mem_new(sizeof(*m));

        for (m->cap = 16; 2 * m->cap < 3 * expected;)
                m->cap *= 2;
        m->entries = mem_array(m->cap, sizeof(*m->entries));
        (void)!getrandom(&m->seed, sizeof(m->seed), GRND_NONBLOCK); /* before there is any, 0 will do */
        return m;
}

struct name_map *name_map_free(struct name_map *m)
{
        if (!m)
                return NULL;
        mem_free(m->entries);
        return mem_free(m);
}

void name_map_freep(struct name_map **m)
{
        *m = name_map_free(*m);
}

static void grow(struct name_map *m)
{
        struct entry *old = m->entries;
        size_t cap = m->cap;

        m->cap *= 2;
        m->entries = mem_array(m->cap, sizeof(*m->entries));
        for (size_t i = 0; i < cap; i++)
                if (old[i].name)
                        *place_of(m, old[i].name) = old[i];
        mem_free(old);
}

void name_map_put(struct name_map *m, const char *name, void *thing)
{
        struct entry *e;

        if (3 * (m->len + 1) > 2 * m->cap)
                grow(m);
        e = place_of(m, name);
        m->len += e->name == NULL;
        *e = (struct entry){name, thing};
}

void *name_map_get(const struct name_map *m, const char *name)
{
        return place_of(m, name)->thing;
}

/* What stands behind it moves up, so that a search still ends at the first free entry. */
void name_map_remove(struct name_map *m, const char *name)
{
        size_t free_at = (size_t)(place_of(m, name) - m->entries), i = free_at;

        if (!m->entries[free_at].name)
                return;
        m->len--;
        while (m->entries[i = (i + 1) & (m->cap - 1)].name) {
                size_t home = (size_t)(hash(m, m->entries[i].name) >> 32) & (m->cap - 1);

                if (((i - home) & (m->cap - 1)) < ((i - free_at) & (m->cap - 1)))
                        continue;
                m->entries[free_at] = m->entries[i];
                free_at = i;
        }
        m->entries[free_at] = (struct entry){NULL, NULL};
}
