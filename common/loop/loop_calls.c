/* common/loop/loop_calls.c: a queue of calls. */
#include "common/loop/loop_calls.h"

#include <string.h>

#include "common/array.h"
#include "common/mem.h"

void calls_push(struct calls *q, loop_fn fn, void *arg)
{
        if (q->len == q->cap && q->head > 0) {
                memmove(q->items, q->items + q->head, (q->len - q->head) * sizeof(*q->items));
                q->len -= q->head;
                q->head = 0;
        }
        q->items = array_grow(q->items, q->len, &q->cap, sizeof(*q->items));
        q->items[q->len++] = (struct call){fn, arg};
}

bool calls_pop(struct calls *q, struct call *ret_call)
{
        if (q->head == q->len)
                return false;
        *ret_call = q->items[q->head++];
        if (q->head == q->len)
                q->head = q->len = 0;
        return true;
}

size_t calls_count(const struct calls *q)
{
        return q->len - q->head;
}

void calls_cancel(struct calls *q, loop_fn fn, const void *arg)
{
        for (size_t i = q->head; i < q->len; i++)
                if (q->items[i].fn == fn && q->items[i].arg == arg)
                        q->items[i].fn = NULL;
}
