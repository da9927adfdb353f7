/* common/loop/loop_stall.c: the lengths of the loop's turns as a metric: what stands still while one lasts. */
#include "common/loop/loop_stall.h"

#include "common/loop/loop.h"
#include "common/metrics/metrics.h"

static void on_turn(uint64_t usec, void *arg)
{
        metric_series_observe(arg, (double)usec / 1e6);
}

void loop_stall_metric(struct loop *loop, struct metrics *metrics, const char *name)
{
        static const double buckets[] = {0.001, 0.0025, 0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1, 5, 30, 0};
        struct metric *turns =
                metrics_add(metrics, METRIC_HISTOGRAM, name,
                            "Duration of event loop iterations; nothing else is handled during one.", "", buckets);

        loop_on_turn(loop, on_turn, metric_series(turns));
}
