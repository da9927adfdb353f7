/* agent/template/arena.h: memory that is wiped and freed in blocks, either all at once or when no longer referenced. */
#ifndef AGENT_TEMPLATE_ARENA_H
#define AGENT_TEMPLATE_ARENA_H

#include <stddef.h>

struct arena;

struct arena *arena_new(size_t first_block, size_t cap); /* new */
struct arena *arena_free(struct arena *a);               /* wipes; takes NULL; returns NULL */
void *arena_take(struct arena *a, size_t size);          /* zeroed, aligned; NULL past the cap */
/* Like realloc(): the old pointer is invalid afterwards. NULL past the cap, and the old pointer stays valid. */
void *arena_grow(struct arena *a, void *old, size_t old_size, size_t size);
size_t arena_size(const struct arena *a); /* the bytes that count against the cap */

/*
 * Mark and sweep. Call arena_mark_begin(), then arena_mark() for every pointer that is still in use, then arena_sweep(), which
 * frees each block that no marked pointer points into. Nothing moves. Pointers outside the arena are ignored.
 */
void arena_mark_begin(struct arena *a);
void arena_mark(struct arena *a, const void *p);
void arena_sweep(struct arena *a);

#endif
