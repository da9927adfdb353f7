/* common/loop/loop_signal.h: signals, told on the loop. */
#ifndef COMMON_LOOP_SIGNAL_H
#define COMMON_LOOP_SIGNAL_H

#include "common/loop/loop.h"

struct loop_signal;

/* New; NULL: it cannot be caught, which is logged. fn may be called once for several that came together. */
struct loop_signal *loop_signal_new(struct loop *loop, int signo, loop_fn fn, void *arg);
struct loop_signal *loop_signal_free(struct loop_signal *s); /* takes NULL; one that was not told yet is dropped */

#endif
