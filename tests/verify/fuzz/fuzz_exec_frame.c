/* tests/verify/fuzz/fuzz_exec_frame.c: the framing of -relay. Input: the client's and the program's turns, separated by "|". */
#include <string.h>

#include "agent/ctl/exec/ctl_exec_relay.h"
#include "tests/verify/fuzz/fuzz.h"

/* Single bytes never take the fast path for runs, so this compares the two paths. */
static void compare(const struct exec_frame *a, const struct exec_frame *b)
{
        must(a->state == b->state && a->skip == b->skip && a->status == b->status && a->body_len == b->body_len);
        must(a->has_len == b->has_len && a->is_chunked == b->is_chunked && a->len == b->len);
        must(memcmp(a->line, b->line, sizeof(a->line)) == 0 && memcmp(a->tail, b->tail, sizeof(a->tail)) == 0);
}

/* How the bytes are split makes no difference, and a connection is idle only once a response has begun. */
int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
        const char *turn = (const char *)data, *end = turn + size;
        struct exec_dialog whole = {0}, split = {0};

        for (int from = EXEC_CLIENT; turn < end; from = !from) {
                const char *bar = memchr(turn, '|', (size_t)(end - turn));
                size_t len = (size_t)((bar ? bar : end) - turn);

                exec_dialog_follow(&whole, from, turn, len);
                for (size_t i = 0; i < len; i++) {
                        bool was_idle = exec_dialog_is_idle(&split), was_pinned = split.is_pinned;

                        exec_dialog_follow(&split, from, turn + i, 1);
                        must(!exec_dialog_is_idle(&split) || (split.frames[EXEC_PROGRAM].status >= 200 && !was_idle));
                        must(split.is_pinned || !was_pinned);
                }
                must(exec_dialog_is_idle(&whole) == exec_dialog_is_idle(&split));
                must(whole.is_pinned == split.is_pinned && whole.is_http == split.is_http);
                compare(&whole.frames[from], &split.frames[from]);
                turn = bar ? bar + 1 : end;
        }
        return 0;
}
