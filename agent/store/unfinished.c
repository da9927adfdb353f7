/* agent/store/unfinished.c: builds the entries of the status list `unfinished`. */
#include "agent/store/unfinished.h"

#include <stdarg.h>

void unfinished_add(json_t *list, enum unfinished_kind kind, const char *secret, const char *fmt, ...)
{
        va_list args;
        json_t *text;

        va_start(args, fmt);
        text = json_vsprintf(fmt, args);
        va_end(args);
        if (!text) /* The entry must count even then. */
                text = json_string("the cause is not valid UTF-8; see the agent's log");
        json_array_append_new(
                list, json_pack("{s:s?, s:b, s:o}", "secret", secret, "old", kind == UNFINISHED_OLD, "text", text));
}
