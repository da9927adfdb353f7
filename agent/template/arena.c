/* agent/template/arena.c: memory that is wiped and freed in blocks, either all at once or when no longer referenced. */
#include "agent/template/arena.h"

#include <stdalign.h>
#include <stdbool.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>

#include "common/array.h"
#include "common/mem.h"
#include "common/secret.h"

/* One live object keeps its whole block, so shared blocks are small and a large object gets a block of its own. */
#define SHARED_MIN ((size_t)4096)
#define SHARED_MAX ((size_t)16 * 1024)
#define LARGE      ((size_t)2048)

struct block {
        size_t used, room;
        size_t index; /* in arena.blocks */
        bool marked;
        alignas(max_align_t) char bytes[];
};

struct arena {
        struct block **blocks; /* sorted by address while marking */
        size_t len, room;
        struct block *shared; /* where small objects go; may be NULL */
        size_t next_block, size, cap;
};

struct arena *arena_new(size_t first_block, size_t cap)
{
        struct arena *a = mem_new(sizeof(*a));

        a->next_block = first_block;
        a->cap = cap;
        return a;
}

static struct block *block_new(struct arena *a, size_t room)
{
        struct block *b;

        if (room > a->cap - a->size)
                return NULL;
        a->blocks = array_grow(a->blocks, a->len, &a->room, sizeof(struct block *));
        b = mem_new(sizeof(*b) + room);
        b->room = room;
        b->index = a->len;
        a->blocks[a->len++] = b;
        a->size += room;
        return b;
}

/* The last block takes the freed block's index. */
static void block_free(struct arena *a, struct block *b)
{
        a->blocks[b->index] = a->blocks[--a->len];
        a->blocks[b->index]->index = b->index;
        a->size -= b->room;
        if (a->shared == b)
                a->shared = NULL;
        secret_wipe(b->bytes, b->used);
        mem_free(b);
}

struct arena *arena_free(struct arena *a)
{
        if (!a)
                return NULL;
        for (size_t i = a->len; i > 0; i--)
                block_free(a, a->blocks[i - 1]);
        mem_free(a->blocks);
        return mem_free(a);
}

size_t arena_size(const struct arena *a)
{
        return a->size;
}

static size_t aligned(size_t size)
{
        return (size + alignof(max_align_t) - 1) & ~(alignof(max_align_t) - 1);
}

void *arena_take(struct arena *a, size_t size)
{
        struct block *b = a->shared;
        void *taken;

        if (size > a->cap)
                return NULL;
        size = aligned(size);
        if (size >= LARGE) {
                b = block_new(a, size);
        } else if (!b || size > b->room - b->used) {
                b = a->shared = block_new(a, size > a->next_block ? size : a->next_block);
                a->next_block = a->size < SHARED_MAX ? SHARED_MIN : SHARED_MAX;
        }
        if (!b)
                return NULL;
        taken = b->bytes + b->used;
        b->used += size;
        return taken;
}

void *arena_grow(struct arena *a, void *old, size_t old_size, size_t size)
{
        struct block *b = a->shared;
        size_t had = aligned(old_size), more = aligned(size) - had;
        void *moved;

        if (size > a->cap)
                return NULL;
        if (old && b && had + more < LARGE && (char *)old + had == b->bytes + b->used && more <= b->room - b->used) {
                b->used += more;
                return old;
        }
        moved = arena_take(a, size);
        if (!moved || !old)
                return moved;
        memcpy(moved, old, old_size);
        if (had >= LARGE)
                block_free(a, (struct block *)((char *)old - offsetof(struct block, bytes)));
        return moved;
}

static int by_address(const void *a, const void *b)
{
        uintptr_t x = (uintptr_t)(*(struct block *const *)a), y = (uintptr_t)(*(struct block *const *)b);

        return (x > y) - (x < y);
}

void arena_mark_begin(struct arena *a)
{
        if (a->len > 0)
                qsort(a->blocks, a->len, sizeof(struct block *), by_address);
        for (size_t i = 0; i < a->len; i++) {
                a->blocks[i]->index = i;
                a->blocks[i]->marked = false;
        }
}

void arena_mark(struct arena *a, const void *p)
{
        size_t from = 0, to = a->len;

        while (from < to) {
                size_t middle = from + (to - from) / 2;
                struct block *b = a->blocks[middle];

                if ((uintptr_t)p < (uintptr_t)b->bytes) {
                        to = middle;
                } else if ((uintptr_t)p > (uintptr_t)(b->bytes + b->used)) { /* an empty slice may point at the end */
                        from = middle + 1;
                } else {
                        b->marked = true;
                        return;
                }
        }
}

void arena_sweep(struct arena *a)
{
        for (size_t i = a->len; i > 0; i--)
                if (!a->blocks[i - 1]->marked)
                        block_free(a, a->blocks[i - 1]);
}
