/* common/parse.c: numbers, durations and names, read strictly. */
#include "common/parse.h"

#include "common/clock.h"
#include "common/mem.h"

#include <ctype.h>
#include <errno.h>
#include <signal.h>
#include <string.h>

#define DURATION_MAX ((uint64_t)INT64_MAX) /* 292,000 years: now plus a duration never wraps */

int parse_u64(const char *text, size_t len, uint64_t max, uint64_t *ret_value)
{
        bool range = false;
        uint64_t value = 0;

        if (len == 0)
                return -EINVAL;
        for (size_t i = 0; i < len; i++) {
                if (!isdigit((unsigned char)text[i]))
                        return -EINVAL;
                range = range || __builtin_mul_overflow(value, UINT64_C(10), &value) ||
                        __builtin_add_overflow(value, (uint64_t)(text[i] - '0'), &value);
        }
        if (range || value > max)
                return -ERANGE;
        *ret_value = value;
        return 0;
}

/* For what each request writes: snprintf() takes several times as long. */
size_t parse_u64_write(uint64_t value, char out[U64_TEXT_LEN])
{
        char digits[U64_TEXT_LEN], *first = digits + sizeof(digits);
        size_t len;

        do
                *--first = (char)('0' + value % 10);
        while (value /= 10);
        len = (size_t)(digits + sizeof(digits) - first);
        memcpy(out, first, len);
        out[len] = '\0';
        return len;
}

/* Return: the unit's length in usec and the bytes of its name; 0 for none. */
static uint64_t take_unit(const char *text, size_t *ret_len)
{
        static const struct {
                const char *name;
                uint64_t usec;
        } units[] = {{"us", 1},
                     {"ms", USEC_PER_MSEC},
                     {"s", USEC_PER_SEC},
                     {"m", 60 * USEC_PER_SEC},
                     {"h", 3600 * USEC_PER_SEC},
                     {"d", 86400 * USEC_PER_SEC}};

        for (size_t i = 0; i < array_len(units); i++) {
                size_t len = strlen(units[i].name);

                if (strncmp(text, units[i].name, len) == 0) {
                        *ret_len = len;
                        return units[i].usec;
                }
        }
        return 0;
}

/* One "1.5h": digits, perhaps a fraction, a unit. */
static int take_part(const char **pos, uint64_t *ret_usec)
{
        size_t digits = strspn(*pos, "0123456789"), unit_len;
        uint64_t whole, usec, unit, part = 0, scale = 1;
        int r = parse_u64(*pos, digits, DURATION_MAX, &whole);

        if (r < 0)
                return r;
        *pos += digits;
        if (**pos == '.') {
                digits = strspn(++*pos, "0123456789");
                if (digits == 0)
                        return -EINVAL;
                /* Eight digits: as many as a day in usec can be multiplied with; more are finer than a millisecond of it. */
                for (size_t i = 0; i < digits && i < 8; i++, scale *= 10)
                        part = part * 10 + (uint64_t)((*pos)[i] - '0');
                *pos += digits;
        }
        unit = take_unit(*pos, &unit_len);
        if (unit == 0)
                return -EINVAL;
        *pos += unit_len;
        if (__builtin_mul_overflow(whole, unit, &usec) || usec > DURATION_MAX - part * unit / scale)
                return -ERANGE;
        *ret_usec = usec + part * unit / scale;
        return 0;
}

int parse_duration(const char *text, uint64_t *ret_usec)
{
        uint64_t sum = 0, usec;
        int r = parse_u64(text, strlen(text), DURATION_MAX / USEC_PER_SEC, &usec);

        if (r != -EINVAL) {
                if (r == 0)
                        *ret_usec = usec * USEC_PER_SEC;
                return r;
        }
        if (*text == '\0')
                return -EINVAL;
        while (*text) {
                r = take_part(&text, &usec);
                if (r < 0)
                        return r;
                if (usec > DURATION_MAX - sum)
                        return -ERANGE;
                sum += usec;
        }
        *ret_usec = sum;
        return 0;
}

bool parse_is_name(const char *text, size_t len)
{
        if (len < 1 || len > 64)
                return false;
        for (size_t i = 0; i < len; i++) {
                unsigned char c = (unsigned char)text[i];

                if (!(c < 0x80 && isalnum(c)) && c != '_' && c != '.' && c != '-')
                        return false;
        }
        return true;
}

bool parse_is_printable(const char *text)
{
        for (; *text; text++)
                if (*text <= ' ' || *text > '~')
                        return false;
        return true;
}

int parse_signal(const char *name)
{
        if (strncmp(name, "SIG", 3) == 0)
                name += 3;
        for (int signo = 1; signo < SIGRTMIN; signo++) {
                const char *known = sigabbrev_np(signo);

                if (known && strcmp(known, name) == 0)
                        return signo;
        }
        return 0;
}

#define NEAREST_LEN_MAX 64

static size_t least(size_t a, size_t b)
{
        return a < b ? a : b;
}

/* Damerau-Levenshtein (optimal string alignment), upper and lower case alike. Both words at most NEAREST_LEN_MAX long. */
static size_t edit_distance(const char *a, size_t a_len, const char *b, size_t b_len)
{
        size_t rows[3][NEAREST_LEN_MAX + 1];
        size_t *before = rows[0], *last = rows[1], *row = rows[2];

        for (size_t j = 0; j <= b_len; j++)
                last[j] = before[j] = j;
        for (size_t i = 1; i <= a_len; i++) {
                row[0] = i;
                for (size_t j = 1; j <= b_len; j++) {
                        int x = tolower((unsigned char)a[i - 1]), y = tolower((unsigned char)b[j - 1]);

                        row[j] = least(last[j - 1] + (x != y), least(last[j], row[j - 1]) + 1);
                        if (i > 1 && j > 1 && x == tolower((unsigned char)b[j - 2]) &&
                            y == tolower((unsigned char)a[i - 2]))
                                row[j] = least(row[j], before[j - 2] + 1);
                }

                size_t *spare = before;

                before = last;
                last = row;
                row = spare;
        }
        return last[b_len];
}

const char *parse_nearest(const char *word, const char *const *known, size_t known_len)
{
        size_t word_len = strlen(word), best = (word_len + 1) / 3 + 1;
        const char *found = NULL;

        if (word_len > NEAREST_LEN_MAX)
                return NULL;
        for (size_t i = 0; i < known_len; i++) {
                size_t len = strlen(known[i]), distance;

                if (len > NEAREST_LEN_MAX)
                        continue;
                distance = edit_distance(word, word_len, known[i], len);
                if (distance < best) {
                        best = distance;
                        found = known[i];
                }
        }
        return found;
}
