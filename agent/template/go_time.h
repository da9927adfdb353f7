/* agent/template/go_time.h: times and durations as Go's time package writes and parses them. */
#ifndef AGENT_TEMPLATE_GO_TIME_H
#define AGENT_TEMPLATE_GO_TIME_H

#include "agent/template/run.h"

#define GO_TIME_SECOND INT64_C(1000000000) /* in nanoseconds, the unit of durations */
#define GO_TIME_ZERO   ((struct go_time){.sec = -62135596800, .zone = "UTC"}) /* the start of the year 1 */

struct go_time {
        int64_t sec; /* since 1970 in UTC; at most 2^50 in magnitude */
        int32_t nsec;
        int32_t offset_sec;
        bool is_local; /* The offset and the name follow the host's time zone. */
        char zone[16]; /* "": the zone has no name */
};

bool go_time_is_same(const struct go_time *a, const struct go_time *b); /* the same moment in the same zone */
struct tm go_time_fields(const struct go_time *t); /* in its own zone */
/* Sets the time to the given fields, read in its own zone. Fields that are out of range carry over. */
void go_time_set_fields(struct go_time *t, struct tm fields);
void go_time_update_zone(struct go_time *t); /* Call this after changing sec or is_local. */

/* A layout shows how 2006-01-02 15:04:05 -0700 would be written. */
void go_time_format(struct build *b, const struct go_time *t, struct text layout);
void go_time_write(struct build *b, uint64_t realtime_usec, struct text layout); /* in UTC */
struct text go_time_string(struct run *r, const struct go_time *t);             /* as %v prints it */
bool go_time_parse(struct run *r, struct text layout, struct text text, struct go_time *ret); /* local, unless it names a zone */

void go_duration_format(struct build *b, int64_t nsec); /* nsec: a whole number of seconds, or more than one second */
bool go_duration_parse(struct run *r, struct text text, int64_t *ret_nsec);

#endif
