/* agent/ctl/ctl_when.c: times and durations as people say them. */
#include <inttypes.h>

#include "agent/ctl/ctl.h"
#include "common/buf.h"
#include "common/clock.h"

void ctl_add_duration(struct buf *b, uint64_t usec)
{
        uint64_t s = usec / USEC_PER_SEC;

        if (s < 120)
                buf_printf(b, "%" PRIu64 " s", s);
        else if (s < 7200)
                buf_printf(b, "%" PRIu64 " min", s / 60);
        else if (s < 48 * 3600)
                buf_printf(b, "%" PRIu64 " h %" PRIu64 " min", s / 3600, s / 60 % 60);
        else
                buf_printf(b, "%" PRIu64 " d %" PRIu64 " h", s / 86400, s / 3600 % 24);
}

void ctl_add_when(struct buf *b, const char *rfc3339)
{
        uint64_t now = clock_realtime_usec(), when;

        if (!rfc3339 || clock_parse_rfc3339(rfc3339, &when) < 0) {
                buf_str(b, "-");
        } else if (when >= now) {
                buf_str(b, "in ");
                ctl_add_duration(b, when - now);
        } else {
                ctl_add_duration(b, now - when);
                buf_str(b, " ago");
        }
}
