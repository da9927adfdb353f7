/* agent/template/run.c: the memory and the bounds of one execution, and the way out of it. */
#include "agent/template/run.h"

#include <errno.h>
#include <stdarg.h>
#include <stdio.h>
#include <string.h>

#include "agent/template/arena.h"
#include "agent/template/tree.h"
#include "agent/template/unicode.h"
#include "common/mem.h"

#define ANSWER_CHARGE_NSEC UINT64_C(50000000)

/*
 * The text of the template itself: where it is a literal, it names path and key. Of "key=value" the key alone is shown: somebody
 * may have written a password there.
 */
void run_quote(const struct run *r, const struct node *n, char out[RUN_QUOTE_LEN])
{
        struct text shown = tree_source(r->t, n);
        bool hidden = false;
        size_t len = 0, i;

        for (i = 0; i < shown.len && len + 8 < RUN_QUOTE_LEN; i++) {
                char c = shown.p[i];

                if (hidden && c == '\\')
                        i++;
                if (hidden && c != '"' && c != '`')
                        continue;
                hidden = c == '=' && i > 0 && i + 1 < shown.len && shown.p[i - 1] != ' ' && shown.p[i - 1] != ':' &&
                         shown.p[i + 1] != ' ';
                out[len++] = (unsigned char)c < ' ' ? ' ' : c;
                if (hidden)
                        len = (size_t)(stpcpy(out + len, "...") - out);
        }
        while (i < shown.len && len > 0 && (unsigned char)out[len - 1] >= 0x80)
                len--;
        strcpy(out + len, i < shown.len ? "..." : "");
}

_Noreturn static void leave(struct run *r, int code, const char *what)
{
        char place[RUN_QUOTE_LEN];
        unsigned line, column;

        mem_free(r->error);
        r->code = code;
        if (r->at) {
                tree_place(r->t, r->at, &line, &column);
                run_quote(r, r->at, place);
                r->error = mem_printf("%s:%u:%u: %s%s%s (in: %s)", tree_name(r->t), line, column,
                                      r->function ? r->function : "", r->function ? ": " : "", what, place);
        } else
                r->error = mem_printf("%s: %s", tree_name(r->t), what);
        longjmp(r->escape, 1);
}

void run_fail(struct run *r, const char *fmt, ...)
{
        char what[512];
        va_list args;

        va_start(args, fmt);
        vsnprintf(what, sizeof(what), fmt, args);
        va_end(args);
        leave(r, -EINVAL, what);
}

void run_fail_bound(struct run *r, const char *fmt, ...)
{
        char what[512];
        va_list args;

        va_start(args, fmt);
        vsnprintf(what, sizeof(what), fmt, args);
        va_end(args);
        leave(r, -EMSGSIZE, what);
}

void run_refuse(struct run *r, int code, char *error)
{
        char what[1024];

        snprintf(what, sizeof(what), "%s", error ? error : strerror(-code));
        mem_free(error);
        r->refused = true;
        leave(r, code, what);
}

static uint64_t cpu_nsec(void)
{
        struct timespec now = {0};

        (void)clock_gettime(CLOCK_THREAD_CPUTIME_ID, &now);
        return (uint64_t)now.tv_sec * 1000000000 + (uint64_t)now.tv_nsec;
}

void run_start_clock(struct run *r)
{
        r->cpu_deadline_nsec = cpu_nsec() + UINT64_C(1000000) * r->cpu_limit_msec;
}

/*
 * The agent saves a secret when it first hands it out, which is slow for a very large one and is not the template's fault. Only the
 * beginning of each call counts against the limit, which is enough to stop a template that asks for secrets without end.
 */
int run_call_answer(struct run *r, const struct template_ask *ask, struct template_reply *ret, char **ret_error)
{
        uint64_t before = cpu_nsec();
        int got = r->world->answer(r->world->context, ask, ret, ret_error);
        uint64_t spent = cpu_nsec() - before;

        if (spent > ANSWER_CHARGE_NSEC)
                r->cpu_deadline_nsec += spent - ANSWER_CHARGE_NSEC;
        return got;
}

