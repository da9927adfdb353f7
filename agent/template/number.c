/* agent/template/number.c: numbers read and written as Go's strconv does. */
#include "agent/template/number.h"

#include <math.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "agent/template/lexer.h"
#include "agent/template/run.h"
#include "common/encoding.h"

#define DIGITS_MAX 17

/* An underscore stands between digits, or between the prefix and a digit. */
static bool underscores_fit(struct text t)
{
        char before = '^';
        size_t i = 0;
        bool hex = false;

        if (t.len && (t.p[0] == '-' || t.p[0] == '+'))
                i = 1;
        if (t.len >= i + 2 && t.p[i] == '0' && strchr("bBoOxX", t.p[i + 1])) {
                hex = (t.p[i + 1] | 32) == 'x';
                before = '0';
                i += 2;
        }
        for (; i < t.len; i++) {
                bool digit = (t.p[i] >= '0' && t.p[i] <= '9') || (hex && hex_digit(t.p[i]) >= 0);

                if (t.p[i] == '_' && before != '0')
                        return false;
                if (!digit && t.p[i] != '_' && before == '_')
                        return false;
                before = digit ? '0' : t.p[i] == '_' ? '_' : '!';
        }
        return before != '_';
}

static unsigned take_prefix(struct text *t)
{
        char second = t->len >= 2 ? t->p[1] | 32 : '\0';
        unsigned base = 10;

        if (t->len < 2 || t->p[0] != '0')
                return 10;
        base = second == 'x' ? 16 : second == 'b' ? 2 : 8;
        if (base != 8 || second == 'o') {
                t->p += 2;
                t->len -= 2;
        } else {
                t->p++;
                t->len--;
        }
        return base;
}

int number_read_uint(struct text t, unsigned base, uint64_t *ret)
{
        struct text whole = t;
        bool any_base = base == 0, underscores = false, beyond = false;
        uint64_t n = 0;

        if (any_base)
                base = take_prefix(&t);
        if (t.len == 0)
                return -EINVAL;
        for (size_t i = 0; i < t.len; i++) {
                int digit = hex_digit(t.p[i]);

                if (any_base && t.p[i] == '_') {
                        underscores = true;
                        continue;
                }
                if (digit < 0 || (unsigned)digit >= base)
                        return -EINVAL;
                beyond = beyond || n > (UINT64_MAX - (uint64_t)digit) / base;
                n = n * base + (uint64_t)digit;
        }
        if (underscores && !underscores_fit(whole))
                return -EINVAL;
        if (beyond)
                return -ERANGE;
        *ret = n;
        return 0;
}

int number_read_int(struct text t, unsigned base, int64_t *ret)
{
        bool negative = t.len && t.p[0] == '-';
        uint64_t n;
        int r;

        if (t.len && (t.p[0] == '-' || t.p[0] == '+')) {
                t.p++;
                t.len--;
        }
        r = number_read_uint(t, base, &n);
        if (r < 0)
                return r;
        if (n > (uint64_t)INT64_MAX + negative)
                return -ERANGE;
        *ret = negative ? (int64_t)(0 - n) : (int64_t)n;
        return 0;
}

/* [digits][.digits][exponent], or the same in hexadecimal, whose exponent must be there. */
static bool is_float(struct text t)
{
        size_t i = t.len && (t.p[0] == '-' || t.p[0] == '+'), digits = 0, exponent = 0;
        bool hex = t.len >= i + 2 && t.p[i] == '0' && (t.p[i + 1] | 32) == 'x', point = false;

        for (i += hex ? 2 : 0; i < t.len; i++) {
                if (t.p[i] == '.' && !point)
                        point = true;
                else if (hex ? hex_digit(t.p[i]) >= 0 : t.p[i] >= '0' && t.p[i] <= '9')
                        digits++;
                else if (t.p[i] != '_')
                        break;
        }
        if (digits == 0)
                return false;
        if (i == t.len)
                return !hex;
        if ((t.p[i] | 32) != (hex ? 'p' : 'e'))
                return false;
        i++;
        if (i < t.len && (t.p[i] == '-' || t.p[i] == '+'))
                i++;
        for (; i < t.len && ((t.p[i] >= '0' && t.p[i] <= '9') || t.p[i] == '_'); i++)
                exponent += t.p[i] != '_';
        return exponent > 0 && i == t.len && underscores_fit(t);
}

