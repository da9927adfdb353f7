/* agent/template/sprig_math.c: Sprig's arithmetic. Arguments of any type are converted, and what is not a number counts as 0. */
#include <math.h>
#include <openssl/bn.h>
#include <stdlib.h>
#include <string.h>
#include <sys/random.h>

#include "agent/template/number.h"
#include "agent/template/sprig.h"
#include "agent/template/tree.h"
#include "common/mem.h"

#define DIVISION_DECIMALS 16
#define DIGITS_MAX        5000 /* of an intermediate decimal result, and for its exponent */

/* --- integers, which wrap around --- */

/* consul-template's operators take the left operand last. */
static struct value apply(struct run *r, struct value (*operation)(struct run *, struct value *, size_t),
                          struct value left, struct value right)
{
        return operation(r, (struct value[]){value_int64(sprig_int64(right)), value_int64(sprig_int64(left))}, 2);
}

static struct value fold(struct run *r, struct value (*operation)(struct run *, struct value *, size_t),
                         const struct value *a, size_t len)
{
        struct value result = value_int64(len > 0 ? sprig_int64(a[0]) : 0);

        for (size_t i = 1; i < len; i++)
                result = apply(r, operation, result, a[i]);
        return result;
}

static struct value add(struct run *r, struct value *a, size_t len)
{
        return fold(r, function_add, a, len);
}

static struct value add_one(struct run *r, struct value *a, size_t len)
{
        (void)len;
        return apply(r, function_add, a[0], value_int(1));
}

static struct value subtract(struct run *r, struct value *a, size_t len)
{
        return fold(r, function_subtract, a, len);
}

static struct value multiply(struct run *r, struct value *a, size_t len)
{
        return fold(r, function_multiply, a, len);
}

static struct value divide(struct run *r, struct value *a, size_t len)
{
        return fold(r, function_divide, a, len);
}

static struct value modulo(struct run *r, struct value *a, size_t len)
{
        return fold(r, function_modulo, a, len);
}

static struct value maximum(struct run *r, struct value *a, size_t len)
{
        return fold(r, function_maximum, a, len);
}

static struct value minimum(struct run *r, struct value *a, size_t len)
{
        return fold(r, function_minimum, a, len);
}

static struct value from_octal(struct run *r, struct value *a, size_t len)
{
        int64_t i;

        (void)len;
        return value_int64(number_read_int(sprig_string(r, a[0]), 8, &i) < 0 ? 0 : i);
}

static struct value steps(struct run *r, int64_t start, int64_t stop, int64_t step)
{
        struct value list = value_list(r, VALUE_LIST, 0);

        for (int64_t i = start; step > 0 ? i < stop : step < 0 && i > stop;) {
                value_append(r, list, value_int(i));
                if (__builtin_add_overflow(i, step, &i))
                        break;
        }
        return list;
}

static struct value until_step(struct run *r, struct value *a, size_t len)
{
        (void)len;
        return steps(r, a[0].i, a[1].i, a[2].i);
}

/* [first [step]] last */
static struct value sequence(struct run *r, struct value *a, size_t len)
{
        int64_t first = len > 1 ? a[0].i : 1, last = len > 0 ? a[len - 1].i : 0, direction = last < first ? -1 : 1;
        struct text list;

        if (len == 0 || len > 3)
                return value_text(TEXT(""));
        list = sprig_string(
                r, steps(r, first, (int64_t)((uint64_t)last + (uint64_t)direction), len == 3 ? a[1].i : direction));
        return value_text((struct text){list.p + 1, list.len - 2});
}

/*
 * Returns 64 bits that depend on a random key of this process, the template, the place of the call, and how often this
 * execution has drawn there. Every execution of a template thus draws the same numbers. Otherwise, a number in the arguments of
 * `secret` would request a new secret on each pass without end, and each execution would rewrite the file and run its command.
 */
static uint64_t draw(struct run *r)
{
        static char key[32];
        static bool has_key;
        struct text place = run_printf(r, "%u", r->at->from);
        const struct value *drawn = value_find(&r->draws, place);
        int64_t count = drawn ? drawn->i + 1 : 0;
        struct build message = {.run = r};
        struct value digest;
        uint64_t bits = 0;

        if (!has_key && getrandom(key, sizeof(key), 0) != (ssize_t)sizeof(key))
                run_fail(r, "the kernel did not provide random numbers");
        has_key = true;
        value_set(r, &r->draws, place, value_int64(count));
        build_text(&message, run_printf(r, "%u %lld ", r->at->from, (long long)count));
        build_str(&message, r->identity ? r->identity : "");
        digest = function_hmac_sha256(
                r, (struct value[]){value_text(build_done(&message)), value_text((struct text){key, sizeof(key)})}, 2);
        (void)number_read_uint((struct text){digest.text.p, 16}, 16, &bits);
        return bits;
}

