/* common/loop/loop_calls.h: a queue of calls: first in, first out. One thread, or under its owner's lock. */
#ifndef COMMON_LOOP_CALLS_H
#define COMMON_LOOP_CALLS_H

#include <stdbool.h>
#include <stddef.h>

#include "common/loop/loop.h"

struct call {
        loop_fn fn; /* NULL: cancelled */
        void *arg;
};

struct calls { /* all zero at first; grows as needed and keeps its memory, which mem_free(items) gives back */
        struct call *items;
        size_t head, len, cap;
};

void calls_push(struct calls *q, loop_fn fn, void *arg);
bool calls_pop(struct calls *q, struct call *ret_call); /* false: it is empty */
size_t calls_count(const struct calls *q);
void calls_cancel(struct calls *q, loop_fn fn, const void *arg);

#endif
