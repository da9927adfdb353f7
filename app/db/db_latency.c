/* app/db/db_latency.c: latency that is added before each query: reads the option, draws, counts. */
#include <errno.h>
#include <stdatomic.h>
#include <stdbool.h>
#include <string.h>

#include "app/db/db_latency.h"
#include "common/backoff.h"
#include "common/clock.h"
#include "common/mem.h"
#include "common/metrics/metrics.h"
#include "common/parse.h"

#define LONGEST_USEC (10 * USEC_PER_SEC)

/* Written before there is a second thread; the counters by all database threads. */
static struct {
        struct db_latency latency;
        atomic_uint_fast64_t queries, usec;
        struct metric *queries_total, *seconds_total;
} injected;

/* --- the option --- */

static int read_duration(const char *text, uint64_t *ret_usec)
{
        uint64_t usec;
        int r = parse_duration(text, &usec);

        if (r < 0 || usec > LONGEST_USEC)
                return -EINVAL;
        *ret_usec = usec;
        return 0;
}

/* Cuts `text` at the first `sign`. Return: what follows it; NULL where it does not stand there. */
static char *cut(char *text, char sign)
{
        char *at = strchr(text, sign);

        if (at)
                *at++ = '\0';
        return at;
}

static int read_two(char *text, char sign, struct db_latency *l)
{
        const char *second = cut(text, sign);

        if (!second || read_duration(text, &l->a_usec) < 0)
                return -EINVAL;
        return read_duration(second, &l->b_usec);
}

/* "0.01", digits and at most one point: strtod(3) follows the locale and takes much more. */
static int read_share(const char *text, double *ret_share)
{
        double value = 0, place = 1;
        bool in_fraction = false, has_digit = false;

        for (; *text; text++) {
                if (*text == '.' && !in_fraction) {
                        in_fraction = true;
                        continue;
                }
                if (*text < '0' || *text > '9')
                        return -EINVAL;
                has_digit = true;
                if (in_fraction)
                        value += (*text - '0') * (place /= 10);
                else
                        value = value * 10 + (*text - '0');
        }
        if (!has_digit || value > 1)
                return -EINVAL;
        *ret_share = value;
        return 0;
}

/* "p=0.01:500ms" */
static int read_outliers(char *text, struct db_latency *l)
{
        const char *duration = cut(text, ':');

        if (!duration || strncmp(text, "p=", 2) != 0 || read_share(text + 2, &l->outlier_share) < 0)
                return -EINVAL;
        return read_duration(duration, &l->outlier_usec);
}

int db_latency_parse(const char *text, struct db_latency *ret_latency)
{
        cleanup_free char *copy = mem_strdup(text);
        char *outliers = strstr(copy, ",p="), *values = cut(copy, ':');
        struct db_latency l = {0};
        int r;

        if (!values)
                return -EINVAL;
        if (outliers) {
                if (outliers < values)
                        return -EINVAL;
                *outliers++ = '\0';
                r = read_outliers(outliers, &l);
                if (r < 0)
                        return r;
        }
        if (strcmp(copy, "fixed") == 0) {
                l.shape = DB_LATENCY_FIXED;
                r = read_duration(values, &l.a_usec);
        } else if (strcmp(copy, "uniform") == 0) {
                l.shape = DB_LATENCY_UNIFORM;
                r = read_two(values, '-', &l);
                if (r == 0 && l.b_usec < l.a_usec)
                        return -EINVAL;
        } else if (strcmp(copy, "normal") == 0) {
                l.shape = DB_LATENCY_NORMAL;
                r = read_two(values, ',', &l);
        } else {
                return -EINVAL;
        }
        if (r == 0)
                *ret_latency = l;
        return r;
}

/* --- the draw --- */

/* The sum of twelve uniform numbers less six has mean 0, deviation 1 and nearly the normal distribution. */
static double draw_normal(double (*random)(void))
{
        double sum = -6;

        for (int i = 0; i < 12; i++)
                sum += random();
        return sum;
}

uint64_t db_latency_draw(const struct db_latency *l, double (*random)(void))
{
        double usec;

        if (l->outlier_share > 0 && random() < l->outlier_share)
                return l->outlier_usec;
        switch (l->shape) {
        case DB_LATENCY_UNIFORM: return l->a_usec + (uint64_t)((double)(l->b_usec - l->a_usec) * random());
        case DB_LATENCY_NORMAL:
                usec = (double)l->a_usec + (double)l->b_usec * draw_normal(random);
                return usec <= 0 ? 0 : usec >= (double)LONGEST_USEC ? LONGEST_USEC : (uint64_t)usec;
        case DB_LATENCY_FIXED: return l->a_usec;
        default: return 0;
        }
}

/* --- of this process --- */

static void collect(void *arg)
{
        (void)arg;
        metric_set(injected.queries_total, (double)atomic_load(&injected.queries));
        metric_set(injected.seconds_total, (double)atomic_load(&injected.usec) / (double)USEC_PER_SEC);
}

void db_latency_setup(const struct db_latency *l, struct metrics *m)
{
        struct metric *on =
                metrics_add(m, METRIC_GAUGE, "notesd_injected_latency_enabled",
                            "1 while latency is added before queries (--db-latency): not for production.", "", NULL);

        injected.latency = *l;
        metric_set(on, l->shape != DB_LATENCY_OFF);
        if (l->shape == DB_LATENCY_OFF)
                return;
        injected.queries_total = metrics_add(m, METRIC_COUNTER, "notesd_injected_latency_queries_total",
                                             "Queries that waited for added latency.", "", NULL);
        injected.seconds_total = metrics_add(m, METRIC_COUNTER, "notesd_injected_latency_seconds_total",
                                             "Total latency added before queries, in seconds.", "", NULL);
        metrics_on_collect(m, collect, NULL);
}

uint64_t db_latency_next(void)
{
        uint64_t usec;

        if (injected.latency.shape == DB_LATENCY_OFF)
                return 0;
        usec = db_latency_draw(&injected.latency, backoff_random);
        atomic_fetch_add(&injected.queries, 1);
        atomic_fetch_add(&injected.usec, usec);
        return usec;
}
