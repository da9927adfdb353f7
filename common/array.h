/* common/array.h: arrays that grow by doubling. */
#ifndef COMMON_ARRAY_H
#define COMMON_ARRAY_H

#include <stddef.h>

#include "common/mem.h"

/* Makes room for one more item, and updates *cap. Steals items and returns the array, which may have moved. Not for secrets. */
static inline void *array_grow(void *items, size_t len, size_t *cap, size_t item_size)
{
        if (len < *cap)
                return items;
        *cap = *cap ? *cap * 2 : 4;
        return mem_resize(items, *cap, item_size);
}

#endif
