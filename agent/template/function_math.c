/* agent/template/function_math.c: arithmetic for pipes: `7 | divide 2` is 3, so the last argument is the left one. */
#include <math.h>

#include "agent/template/function.h"

enum sort { SORT_NONE, SORT_INT, SORT_UINT, SORT_FLOAT };

static enum sort sort_of(struct run *r, struct value v)
{
        switch (v.type) {
        case VALUE_INT:
        case VALUE_INT64: return SORT_INT;
        case VALUE_UINT8:
        case VALUE_UINT64: return SORT_UINT;
        case VALUE_FLOAT: return SORT_FLOAT;
        default:
                run_fail(r, "wrong type: expected a number, got %s%s",
                         v.type == VALUE_NONE || v.type == VALUE_NIL ? "nothing" : value_type_name(v),
                         v.type == VALUE_NUMBER   ? "; write: print .x | parseInt"
                         : v.type == VALUE_STRING ? "; use parseInt"
                                                  : "");
        }
}

static double as_float(struct value v, enum sort sort)
{
        return sort == SORT_FLOAT ? v.f : sort == SORT_INT ? (double)v.i : (double)v.u;
}

static double on_floats(struct run *r, char op, double a, double b)
{
        switch (op) {
        case '+': return a + b;
        case '-': return a - b;
        case '*': return a * b;
        case '/': return a / b;
        default: run_fail(r, "modulo requires integers");
        }
}

/* With wrap-around, as Go; the smallest number divided by -1 is itself. */
static uint64_t on_integers(struct run *r, char op, uint64_t a, uint64_t b, bool is_signed)
{
        bool negate = is_signed && b == UINT64_MAX;

        if ((op == '/' || op == '%') && b == 0)
                run_fail(r, "division by zero");
        switch (op) {
        case '+': return a + b;
        case '-': return a - b;
        case '*': return a * b;
        case '/': return negate ? 0 - a : is_signed ? (uint64_t)((int64_t)a / (int64_t)b) : a / b;
        default: return negate ? 0 : is_signed ? (uint64_t)((int64_t)a % (int64_t)b) : a % b;
        }
}

static struct value calculate(struct run *r, char op, struct value b, struct value a)
{
        enum sort sa = sort_of(r, a), sb = sort_of(r, b);

        if (sa == SORT_FLOAT || sb == SORT_FLOAT)
                return value_float(on_floats(r, op, as_float(a, sa), as_float(b, sb)));
        if (sa == SORT_UINT && sb == SORT_UINT)
                return (struct value){.type = VALUE_UINT64, .u = on_integers(r, op, a.u, b.u, false)};
        return value_int64((int64_t)on_integers(r, op, a.u, b.u, true));
}

/* Of int, uint and float the kinds stay: the smaller of 2 and 2.5 is a whole number. */
static struct value widened(struct value v, enum sort sort)
{
        v.type = sort == SORT_INT ? VALUE_INT64 : sort == SORT_UINT ? VALUE_UINT64 : VALUE_FLOAT;
        return v;
}

static struct value extreme(struct run *r, struct value b, struct value a, bool largest)
{
        enum sort sa = sort_of(r, a), sb = sort_of(r, b);
        bool a_wins;

        if (sa == SORT_FLOAT || sb == SORT_FLOAT)
                a_wins = largest ? as_float(a, sa) > as_float(b, sb) : as_float(a, sa) < as_float(b, sb);
        else if (sa == SORT_UINT && sb == SORT_UINT)
                a_wins = largest ? a.u > b.u : a.u < b.u;
        else
                a_wins = largest ? a.i > b.i : a.i < b.i;
        return a_wins ? widened(a, sa) : widened(b, sb);
}

struct value function_add(struct run *r, struct value *a, size_t len)
{
        (void)len;
        return calculate(r, '+', a[0], a[1]);
}

struct value function_subtract(struct run *r, struct value *a, size_t len)
{
        (void)len;
        return calculate(r, '-', a[0], a[1]);
}

struct value function_multiply(struct run *r, struct value *a, size_t len)
{
        (void)len;
        return calculate(r, '*', a[0], a[1]);
}

struct value function_divide(struct run *r, struct value *a, size_t len)
{
        (void)len;
        return calculate(r, '/', a[0], a[1]);
}

struct value function_modulo(struct run *r, struct value *a, size_t len)
{
        (void)len;
        return calculate(r, '%', a[0], a[1]);
}

struct value function_minimum(struct run *r, struct value *a, size_t len)
{
        (void)len;
        return extreme(r, a[0], a[1], false);
}

struct value function_maximum(struct run *r, struct value *a, size_t len)
{
        (void)len;
        return extreme(r, a[0], a[1], true);
}
