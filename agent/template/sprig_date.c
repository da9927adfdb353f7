/*
 * agent/template/sprig_date.c: Sprig's functions for dates and durations, and the methods of a date.
 *
 * Vault Agent has only those that Sprig calls hermetic, so there is no sprig_now, sprig_date or sprig_dateModify.
 */
#include <string.h>

#include "agent/template/go_time.h"
#include "agent/template/number.h"
#include "agent/template/sprig.h"
#include "common/mem.h"

#define SEC_MAX (INT64_C(1) << 50)

static struct value date_value(struct run *r, struct go_time t)
{
        struct go_time *kept = run_take(r, sizeof(*kept));

        if (t.sec > SEC_MAX || t.sec < -SEC_MAX)
                run_fail(r, "the date is out of range");
        go_time_update_zone(&t);
        *kept = t;
        return (struct value){.type = VALUE_TIME, .time = kept};
}

static struct value to_date(struct run *r, struct value *a, size_t len)
{
        struct go_time t;

        (void)len;
        return date_value(r, go_time_parse(r, a[0].text, a[1].text, &t) ? t : GO_TIME_ZERO);
}

static struct value must_to_date(struct run *r, struct value *a, size_t len)
{
        struct go_time t;

        (void)len;
        if (!go_time_parse(r, a[0].text, a[1].text, &t))
                run_fail(r, "the string is not a valid date in this layout");
        return date_value(r, t);
}

static struct value must_date_modify(struct run *r, struct value *a, size_t len)
{
        struct go_time t = *a[1].time;
        int64_t nsec;

        (void)len;
        if (!go_duration_parse(r, a[0].text, &nsec))
                run_fail(r, "invalid duration; write it as \"-1h30m\", with the units h, m, s, ms, us and ns");
        t.sec += nsec / GO_TIME_SECOND - 1;
        nsec = nsec % GO_TIME_SECOND + GO_TIME_SECOND + t.nsec;
        t.sec += nsec / GO_TIME_SECOND;
        t.nsec = (int32_t)(nsec % GO_TIME_SECOND);
        return date_value(r, t);
}

static struct value unix_epoch(struct run *r, struct value *a, size_t len)
{
        (void)len;
        return value_text(run_printf(r, "%lld", (long long)a[0].time->sec));
}

/* --- durations --- */

static struct value duration_value(struct run *r, int64_t nsec)
{
        struct build b = {.run = r};

        go_duration_format(&b, nsec);
        return value_text(build_done(&b));
}

/* Return: the nanoseconds since the given time. Like Go's, the result saturates at about 292 years. */
static int64_t since(struct run *r, int64_t sec, int32_t nsec)
{
        uint64_t now_usec = r->world->now ? r->world->now(r->world->context) : 0;
        int64_t passed;

        if (__builtin_sub_overflow((int64_t)(now_usec / 1000000), sec, &passed) ||
            __builtin_mul_overflow(passed, GO_TIME_SECOND, &passed) ||
            __builtin_add_overflow(passed, (int64_t)(now_usec % 1000000 * 1000) - nsec, &passed))
                return sec < 0 ? INT64_MAX : INT64_MIN;
        return passed;
}

static struct value ago(struct run *r, struct value *a, size_t len)
{
        int64_t nsec = 0, rounded;

        (void)len;
        if (a[0].type == VALUE_TIME)
                nsec = since(r, a[0].time->sec, a[0].time->nsec);
        else if (a[0].type == VALUE_INT || a[0].type == VALUE_INT64)
                nsec = since(r, a[0].i, 0);
        if (__builtin_mul_overflow(nsec / GO_TIME_SECOND + nsec % GO_TIME_SECOND / (GO_TIME_SECOND / 2), GO_TIME_SECOND,
                                   &rounded))
                rounded = nsec < 0 ? INT64_MIN : INT64_MAX;
        return duration_value(r, rounded);
}

/* As in Sprig, only a string or an int64 counts, so `sprig_duration 95` is 0s. */
static struct value duration(struct run *r, struct value *a, size_t len)
{
        int64_t sec = a[0].type == VALUE_INT64 ? a[0].i : a[0].type == VALUE_STRING ? sprig_atoi(a[0].text) : 0;

        (void)len;
        if (sec > INT64_MAX / GO_TIME_SECOND || sec < INT64_MIN / GO_TIME_SECOND)
                run_fail(r, "the duration is longer than 292 years");
        return duration_value(r, sec * GO_TIME_SECOND);
}

static struct value duration_round(struct run *r, struct value *a, size_t len)
{
        static const struct {
                char name[3];
                uint64_t sec;
        } units[] = {{"y", 31536000}, {"mo", 2592000}, {"d", 86400}, {"h", 3600}, {"m", 60}, {"s", 1}};
        int64_t nsec = a[0].type == VALUE_INT64 ? a[0].i : 0;
        uint64_t size;