static struct value random_int(struct run *r, struct value *a, size_t len)
{
        uint64_t span = (uint64_t)a[1].i - (uint64_t)a[0].i, bits;

        (void)len;
        if (a[1].i <= a[0].i || span > INT64_MAX)
                run_fail(r, "the maximum must be greater than the minimum, by less than 2^63");
        do /* The remainder of the lowest values would be biased. */
                bits = draw(r);
        while (bits < (0 - span) % span);
        return value_int(a[0].i + (int64_t)(bits % span));
}

/* --- floating-point numbers, without libm --- */

static double float_of(struct value v)
{
        double f;

        switch (v.type) {
        case VALUE_FLOAT: return v.f;
        case VALUE_UINT64: return (double)v.u;
        case VALUE_STRING:
        case VALUE_NUMBER: return number_read_float(v.text, &f) ? f : 0;
        default: return (double)sprig_int64(v);
        }
}

static struct value to_float(struct run *r, struct value *a, size_t len)
{
        (void)r, (void)len;
        return value_float(float_of(a[0]));
}

/* direction: 1 rounds up, -1 rounds down. */
static double round_towards(double f, double direction)
{
        double whole;

        return modf(f, &whole) * direction > 0 ? whole + direction : whole;
}

static struct value round_up(struct run *r, struct value *a, size_t len)
{
        (void)r, (void)len;
        return value_float(round_towards(float_of(a[0]), 1));
}

static struct value round_down(struct run *r, struct value *a, size_t len)
{
        (void)r, (void)len;
        return value_float(round_towards(float_of(a[0]), -1));
}

/* Multiplies in the order of Go's math.Pow, so that the rounding errors are the same. */
static double power_of_ten(int64_t exponent)
{
        int square_shift, shift = 0;
        double square = frexp(10, &square_shift), product = 1;

        if (exponent > 400 || exponent < -400)
                return exponent > 0 ? INFINITY : 0;
        for (int64_t bits = llabs(exponent); bits > 0; bits >>= 1) {
                if (bits & 1) {
                        product *= square;
                        shift += square_shift;
                }
                square *= square;
                square_shift *= 2;
                if (square < 0.5) {
                        square *= 2;
                        square_shift--;
                }
        }
        return exponent < 0 ? ldexp(1 / product, -shift) : ldexp(product, shift);
}

/* number decimals [threshold]. As in Sprig, a negative number is always rounded down. */
static struct value round_to(struct run *r, struct value *a, size_t len)
{
        double scale = power_of_ten(a[1].i), scaled = scale * float_of(a[0]), whole;

        (void)r;
        return value_float(round_towards(scaled, modf(scaled, &whole) >= (len > 2 ? a[2].f : 0.5) ? 1 : -1) / scale);
}

/* direction: 1 for the largest, -1 for the smallest. As in Go, an infinity wins over NaN, and NaN over any other number. */
static struct value extreme(const struct value *a, size_t len, double direction)
{
        double best = float_of(a[0]) * direction;

        for (size_t i = 1; i < len && best != INFINITY; i++) {
                double f = float_of(a[i]) * direction;

                if (f > best || f == INFINITY || isnan(f) || (f == best && signbit(best)))
                        best = f;
        }
        return value_float(best * direction);
}

static struct value float_maximum(struct run *r, struct value *a, size_t len)
{
        (void)r;
        return extreme(a, len, 1);
}

static struct value float_minimum(struct run *r, struct value *a, size_t len)
{
        (void)r;
        return extreme(a, len, -1);
}

/* --- decimal arithmetic, in which 0.1 + 0.2 is 0.3 --- */

struct decimal {
        const char *digits; /* an integer, which may have a sign */
        long exponent;
};

static struct decimal decimal_of(struct run *r, struct value v)
{
        struct build text = {.run = r}, digits = {.run = r};
        double f = float_of(v);
        const char *p;
        long decimals = -1;

        if (!isfinite(f))
                run_fail(r, "an operand is NaN or infinite");
        number_write_float(&text, f, 'e', -1);
        for (p = run_cstr(r, build_done(&text)); *p != 'e'; p++) {
                build_repeat(&digits, *p, *p != '.');
                decimals += *p != '.' && *p != '-';
        }
        return (struct decimal){run_cstr(r, build_done(&digits)), strtol(p + 1, NULL, 10) - decimals};
}

static bool append_zeros(BIGNUM *n, long count)
{
        for (; count > 0; count--)
                if (!BN_mul_word(n, 10))
                        return false;
        return true;
}

/* Rounds half away from zero. */
static bool divide_rounded(BIGNUM *x, const BIGNUM *y, BN_CTX *context)
{
        bool is_negative = BN_is_negative(x) != BN_is_negative(y);
        BIGNUM *remainder = BN_CTX_get(context);

        if (!remainder || !BN_div(x, remainder, x, y, context) || !BN_lshift1(remainder, remainder))
                return false;
        return BN_ucmp(remainder, y) < 0 || (is_negative ? BN_sub_word(x, 1) : BN_add_word(x, 1));
}

