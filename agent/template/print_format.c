/* agent/template/print_format.c: formats as Go's Sprintf reads them. What does not fit is shown, never an error. */
#include <string.h>

#include "agent/template/print.h"
#include "agent/template/unicode.h"

#define SIZE_MOST 1000000 /* width and precision */

struct reader { /* of one format */
        struct text format;
        size_t at;
        const struct value *args;
        size_t args_len, arg;
        bool reordered, good, after_index;
};

static char peek(const struct reader *r)
{
        return r->at < r->format.len ? r->format.p[r->at] : '\0';
}

/* A number past the bound is none, and the rest of the format is skipped: as Go does. */
static bool read_size(struct reader *r, size_t end, int *ret)
{
        bool found = false;

        *ret = 0;
        for (; r->at < end && r->format.p[r->at] >= '0' && r->format.p[r->at] <= '9'; r->at++) {
                if (*ret > SIZE_MOST) {
                        *ret = 0;
                        r->at = end;
                        return false;
                }
                *ret = *ret * 10 + (r->format.p[r->at] - '0');
                found = true;
        }
        return found;
}

/* [n]: which argument comes next. */
static void read_index(struct reader *r)
{
        const char *close;
        size_t from = r->at + 1, end;
        int n;

        r->after_index = false;
        if (peek(r) != '[')
                return;
        r->reordered = true;
        close = memchr(r->format.p + r->at, ']', r->format.len - r->at);
        if (!close || r->format.len - r->at < 3) {
                r->at++;
                r->good = false;
                return;
        }
        end = (size_t)(close - r->format.p);
        r->at = from;
        r->after_index = read_size(r, end, &n) && r->at == end;
        r->at = end + 1;
        if (r->after_index && n >= 1 && (size_t)n <= r->args_len)
                r->arg = (size_t)n - 1;
        else
                r->good = false;
}

/* A star takes an argument for it. */
static bool take_size(struct reader *r, int *ret)
{
        struct value v = r->arg < r->args_len ? r->args[r->arg] : (struct value){.type = VALUE_NIL};
        bool is_int = v.type == VALUE_INT || v.type == VALUE_INT64 ||
                      ((v.type == VALUE_UINT64 || v.type == VALUE_UINT8) && v.u < SIZE_MOST);

        r->at++;
        *ret = 0;
        if (r->arg < r->args_len)
                r->arg++;
        if (!is_int || v.i > SIZE_MOST || v.i < -SIZE_MOST)
                return false;
        *ret = (int)v.i;
        return true;
}

static void read_width(struct build *b, struct reader *r, struct print_options *f)
{
        read_index(r);
        if (peek(r) != '*') {
                f->has_width = read_size(r, r->format.len, &f->width);
                r->good = r->good && !(r->after_index && f->has_width);
                return;
        }
        f->has_width = take_size(r, &f->width);
        if (!f->has_width)
                build_str(b, "%!(BADWIDTH)");
        if (f->width < 0) {
                f->width = -f->width;
                f->minus = true;
                f->zero = false;
        }
        r->after_index = false;
}

static void read_precision(struct build *b, struct reader *r, struct print_options *f)
{
        if (peek(r) != '.' || r->at + 1 >= r->format.len)
                return;
        r->at++;
        r->good = r->good && !r->after_index;
        read_index(r);
        if (peek(r) != '*') {
                read_size(r, r->format.len, &f->precision);
                f->has_precision = true;
                return;
        }
        f->has_precision = take_size(r, &f->precision);
        if (f->precision < 0) {
                f->precision = 0;
                f->has_precision = false;
        }
        if (!f->has_precision)
                build_str(b, "%!(BADPREC)");
        r->after_index = false;
}

static void read_flags(struct reader *r, struct print_options *f)
{
        for (;; r->at++) {
                switch (peek(r)) {
                case '#': f->sharp = true; break;
                case '0': f->zero = true; break;
                case '+': f->plus = true; break;
                case '-': f->minus = true; break;
                case ' ': f->space = true; break;
                default: return;
                }
        }
}

static void print_verb(struct build *b, struct reader *r)
{
        struct print_options f = {.width = 0};
        uint32_t verb;

        run_check_time(b->run);
        r->good = true;
        read_flags(r, &f);
        read_width(b, r, &f);
        read_precision(b, r, &f);
        if (!r->after_index)
                read_index(r);
        if (r->at >= r->format.len) {
                build_str(b, "%!(NOVERB)");
                return;
        }
        r->at += unicode_next(r->format.p + r->at, r->format.len - r->at, &verb);
        if (verb == '%')
                build_char(b, '%');
        else if (!r->good || r->arg >= r->args_len) {
                build_str(b, "%!");
                build_rune(b, verb);
                build_str(b, r->good ? "(MISSING)" : "(BADINDEX)");
        } else
                print_arg(b, &f, r->args[r->arg++], verb);
}

static void print_extra(struct build *b, const struct reader *r)
{
        build_str(b, "%!(EXTRA ");
        for (size_t i = r->arg; i < r->args_len; i++) {
                struct print_options f = {.width = 0};

                if (i > r->arg)
                        build_str(b, ", ");
                if (r->args[i].type != VALUE_NONE && r->args[i].type != VALUE_NIL) {
                        build_str(b, value_type_name(r->args[i]));
                        build_char(b, '=');
                }
                print_arg(b, &f, r->args[i], 'v');
        }
        build_char(b, ')');
}

void print_format(struct build *b, struct text format, const struct value *args, size_t len)
{
        struct reader r = {.format = format, .args = args, .args_len = len};

        while (r.at < format.len) {
                const char *from = format.p + r.at, *next = memchr(from, '%', format.len - r.at);
                size_t plain = next ? (size_t)(next - from) : format.len - r.at;

                build_add(b, from, plain);
                r.at += plain;
                if (next) {
                        r.at++;
                        print_verb(b, &r);
                }
        }
        if (!r.reordered && r.arg < len)
                print_extra(b, &r);
}
