/* agent/template/go_time.c: times and durations as Go's time package writes and parses them. No locale is involved. */
#include "agent/template/go_time.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "common/mem.h"

#define UNSET        (-1)
#define DURATION_MAX (UINT64_C(1) << 63) /* the magnitude of the most negative one */

/* The fields up to FIELD_SECOND are numbers. */
enum field {
        FIELD_YEAR,
        FIELD_SHORT_YEAR,
        FIELD_MONTH,
        FIELD_DAY,
        FIELD_YEAR_DAY,
        FIELD_HOUR,
        FIELD_HOUR12,
        FIELD_MINUTE,
        FIELD_SECOND,
        FIELD_MONTH_NAME,
        FIELD_WEEKDAY,
        FIELD_PM,
        FIELD_ZONE,
        FIELD_OFFSET,
        FIELD_FRACTION,
        FIELD_LITERAL,
};

/* One element of a layout. A number is padded to the element's length with the element's first character, if that is 0 or _. */
struct element {
        enum field field;
        struct text text;
};

static const char *const months[] = {"January", "February", "March",     "April",   "May",      "June",
                                     "July",    "August",   "September", "October", "November", "December"};
static const char *const weekdays[] = {"Sunday", "Monday", "Tuesday", "Wednesday", "Thursday", "Friday", "Saturday"};

static struct text after(struct text t, size_t len)
{
        return (struct text){t.p + len, t.len - len};
}

static bool starts_with(struct text t, const char *prefix)
{
        return t.len >= strlen(prefix) && memcmp(t.p, prefix, strlen(prefix)) == 0;
}

static bool is_between(struct text t, size_t i, char first, char last)
{
        return i < t.len && t.p[i] >= first && t.p[i] <= last;
}

static size_t count_digits(struct text t)
{
        size_t len = 0;

        while (is_between(t, len, '0', '9'))
                len++;
        return len;
}

static bool starts_fraction(struct text t)
{
        return is_between(t, 1, '0', '9') && (t.p[0] == '.' || t.p[0] == ',');
}

/* layout: not empty. Of two elements that begin alike, the table has the longer one first. */
static struct element first_element(struct run *r, struct text layout)
{
        static const struct {
                char text[10];
                enum field field;
        } known[] = {{"January", FIELD_MONTH_NAME},
                     {"Jan", FIELD_MONTH_NAME},
                     {"Monday", FIELD_WEEKDAY},
                     {"Mon", FIELD_WEEKDAY},
                     {"MST", FIELD_ZONE},
                     {"002", FIELD_YEAR_DAY},
                     {"01", FIELD_MONTH},
                     {"02", FIELD_DAY},
                     {"03", FIELD_HOUR12},
                     {"04", FIELD_MINUTE},
                     {"05", FIELD_SECOND},
                     {"06", FIELD_SHORT_YEAR},
                     {"15", FIELD_HOUR},
                     {"1", FIELD_MONTH},
                     {"2006", FIELD_YEAR},
                     {"2", FIELD_DAY},
                     {"__2", FIELD_YEAR_DAY},
                     {"_2", FIELD_DAY},
                     {"3", FIELD_HOUR12},
                     {"4", FIELD_MINUTE},
                     {"5", FIELD_SECOND},
                     {"PM", FIELD_PM},
                     {"pm", FIELD_PM},
                     {"-07:00:00", FIELD_OFFSET},
                     {"-070000", FIELD_OFFSET},
                     {"-07:00", FIELD_OFFSET},
                     {"-0700", FIELD_OFFSET},
                     {"-07", FIELD_OFFSET},
                     {"Z07:00:00", FIELD_OFFSET},
                     {"Z070000", FIELD_OFFSET},
                     {"Z07:00", FIELD_OFFSET},
                     {"Z0700", FIELD_OFFSET},
                     {"Z07", FIELD_OFFSET}};
        size_t len = 1;

