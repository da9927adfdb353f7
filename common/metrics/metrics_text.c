/* common/metrics/metrics_text.c: the pieces of Prometheus text, format 0.0.4. */
#include "common/metrics/metrics_text.h"

#include "common/buf.h"
#include "common/utf8.h"

#include <math.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

/* Line breaks and backslashes are escaped, quotes in label values alone. What is no UTF-8 would spoil the whole page. */
static void add_escaped(struct buf *out, const char *text, bool quotes)
{
        size_t len = strlen(text), plain = 0;

        while (text[plain] >= ' ' && text[plain] <= '~' && text[plain] != '"' && text[plain] != '\\')
                plain++;
        buf_add(out, text, plain);
        for (size_t i = plain, used; i < len; i += used ? used : 1) {
                used = utf8_one(text + i, len - i);
                if (used == 0)
                        buf_str(out, "\xef\xbf\xbd");
                else if (text[i] == '\\')
                        buf_str(out, "\\\\");
                else if (text[i] == '\n')
                        buf_str(out, "\\n");
                else if (text[i] == '"' && quotes)
                        buf_str(out, "\\\"");
                else
                        buf_add(out, text + i, used);
        }
}

void metrics_text_head(struct buf *out, const char *name, const char *help, const char *type)
{
        buf_printf(out, "# HELP %s ", name);
        add_escaped(out, help, false);
        buf_printf(out, "\n# TYPE %s %s\n", name, type);
}

void metrics_text_label(struct buf *out, const char *name, const char *value)
{
        buf_str(out, name);
        buf_str(out, "=\"");
        add_escaped(out, value, true);
        buf_char(out, '"');
}

/* A time in whole microseconds, of which each secret has some, needs no search for its digits. Return: false: it is none. */
static bool add_time(struct buf *out, double value)
{
        long long usec = value > 1 && value < 0x1p32 ? (long long)(value * 1e6 + 0.5) : 0, fraction = usec % 1000000;
        int digits = 6;

        if (fraction == 0 || (double)usec / 1e6 != value)
                return false;
        for (; fraction % 10 == 0; fraction /= 10)
                digits--;
        buf_printf(out, "%lld.%0*lld", usec / 1000000, digits, fraction);
        return true;
}

void metrics_text_value(struct buf *out, double value)
{
        char text[32];

        if (isnan(value)) {
                buf_str(out, "NaN");
                return;
        }
        if (isinf(value)) {
                buf_str(out, value > 0 ? "+Inf" : "-Inf");
                return;
        }
        if (fabs(value) < 0x1p53 && value == (double)(long long)value) {
                buf_printf(out, "%lld", (long long)value);
                return;
        }
        if (add_time(out, value))
                return;
        for (int digits = 15; digits <= 17; digits++) {
                snprintf(text, sizeof(text), "%.*g", digits, value);
                if (strtod(text, NULL) == value)
                        break;
        }
        buf_str(out, text);
}
