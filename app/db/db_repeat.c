/* app/db/db_repeat.c: a line that may come again and again: told a few times a minute. */
#include "app/db/db_repeat.h"

#include <stddef.h>

#include "common/clock.h"

#define WINDOW_USEC (60 * USEC_PER_SEC)

const char *db_repeat_tell(struct db_repeat *r, bool is_first, uint64_t now_usec)
{
        if (is_first)
                r->is_row_told = false;
        if (now_usec - r->since_usec >= WINDOW_USEC) {
                r->since_usec = now_usec;
                r->told = 0;
        }
        if (r->is_row_told || r->told >= DB_REPEAT_MAX)
                return NULL;
        r->is_row_told = true;
        return ++r->told == DB_REPEAT_MAX ? "; similar messages are suppressed for up to a minute" : "";
}
