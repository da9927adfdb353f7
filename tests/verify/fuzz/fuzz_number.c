/* tests/verify/fuzz/fuzz_number.c: numbers of templates, written as Go writes them and read again: the same number. */
#include <math.h>
#include <string.h>

#include "agent/template/arena.h"
#include "agent/template/number.h"
#include "agent/template/run.h"
#include "tests/verify/fuzz/fuzz.h"

#define MEMORY_MAX ((size_t)1 << 20)

static bool is_same(double a, double b)
{
        return (isnan(a) && isnan(b)) || memcmp(&a, &b, sizeof(a)) == 0;
}

/* As few digits as tell it from its neighbours do so, in each form. */
static void write_and_read(struct run *r, double f)
{
        static const char verbs[] = "eEfgGxX";

        for (const char *verb = verbs; *verb; verb++) {
                struct build out = {.run = r};
                double again;

                number_write_float(&out, f, *verb, -1);
                must(number_read_float(build_done(&out), &again) && is_same(f, again));
        }
        if (isfinite(f)) {
                struct build out = {.run = r};
                double again;

                number_write_json(&out, f);
                must(number_read_float(build_done(&out), &again) && is_same(f, again));
        }
}

static void read_text(struct run *r, struct text t)
{
        struct number number;
        uint64_t whole;
        int64_t i;
        double f;

        if (number_read_float(t, &f))
                write_and_read(r, f);
        if (number_read_int(t, 10, &i) == 0 && i >= 0)
                must(number_read_uint(t, 10, &whole) == 0 || strchr("+-", *t.p));
        if (!number_constant(t, t.len > 1 && *t.p == '\'' && t.p[t.len - 1] == '\'', &number))
                must(number.is_int || number.is_uint || number.is_float);
}

/* The first eight bytes are a number, the rest is one as text. */
int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
        struct run run = {.arena = arena_new(4096, MEMORY_MAX)};
        double f;

        if (size >= sizeof(f)) {
                memcpy(&f, data, sizeof(f));
                write_and_read(&run, f);
                read_text(&run, (struct text){(const char *)data + sizeof(f), size - sizeof(f)});
        }
        arena_free(run.arena);
        return 0;
}