        run_step(r, 8);
        if (starts_fraction(layout) && (layout.p[1] == '0' || layout.p[1] == '9')) {
                while (len < layout.len && layout.p[len] == layout.p[1])
                        len++;
                if (!is_between(layout, len, '0', '9'))
                        return (struct element){FIELD_FRACTION, {layout.p, len}};
        }
        for (size_t i = 0; i < array_len(known) && !starts_with(layout, "_2006"); i++) {
                bool is_name = known[i].field == FIELD_MONTH_NAME || known[i].field == FIELD_WEEKDAY;

                len = strlen(known[i].text);
                /* "Janet" is not a month. */
                if (starts_with(layout, known[i].text) && !(is_name && len == 3 && is_between(layout, 3, 'a', 'z')))
                        return (struct element){known[i].field, {layout.p, len}};
        }
        return (struct element){FIELD_LITERAL, {layout.p, 1}};
}

/* --- zones --- */

bool go_time_is_same(const struct go_time *a, const struct go_time *b)
{
        return a->sec == b->sec && a->nsec == b->nsec && a->offset_sec == b->offset_sec && a->is_local == b->is_local &&
               strcmp(a->zone, b->zone) == 0;
}

void go_time_update_zone(struct go_time *t)
{
        time_t sec = (time_t)t->sec;
        struct tm local;

        if (!t->is_local || !localtime_r(&sec, &local))
                return;
        t->offset_sec = (int32_t)local.tm_gmtoff;
        snprintf(t->zone, sizeof(t->zone), "%s", local.tm_zone);
}

struct tm go_time_fields(const struct go_time *t)
{
        time_t sec = (time_t)(t->sec + t->offset_sec);
        struct tm fields = {0};

        gmtime_r(&sec, &fields);
        return fields;
}

/* The two rounds give Go's choice for a local time that daylight saving time skips or repeats. */
void go_time_set_fields(struct go_time *t, struct tm fields)
{
        int64_t wall_sec = timegm(&fields);

        t->sec = wall_sec;
        for (int round = 0; round < 2; round++) {
                go_time_update_zone(t);
                t->sec = wall_sec - t->offset_sec;
        }
        go_time_update_zone(t);
}

/* --- writing --- */

static void write_number(struct build *b, int number, size_t width, char padding)
{
        struct text digits = run_printf(b->run, "%d", abs(number));

        build_repeat(b, '-', number < 0);
        build_repeat(b, padding, width > digits.len ? width - digits.len : 0);
        build_text(b, digits);
}

static void write_offset(struct build *b, int offset_sec, struct text layout)
{
        int minutes = offset_sec / 60, parts[] = {abs(minutes) / 60, abs(minutes) % 60, abs(offset_sec) % 60};

        if (layout.p[0] == 'Z' && offset_sec == 0) {
                build_char(b, 'Z');
                return;
        }
        build_char(b, minutes < 0 ? '-' : '+');
        for (size_t at = 1, i = 0; at < layout.len && i < array_len(parts); at += 2, i++) {
                build_repeat(b, ':', layout.p[at] == ':');
                at += layout.p[at] == ':';
                write_number(b, parts[i], 2, '0');
        }
}

static void write_fraction(struct build *b, int nsec, struct text layout)
{
        struct text digits = run_printf(b->run, "%09d", nsec);

        if (layout.len - 1 < digits.len)
                digits.len = layout.len - 1;
        while (layout.p[1] == '9' && digits.len > 0 && digits.p[digits.len - 1] == '0')
                digits.len--;
        build_repeat(b, layout.p[0], digits.len > 0);
        build_text(b, digits);
}