/* Writes the result's digits to `digits`, which has DIGITS_MAX bytes. Return: false if they do not fit. */
static bool calculate(char op, struct decimal *left, struct decimal right, char *digits)
{
        long shift = left->exponent - right.exponent + (op == '/' ? DIVISION_DECIMALS : 0);
        BN_CTX *context = BN_CTX_new();
        BIGNUM *x = NULL, *y = NULL;
        bool ok = context && BN_dec2bn(&x, left->digits) && BN_dec2bn(&y, right.digits);
        char *text;

        if (!ok)
                mem_exhausted();
        BN_CTX_start(context);
        if (op == '*') {
                ok = BN_mul(x, x, y, context);
                left->exponent += right.exponent;
        } else if (op == '/') {
                ok = append_zeros(x, shift) && append_zeros(y, -shift) && divide_rounded(x, y, context);
                left->exponent = -DIVISION_DECIMALS;
        } else {
                ok = append_zeros(x, shift) && append_zeros(y, -shift) &&
                     (op == '+' ? BN_add(x, x, y) : BN_sub(x, x, y));
                left->exponent = shift > 0 ? right.exponent : left->exponent;
        }
        text = ok ? BN_bn2dec(x) : NULL;
        if (!text)
                mem_exhausted();
        ok = strlen(text) < DIGITS_MAX && labs(left->exponent) < DIGITS_MAX;
        if (ok)
                left->digits = memcpy(digits, text, strlen(text) + 1);
        OPENSSL_clear_free(text, strlen(text));
        BN_clear_free(x);
        BN_clear_free(y);
        BN_CTX_end(context);
        BN_CTX_free(context);
        return ok;
}

static struct value fold_decimals(struct run *r, char op, struct value first, const struct value *others, size_t len)
{
        struct decimal result = decimal_of(r, first);
        char *digits = run_take(r, DIGITS_MAX);
        struct build text = {.run = r};

        for (size_t i = 0; i < len; i++) {
                if (op == '/' && float_of(others[i]) == 0)
                        run_fail(r, "division by zero");
                if (!calculate(op, &result, decimal_of(r, others[i]), digits))
                        run_fail_bound(r, "an intermediate result has more than %d digits", DIGITS_MAX);
        }
        build_str(&text, strcmp(result.digits, "-0") == 0 ? "0" : result.digits);
        build_text(&text, run_printf(r, "e%ld", result.exponent));
        return value_float(strtod(run_cstr(r, build_done(&text)), NULL));
}

static struct value decimal_add(struct run *r, struct value *a, size_t len)
{
        return fold_decimals(r, '+', value_int(0), a, len);
}

static struct value decimal_add_one(struct run *r, struct value *a, size_t len)
{
        return fold_decimals(r, '+', value_int(1), a, len);
}

static struct value decimal_subtract(struct run *r, struct value *a, size_t len)
{
        return fold_decimals(r, '-', a[0], a + 1, len - 1);
}

static struct value decimal_multiply(struct run *r, struct value *a, size_t len)
{
        return fold_decimals(r, '*', a[0], a + 1, len - 1);
}

static struct value decimal_divide(struct run *r, struct value *a, size_t len)
{
        return fold_decimals(r, '/', a[0], a + 1, len - 1);
}

static const struct function functions[] = {
        {"sprig_add", "a*", add},
        {"sprig_add1", "a", add_one},
        {"sprig_sub", "aa", subtract},
        {"sprig_mul", "aa*", multiply},
        {"sprig_div", "aa", divide},
        {"sprig_mod", "aa", modulo},
        {"sprig_max", "aa*", maximum},
        {"sprig_biggest", "aa*", maximum},
        {"sprig_min", "aa*", minimum},
        {"sprig_toDecimal", "a", from_octal},
        {"sprig_untilStep", "iii", until_step},
        {"sprig_seq", "i*", sequence},
        {"sprig_randInt", "ii", random_int},
        {"sprig_float64", "a", to_float},
        {"sprig_ceil", "a", round_up},
        {"sprig_floor", "a", round_down},
        {"sprig_round", "aif*", round_to},
        {"sprig_maxf", "aa*", float_maximum},
        {"sprig_minf", "aa*", float_minimum},
        {"sprig_addf", "a*", decimal_add},
        {"sprig_add1f", "a", decimal_add_one},
        {"sprig_subf", "aa*", decimal_subtract},
        {"sprig_mulf", "aa*", decimal_multiply},
        {"sprig_divf", "aa*", decimal_divide},
};

const struct function_table sprig_math_functions = {functions, array_len(functions)};