static bool is_special(struct text t, double *ret)
{
        bool sign = t.len && (t.p[0] == '-' || t.p[0] == '+');
        size_t len = t.len - sign;
        const char *p = t.p + sign;

        if ((len == 3 && strncasecmp(p, "inf", 3) == 0) || (len == 8 && strncasecmp(p, "infinity", 8) == 0)) {
                *ret = sign && t.p[0] == '-' ? -INFINITY : INFINITY;
                return true;
        }
        if (!sign && len == 3 && strncasecmp(p, "nan", 3) == 0) {
                *ret = NAN;
                return true;
        }
        return false;
}

bool number_read_float(struct text t, double *ret)
{
        char small[400], *all = small;
        size_t len = 0;
        double f;

        if (is_special(t, ret))
                return true;
        if (!is_float(t))
                return false;
        if (t.len >= sizeof(small)) { /* of no secret worth: wiped all the same */
                all = malloc(t.len + 1);
                if (!all)
                        return false;
        }
        for (size_t i = 0; i < t.len; i++)
                if (t.p[i] != '_')
                        all[len++] = t.p[i];
        all[len] = '\0';
        f = strtod(all, NULL);
        explicit_bzero(all, len);
        if (all != small)
                free(all);
        if (isinf(f))
                return false;
        *ret = f;
        return true;
}

/* The shortest digits that read back as the same number, without a point; ret_point: how many stand before it. */
static size_t shortest(double f, char digits[DIGITS_MAX + 1], int *ret_point)
{
        char text[40];
        size_t len = 0;
        int precision = 0;

        do
                snprintf(text, sizeof(text), "%.*e", precision, f);
        while (strtod(text, NULL) != f && ++precision < DIGITS_MAX);
        for (const char *p = text; *p != 'e'; p++)
                if (*p != '.')
                        digits[len++] = *p;
        while (len > 1 && digits[len - 1] == '0')
                len--;
        digits[len] = '\0';
        *ret_point = f == 0 ? 1 : atoi(strchr(text, 'e') + 1) + 1;
        return len;
}

static void write_exponent(struct build *b, const char *digits, size_t len, int point, char e)
{
        char exponent[16];

        build_add(b, digits, 1);
        if (len > 1) {
                build_char(b, '.');
                build_add(b, digits + 1, len - 1);
        }
        snprintf(exponent, sizeof(exponent), "%c%c%02d", e, point - 1 < 0 ? '-' : '+', abs(point - 1));
        build_str(b, exponent);
}

static void write_plain(struct build *b, const char *digits, size_t len, int point)
{
        size_t whole = point > 0 ? (size_t)point : 0;

        if (whole == 0)
                build_char(b, '0');
        build_add(b, digits, whole < len ? whole : len);
        if (whole > len)
                build_repeat(b, '0', whole - len);
        if (whole >= len)
                return;
        build_char(b, '.');
        if (point < 0)
                build_repeat(b, '0', (size_t)-point);
        build_add(b, digits + whole, len - whole);
}

static void write_shortest(struct build *b, double f, char verb)
{
        char digits[DIGITS_MAX + 1];
        int point;
        size_t len;
        bool by_exponent;

        if (signbit(f))
                build_char(b, '-');
        len = shortest(fabs(f), digits, &point);
        by_exponent = (verb | 32) == 'e' || ((verb | 32) == 'g' && (point - 1 < -4 || point - 1 >= 6));
        if (by_exponent)
                write_exponent(b, digits, len, point, verb == 'E' || verb == 'G' ? 'E' : 'e');
        else
                write_plain(b, digits, len, point);
}

/* With two digits of exponent at least, where C writes one. */
static void write_hex(struct build *b, double f, char verb, int precision)
{
        char text[64], *p;

        if (precision > 20)
                precision = 20;
        if (precision < 0)
                snprintf(text, sizeof(text), verb == 'x' ? "%a" : "%A", f);
        else
                snprintf(text, sizeof(text), verb == 'x' ? "%.*a" : "%.*A", precision, f);
        p = strchr(text, verb == 'x' ? 'p' : 'P') + 2;
        build_add(b, text, (size_t)(p - text));
        if (strlen(p) < 2)
                build_char(b, '0');
        build_str(b, p);
}