static void write_element(struct build *b, const struct go_time *t, const struct tm *tm, struct element e)
{
        const int numbers[] = {
                tm->tm_year + 1900, abs(tm->tm_year + 1900) % 100, tm->tm_mon + 1, tm->tm_mday, tm->tm_yday + 1,
                tm->tm_hour,        (tm->tm_hour + 11) % 12 + 1,   tm->tm_min,     tm->tm_sec};
        const char *name = e.field == FIELD_WEEKDAY ? weekdays[tm->tm_wday] : months[tm->tm_mon];

        switch (e.field) {
        case FIELD_MONTH_NAME:
        case FIELD_WEEKDAY: build_add(b, name, e.text.len == 3 ? 3 : strlen(name)); break;
        case FIELD_PM:
                build_char(b, (char)(tm->tm_hour < 12 ? e.text.p[0] - 'P' + 'A' : e.text.p[0]));
                build_char(b, e.text.p[1]);
                break;
        case FIELD_ZONE:
                build_str(b, t->zone);
                if (!t->zone[0])
                        write_offset(b, t->offset_sec, TEXT("-0700"));
                break;
        case FIELD_OFFSET: write_offset(b, t->offset_sec, e.text); break;
        case FIELD_FRACTION: write_fraction(b, t->nsec, e.text); break;
        case FIELD_LITERAL: build_text(b, e.text); break;
        default: write_number(b, numbers[e.field], e.text.len, e.text.p[0] == '_' ? ' ' : '0');
        }
}

void go_time_format(struct build *b, const struct go_time *t, struct text layout)
{
        struct tm fields = go_time_fields(t);

        while (layout.len > 0) {
                struct element e = first_element(b->run, layout);

                write_element(b, t, &fields, e);
                layout = after(layout, e.text.len);
        }
}

void go_time_write(struct build *b, uint64_t realtime_usec, struct text layout)
{
        const struct go_time t = {.sec = (int64_t)(realtime_usec / 1000000),
                                  .nsec = (int32_t)(realtime_usec % 1000000 * 1000),
                                  .zone = "UTC"};

        go_time_format(b, &t, layout);
}

struct text go_time_string(struct run *r, const struct go_time *t)
{
        struct build b = {.run = r};

        go_time_format(&b, t, TEXT("2006-01-02 15:04:05.999999999 -0700 MST"));
        return build_done(&b);
}

/* --- parsing; each read_ function returns false if the text does not fit --- */

struct reading {
        struct text rest;
        int year, month, day, year_day, hour, minute, second, nsec;
        bool is_am, is_pm, is_utc, has_offset;
        int offset_sec;
        struct text zone;
};

static bool read_prefix(struct text *rest, const char *prefix)
{
        bool is_there = starts_with(*rest, prefix);

        if (is_there)
                *rest = after(*rest, strlen(prefix));
        return is_there;
}

static bool read_digits(struct text *rest, size_t least, size_t most, int *ret)
{
        size_t len = 0;

        for (*ret = 0; len < most && is_between(*rest, len, '0', '9'); len++)
                *ret = *ret * 10 + (rest->p[len] - '0');
        *rest = after(*rest, len);
        return len >= least;
}

/* Reads exactly len characters, of which the first may be a sign. */
static bool read_signed(struct text *rest, size_t len, int *ret)
{
        bool is_negative = read_prefix(rest, "-");
        size_t digits = len - (is_negative || read_prefix(rest, "+"));
        bool fits = read_digits(rest, digits, digits, ret);

        *ret = is_negative ? -*ret : *ret;
        return fits;
}

static bool read_number(struct reading *in, struct element e, int most, int *ret)
{
        for (size_t i = 0; e.text.p[i] == '_'; i++)
                (void)read_prefix(&in->rest, " ");
        return read_digits(&in->rest, e.text.p[0] == '0' ? e.text.len : 1, e.text.len > 2 ? 3 : 2, ret) && *ret <= most;
}

static bool read_name(struct reading *in, struct element e, const char *const *names, size_t names_len, int *ret)
{
        for (size_t i = 0; i < names_len; i++) {
                size_t len = e.text.len == 3 ? 3 : strlen(names[i]), same = 0;

                while (same < len && same < in->rest.len && (in->rest.p[same] | 32) == (names[i][same] | 32))
                        same++;
                if (same == len) {
                        in->rest = after(in->rest, len);
                        *ret = (int)i + 1;
                        return true;
                }
        }
        return false;
}