        (void)len;
        if (a[0].type == VALUE_TIME)
                nsec = since(r, a[0].time->sec, a[0].time->nsec);
        if (a[0].type == VALUE_STRING && !go_duration_parse(r, a[0].text, &nsec))
                nsec = 0;
        size = nsec < 0 ? 0 - (uint64_t)nsec : (uint64_t)nsec;
        for (size_t i = 0; i < array_len(units); i++)
                if (size > units[i].sec * GO_TIME_SECOND)
                        return value_text(run_printf(r, "%llu%s",
                                                     (unsigned long long)(size / GO_TIME_SECOND / units[i].sec),
                                                     units[i].name));
        return value_text(TEXT("0s"));
}

static const struct function functions[] = {
        {"sprig_toDate", "ss", to_date},
        {"sprig_mustToDate", "ss", must_to_date},
        {"sprig_mustDateModify", "st", must_date_modify},
        {"sprig_must_date_modify", "st", must_date_modify},
        {"sprig_unixEpoch", "t", unix_epoch},
        {"sprig_ago", "a", ago},
        {"sprig_duration", "a", duration},
        {"sprig_durationRound", "a", duration_round},
};

const struct function_table sprig_date_functions = {functions, array_len(functions)};

/* --- methods; the date is a[len], and r->function is the method's name --- */

static bool is_method(const struct run *r, const char *name)
{
        return strcmp(r->function, name) == 0;
}

static struct value format(struct run *r, struct value *a, size_t len)
{
        struct build b = {.run = r};

        if (len == 0)
                return value_text(go_time_string(r, a[len].time));
        go_time_format(&b, a[len].time, a[0].text);
        return value_text(build_done(&b));
}

static struct value in_zone(struct run *r, struct value *a, size_t len)
{
        return date_value(r, (struct go_time){.sec = a[len].time->sec,
                                              .nsec = a[len].time->nsec,
                                              .zone = "UTC",
                                              .is_local = is_method(r, "Local")});
}

static struct value unix_time(struct run *r, struct value *a, size_t len)
{
        uint64_t per_sec = is_method(r, "UnixNano") ? GO_TIME_SECOND : is_method(r, "UnixMilli") ? 1000 : 1;

        return value_int64((int64_t)((uint64_t)a[len].time->sec * per_sec +
                                     (uint64_t)a[len].time->nsec * per_sec / GO_TIME_SECOND));
}

static struct value field(struct run *r, struct value *a, size_t len)
{
        struct tm tm = go_time_fields(a[len].time);

        if (is_method(r, "Year"))
                return value_int(tm.tm_year + 1900);
        if (is_method(r, "YearDay"))
                return value_int(tm.tm_yday + 1);
        if (is_method(r, "Day"))
                return value_int(tm.tm_mday);
        if (is_method(r, "Hour"))
                return value_int(tm.tm_hour);
        return value_int(is_method(r, "Minute") ? tm.tm_min : tm.tm_sec);
}

static struct value compare(struct run *r, struct value *a, size_t len)
{
        struct go_time t = *a[len].time, other = len > 0 ? *a[0].time : GO_TIME_ZERO;
        int64_t order = t.sec != other.sec ? t.sec - other.sec : t.nsec - other.nsec;

        return value_bool(is_method(r, "Before") ? order < 0 : is_method(r, "After") ? order > 0 : order == 0);
}

/* years months days */
static struct value add_date(struct run *r, struct value *a, size_t len)
{
        struct go_time t = *a[len].time;
        struct tm tm = go_time_fields(&t);

        for (size_t i = 0; i < len; i++)
                if (a[i].i > 100000000 || a[i].i < -100000000)
                        run_fail(r, "the date is out of range");
        tm.tm_year += (int)a[0].i;
        tm.tm_mon += (int)a[1].i;
        tm.tm_mday += (int)a[2].i;
        go_time_set_fields(&t, tm);
        return date_value(r, t);
}

const struct function *function_time_method(struct text name)
{
        static const struct function methods[] = {
                {"Format", "s", format},     {"String", "", format},   {"UTC", "", in_zone},
                {"Local", "", in_zone},      {"Unix", "", unix_time},  {"UnixMilli", "", unix_time},
                {"UnixNano", "", unix_time}, {"Year", "", field},      {"YearDay", "", field},
                {"Day", "", field},          {"Hour", "", field},      {"Minute", "", field},
                {"Second", "", field},       {"Before", "t", compare}, {"After", "t", compare},
                {"Equal", "t", compare},     {"IsZero", "", compare},  {"AddDate", "iii", add_date},
        };

        for (size_t i = 0; i < array_len(methods); i++)
                if (text_is(name, methods[i].name))
                        return &methods[i];
        return NULL;
}
