/* common/loop/loop_stall.h: the lengths of the loop's turns as a metric. */
#ifndef COMMON_LOOP_STALL_H
#define COMMON_LOOP_STALL_H

struct loop;
struct metrics;

void loop_stall_metric(struct loop *loop, struct metrics *metrics, const char *name); /* a histogram, in seconds */

#endif