/* Reads a separator and `digits` digits, of which the first nine count. */
static bool read_fraction(struct reading *in, size_t digits)
{
        size_t used = digits < 9 ? digits : 9;

        if (in->rest.len <= digits || !(read_prefix(&in->rest, ".") || read_prefix(&in->rest, ",")) ||
            !read_signed(&in->rest, used, &in->nsec) || in->nsec < 0)
                return false;
        in->rest = after(in->rest, digits - used);
        for (; used < 9; used++)
                in->nsec *= 10;
        return true;
}

static bool read_optional_fraction(struct reading *in)
{
        return !starts_fraction(in->rest) || read_fraction(in, count_digits(after(in->rest, 1)));
}

static bool read_offset(struct reading *in, struct text layout)
{
        int sign = starts_with(in->rest, "-") ? -1 : 1, part;

        if (layout.p[0] == 'Z' && read_prefix(&in->rest, "Z")) {
                in->is_utc = true;
                return true;
        }
        if (!read_prefix(&in->rest, "+") && !read_prefix(&in->rest, "-"))
                return false;
        in->has_offset = true;
        in->offset_sec = 0;
        for (int at = 1, unit = 3600; at < (int)layout.len; at += 2, unit /= 60) {
                if (layout.p[at] == ':' && !read_prefix(&in->rest, ":"))
                        return false;
                at += layout.p[at] == ':';
                if (!read_digits(&in->rest, 2, 2, &part) || part > (unit == 3600 ? 24 : 60))
                        return false;
                in->offset_sec += sign * part * unit;
        }
        return true;
}

/* Return: the length of a sign and a number of hours at the start of t, or 0. */
static size_t signed_hours(struct text t, int *ret_hours)
{
        size_t len = starts_with(t, "+") || starts_with(t, "-") ? 1 + count_digits(after(t, 1)) : 0;

        if (len > 1 && len < 10 && read_signed(&t, len, ret_hours) && abs(*ret_hours) <= 23)
                return len;
        *ret_hours = 0;
        return 0;
}

static bool read_zone(struct reading *in)
{
        struct text t = in->rest;
        size_t len = 0;
        int hours;

        if (read_prefix(&in->rest, "UTC")) {
                in->is_utc = true;
                return true;
        }
        while (len < 6 && is_between(t, len, 'A', 'Z'))
                len++;
        if (starts_with(t, "ChST") || starts_with(t, "MeST") || (len == 4 && starts_with(t, "WITA")))
                len = 4;
        else if (starts_with(t, "GMT"))
                len = 3 + signed_hours(after(t, 3), &hours);
        else if (len == 0 && t.len >= 3)
                len = signed_hours(t, &hours);
        else if (len < 3 || len == 6 || (len > 3 && t.p[len - 1] != 'T'))
                return false;
        in->zone = (struct text){t.p, len};
        in->rest = after(t, len);
        return len > 0;
}

/* A space in the layout stands for any number of spaces. */
static bool read_literal(struct reading *in, char c, bool follows_space)
{
        if (c != ' ') {
                if (in->rest.len == 0 || in->rest.p[0] != c)
                        return false;
                in->rest = after(in->rest, 1);
                return true;
        }
        if (!follows_space && in->rest.len > 0 && in->rest.p[0] != ' ')
                return false;
        while (read_prefix(&in->rest, " "))
                continue;
        return true;
}

static bool read_half_of_day(struct reading *in, bool is_capital)
{
        if (read_prefix(&in->rest, is_capital ? "PM" : "pm"))
                in->is_pm = true;
        else if (read_prefix(&in->rest, is_capital ? "AM" : "am"))
                in->is_am = true;
        else
                return false;
        return true;
}

/* Seconds may have a fraction that the layout does not show, unless a fraction is the layout's next field. */
static bool fraction_follows(struct run *r, struct text layout)
{
        for (; layout.len > 0; layout = after(layout, 1)) {
                enum field field = first_element(r, layout).field;

                if (field != FIELD_LITERAL)
                        return field == FIELD_FRACTION;
        }
        return false;
}