/* The mantissa as it is kept, and the power of two that it counts. */
static void write_binary(struct build *b, double f)
{
        bool tiny = f != 0 && fabs(f) < 0x1p-1022;
        int exponent = -1022;
        double mantissa = f;

        if (f != 0 && !tiny)
                mantissa = frexp(f, &exponent);
        else
                exponent = -1021;
        build_text(b, run_printf(b->run, "%s%.0fp%+d", signbit(f) ? "-" : "",
                                 fabs(tiny ? f * 0x1p1022 * 0x1p52 : mantissa * 0x1p53), exponent - 53));
}

void number_write_float(struct build *b, double f, char verb, int precision)
{
        char fmt[] = {'%', '.', '*', verb, '\0'};
        size_t room = (size_t)(precision < 0 ? 0 : precision) + 400;
        char *text;

        if (isnan(f) || isinf(f)) {
                build_str(b, isnan(f) ? "NaN" : f < 0 ? "-Inf" : "+Inf");
                return;
        }
        if (verb == 'b') {
                write_binary(b, f);
                return;
        }
        if (verb == 'x' || verb == 'X') {
                write_hex(b, f, verb, precision);
                return;
        }
        if (precision < 0) {
                write_shortest(b, f, verb);
                return;
        }
        text = run_take(b->run, room);
#pragma GCC diagnostic push
#pragma GCC diagnostic ignored "-Wformat-nonliteral"
        snprintf(text, room, fmt, precision, f);
#pragma GCC diagnostic pop
        build_str(b, text);
}

void number_write_json(struct build *b, double f)
{
        char digits[DIGITS_MAX + 1];
        double size = fabs(f);
        int point;
        size_t len;

        if (size == 0 || (size >= 1e-6 && size < 1e21)) {
                write_shortest(b, f, 'f');
                return;
        }
        if (f < 0)
                build_char(b, '-');
        len = shortest(size, digits, &point);
        write_exponent(b, digits, len, point, 'e');
        if (b->len >= 4 && memcmp(b->p + b->len - 4, "e-0", 3) == 0) { /* e-09 is e-9 */
                b->p[b->len - 2] = b->p[b->len - 1];
                b->len--;
        }
}

struct text number_float_text(struct run *r, double f)
{
        struct build b = {.run = r};

        number_write_float(&b, f, 'g', -1);
        return build_done(&b);
}

/* What has a point or an exponent is a floating number where any will do, and all types that can hold it where one is asked for. */
static const char *floating(struct text t, struct number *n)
{
        bool has_point = false;

        for (size_t i = 0; i < t.len; i++)
                has_point = has_point || t.p[i] == '.' || (t.p[i] | 32) == 'e' || (t.p[i] | 32) == 'p';
        if (!number_read_float(t, &n->f))
                return "invalid or out-of-range number; write a string in double quotes";
        if (!has_point)
                return "this number is too large for 64 bits; write a string in double quotes";
        n->is_float = true;
        n->looks_float = true;
        if (fabs(n->f) < 9e18 && (double)(int64_t)n->f == n->f) {
                n->is_int = true;
                n->i = (int64_t)n->f;
                n->is_uint = n->i >= 0;
                n->u = (uint64_t)n->i;
        }
        return NULL;
}

const char *number_constant(struct text t, bool is_character, struct number *n)
{
        uint32_t c;

        if (is_character) {
                if (!lexer_character(t, &c))
                        return "single quotes must enclose exactly one character; write a string in double quotes";
                *n = (struct number){.is_int = true, .is_uint = true, .is_float = true, .i = c, .u = c, .f = c};
                return NULL;
        }
        n->is_uint = number_read_uint(t, 0, &n->u) == 0;
        n->is_int = number_read_int(t, 0, &n->i) == 0;
        n->is_uint = n->is_uint || (n->is_int && n->i == 0);
        n->is_float = n->is_int || n->is_uint;
        n->f = n->is_int ? (double)n->i : (double)n->u;
        if (n->is_float)
                return NULL;
        if (t.len && t.p[t.len - 1] == 'i')
                return "complex numbers are not supported";
        return floating(t, n);
}