/* Reading the CPU clock is a system call, so it is read only once per tick of the coarse clock, which costs nanoseconds. */
bool run_is_late(struct run *r)
{
        struct timespec tick = {0};

        (void)clock_gettime(CLOCK_MONOTONIC_COARSE, &tick);
        if (tick.tv_nsec != r->last_tick.tv_nsec || tick.tv_sec != r->last_tick.tv_sec) {
                r->last_tick = tick;
                r->is_late = cpu_nsec() > r->cpu_deadline_nsec;
        }
        return r->is_late;
}

void run_check_time(struct run *r)
{
        if (run_is_late(r))
                run_fail_bound(r,
                               "the template takes too long: more than %u ms of CPU time; simplify it, or raise "
                               "cpu_limit in template_config",
                               r->cpu_limit_msec);
}

void run_step(struct run *r, size_t count)
{
        if (count > RUN_STEPS_MAX - r->steps)
                run_fail_bound(r, "the template takes too long: more than %u steps", RUN_STEPS_MAX);
        r->steps += (uint32_t)count;
        run_check_time(r);
}

void *run_take(struct run *r, size_t size)
{
        void *p = arena_take(r->arena, size);

        if (!p)
                run_fail_bound(r, "the template needs more than %zu MiB of memory", RUN_MEMORY_MAX >> 20);
        run_check_time(r);
        return p;
}

struct text run_copy(struct run *r, struct text t)
{
        char *p = run_take(r, t.len + 1);

        if (t.len)
                memcpy(p, t.p, t.len);
        return (struct text){p, t.len};
}

const char *run_cstr(struct run *r, struct text t)
{
        if (t.len && memchr(t.p, '\0', t.len))
                run_fail(r, "a name contains a NUL character");
        return run_copy(r, t).p;
}

struct text run_printf(struct run *r, const char *fmt, ...)
{
        char small[512];
        va_list args;
        int len;

        va_start(args, fmt);
        len = vsnprintf(small, sizeof(small), fmt, args);
        va_end(args);
        if (len < 0 || (size_t)len >= sizeof(small))
                run_fail(r, "a string is too long");
        return run_copy(r, (struct text){small, (size_t)len});
}

static char *make_room(struct build *b, size_t more)
{
        size_t room = b->room * 2;

        if (more > TEMPLATE_OUTPUT_MAX - b->len)
                run_fail_bound(b->run, "a string is longer than %zu MiB", TEMPLATE_OUTPUT_MAX >> 20);
        if ((b->len + more) / 4096 != b->len / 4096)
                run_check_time(b->run);
        if (b->len + more < b->room)
                return b->p + b->len;
        if (room < b->len + more + 1) /* the spare room saves copying a large value when a short suffix follows */
                room = b->len + more + 1 + more / 64;
        if (room > TEMPLATE_OUTPUT_MAX + 1)
                room = TEMPLATE_OUTPUT_MAX + 1;
        if (room < 64)
                room = 64;
        b->p = arena_grow(b->run->arena, b->p, b->room, room);
        if (!b->p)
                run_fail_bound(b->run, "the template needs more than %zu MiB of memory", RUN_MEMORY_MAX >> 20);
        b->room = room;
        return b->p + b->len;
}

void build_add(struct build *b, const void *bytes, size_t len)
{
        if (len == 0)
                return;
        memcpy(make_room(b, len), bytes, len);
        b->len += len;
}

void build_text(struct build *b, struct text t)
{
        build_add(b, t.p, t.len);
}

void build_str(struct build *b, const char *text)
{
        build_add(b, text, strlen(text));
}

void build_char(struct build *b, char c)
{
        build_add(b, &c, 1);
}

void build_repeat(struct build *b, char c, size_t count)
{
        if (count == 0)
                return;
        memset(make_room(b, count), c, count);
        b->len += count;
}

void build_rune(struct build *b, uint32_t c)
{
        char bytes[4];

        build_add(b, bytes, unicode_write(c, bytes));
}

struct text build_done(const struct build *b)
{
        return (struct text){b->p ? b->p : "", b->len};
}