static bool read_field(struct run *r, struct reading *in, struct element e, struct text layout_after)
{
        int number;

        switch (e.field) {
        case FIELD_YEAR: return read_digits(&in->rest, 4, 4, &in->year);
        case FIELD_SHORT_YEAR:
                if (!read_signed(&in->rest, 2, &number))
                        return false;
                in->year = number + (number >= 69 ? 1900 : 2000);
                return true;
        case FIELD_MONTH: return read_number(in, e, 12, &in->month) && in->month > 0;
        case FIELD_DAY: return read_number(in, e, 99, &in->day);
        case FIELD_YEAR_DAY: return read_number(in, e, 999, &in->year_day);
        case FIELD_HOUR: return read_number(in, e, 23, &in->hour);
        case FIELD_HOUR12: return read_number(in, e, 12, &in->hour);
        case FIELD_MINUTE: return read_number(in, e, 59, &in->minute);
        case FIELD_SECOND:
                return read_number(in, e, 59, &in->second) &&
                       (fraction_follows(r, layout_after) || read_optional_fraction(in));
        case FIELD_MONTH_NAME: return read_name(in, e, months, array_len(months), &in->month);
        case FIELD_WEEKDAY: return read_name(in, e, weekdays, array_len(weekdays), &number);
        case FIELD_PM: return read_half_of_day(in, e.text.p[0] == 'P');
        case FIELD_ZONE: return read_zone(in);
        case FIELD_OFFSET: return read_offset(in, e.text);
        default: return e.text.p[1] == '0' ? read_fraction(in, e.text.len - 1) : read_optional_fraction(in);
        }
}

/* Return: false if there is no such day, or if the day of the year contradicts the month or the day. */
static bool fields_of(const struct reading *in, struct tm *ret)
{
        int hour = in->is_pm && in->hour < 12 ? in->hour + 12 : in->is_am && in->hour == 12 ? 0 : in->hour;

        *ret = (struct tm){.tm_year = in->year - 1900,
                           .tm_mday = in->year_day,
                           .tm_hour = hour,
                           .tm_min = in->minute,
                           .tm_sec = in->second};
        if (in->year_day == UNSET) {
                ret->tm_mon = in->month == UNSET ? 0 : in->month - 1;
                ret->tm_mday = in->day == UNSET ? 1 : in->day;
        }
        (void)timegm(ret);
        return ret->tm_year == in->year - 1900 && (in->month == UNSET || ret->tm_mon == in->month - 1) &&
               (in->day == UNSET || ret->tm_mday == in->day);
}

/* Looks for the host's zone of that name, at the given time, half a year from it, and in January and July 2025. */
static bool find_local_offset(struct text name, int64_t sec, int *ret_offset_sec)
{
        const int64_t times[] = {sec, sec - 182 * INT64_C(86400), sec + 182 * INT64_C(86400), 1735689600, 1751328000};

        for (size_t i = 0; i < array_len(times); i++) {
                struct go_time probe = {.sec = times[i], .is_local = true};

                go_time_update_zone(&probe);
                if (text_is(name, probe.zone)) {
                        *ret_offset_sec = probe.offset_sec;
                        return true;
                }
        }
        return false;
}

/* Moves t, whose fields were read as UTC, to the zone that the text gave. That is the host's zone if it fits. */
static void apply_zone(const struct reading *in, struct go_time *t)
{
        int offset_sec = in->offset_sec, hours = 0;
        bool is_local_name = !in->has_offset && find_local_offset(in->zone, t->sec, &offset_sec);

        t->sec -= offset_sec;
        t->is_local = true;
        go_time_update_zone(t);
        if (is_local_name ||
            (in->has_offset && t->offset_sec == offset_sec && (in->zone.len == 0 || text_is(in->zone, t->zone))))
                return;
        if (starts_with(in->zone, "GMT"))
                (void)signed_hours(after(in->zone, 3), &hours);
        t->is_local = false;
        t->offset_sec = in->has_offset ? offset_sec : hours * 3600;
        snprintf(t->zone, sizeof(t->zone), "%.*s", (int)in->zone.len, in->zone.p);
}

bool go_time_parse(struct run *r, struct text layout, struct text text, struct go_time *ret)
{
        struct reading in = {
                .rest = text.len ? text : TEXT(""), .month = UNSET, .day = UNSET, .year_day = UNSET, .zone = TEXT("")};
        bool follows_space = false;
        struct tm fields;

        while (layout.len > 0) {
                struct element e = first_element(r, layout);

                layout = after(layout, e.text.len);
                if (e.field == FIELD_LITERAL ? !read_literal(&in, e.text.p[0], follows_space)
                                             : !read_field(r, &in, e, layout))
                        return false;
                follows_space = e.text.p[0] == ' ';
        }
        if (in.rest.len > 0 || !fields_of(&in, &fields))
                return false;
        *ret = (struct go_time){
                .nsec = in.nsec, .zone = "UTC", .is_local = !in.is_utc && !in.has_offset && in.zone.len == 0};
        go_time_set_fields(ret, fields);
        if (!in.is_utc && !ret->is_local)
                apply_zone(&in, ret);
        return true;
}

/* --- durations --- */

void go_duration_format(struct build *b, int64_t nsec)
{
        uint64_t size = nsec < 0 ? 0 - (uint64_t)nsec : (uint64_t)nsec;
        unsigned long long sec = size / GO_TIME_SECOND;

        build_repeat(b, '-', nsec < 0);
        if (sec >= 3600)
                build_text(b, run_printf(b->run, "%lluh", sec / 3600));
        if (sec >= 60)
                build_text(b, run_printf(b->run, "%llum", sec / 60 % 60));
        build_text(b, run_printf(b->run, "%llu", sec % 60));
        write_fraction(b, (int)(size % GO_TIME_SECOND), TEXT(".999999999"));
        build_char(b, 's');
}

/* Reads all digits. Return: how many of them the value holds without exceeding DURATION_MAX. */
static size_t read_long_number(struct text *rest, uint64_t *ret)
{
        size_t len = count_digits(*rest), used = 0;

        for (*ret = 0; used < len && *ret <= (DURATION_MAX - (uint64_t)(rest->p[used] - '0')) / 10; used++)
                *ret = *ret * 10 + (uint64_t)(rest->p[used] - '0');
        *rest = after(*rest, len);
        return used;
}

/* Reads a number and its unit. */
static bool read_duration_term(struct text *rest, uint64_t *ret_nsec)
{
        static const struct {
                char name[4];
                uint64_t nsec;
        } units[] = {{"ns", 1},       {"us", 1000},          {"\xc2\xb5s", 1000},        {"\xce\xbcs", 1000},
                     {"ms", 1000000}, {"s", GO_TIME_SECOND}, {"m", 60 * GO_TIME_SECOND}, {"h", 3600 * GO_TIME_SECOND}};
        size_t digits = count_digits(*rest), decimals = 0;
        uint64_t whole, fraction = 0;
        double scale = 1;

        if (read_long_number(rest, &whole) < digits)
                return false;
        if (read_prefix(rest, "."))
                decimals = read_long_number(rest, &fraction);
        for (size_t i = 0; i < decimals; i++)
                scale *= 10;
        for (size_t i = 0; i < array_len(units) && digits + decimals > 0; i++) {
                if (!read_prefix(rest, units[i].name))
                        continue;
                *ret_nsec = whole * units[i].nsec + (uint64_t)((double)fraction * ((double)units[i].nsec / scale));
                return whole <= DURATION_MAX / units[i].nsec && *ret_nsec <= DURATION_MAX;
        }
        return false;
}

bool go_duration_parse(struct run *r, struct text text, int64_t *ret_nsec)
{
        bool is_negative = read_prefix(&text, "-");
        uint64_t sum = 0, term;

        if (!is_negative)
                (void)read_prefix(&text, "+");
        if (text.len == 0)
                return false;
        if (text_is(text, "0"))
                text.len = 0;
        for (; text.len > 0; sum += term) {
                run_step(r, 1);
                if (!read_duration_term(&text, &term) || term > DURATION_MAX - !is_negative - sum)
                        return false;
        }
        *ret_nsec = (int64_t)(is_negative ? 0 - sum : sum);
        return true;
}
