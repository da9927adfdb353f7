/* common/loop/loop.h: the one event loop: timers on CLOCK_BOOTTIME, descriptors, calls from other threads. */
#ifndef COMMON_LOOP_H
#define COMMON_LOOP_H

#include <stdbool.h>
#include <stdint.h>

/* Work that can be cut goes on in the next turn after this long. Timers are such work, and the last may begin more: twice it is below 10 ms. */
#define LOOP_SLICE_USEC UINT64_C(4000)

struct loop;
struct loop_timer;
struct loop_watch;

typedef void (*loop_fn)(void *arg);
typedef void (*loop_fd_fn)(int fd, unsigned what, void *arg);

enum { LOOP_READ = 1, LOOP_WRITE = 2 };

struct loop *loop_new(void);                    /* new; also ignores SIGPIPE; where there is none the process ends with 1 */
struct loop *loop_free(struct loop *loop);      /* everything made on it must be freed before; deferred calls are dropped */
int loop_run(struct loop *loop);                /* until loop_stop(); 0 or -errno */
void loop_stop(struct loop *loop);              /* once the callback under way is done; from the loop's thread */
/* fn is told how long each turn held up all else, when the next one begins. */
void loop_on_turn(struct loop *loop, void (*fn)(uint64_t usec, void *arg), void *arg);

struct loop_timer *loop_timer_new(struct loop *loop, loop_fn fn, void *arg); /* new, not armed; O(log n), kept in a heap */
void loop_timer_at(struct loop_timer *t, uint64_t boottime_usec); /* (re)arms; one shot; never fires early; USEC_NEVER disarms */
void loop_timer_in(struct loop_timer *t, uint64_t usec);
void loop_timer_cancel(struct loop_timer *t);
uint64_t loop_timer_due(const struct loop_timer *t);              /* USEC_NEVER when not armed */
struct loop_timer *loop_timer_free(struct loop_timer *t);         /* takes NULL; allowed in its own callback */

/* Calls fn whenever fd, which is borrowed, can be read or written (level-triggered). An error or hang-up is told as what was asked for. */
struct loop_watch *loop_watch_new(struct loop *loop, int fd, unsigned what, loop_fd_fn fn, void *arg);
void loop_watch_set(struct loop_watch *w, unsigned what);         /* 0 pauses */
struct loop_watch *loop_watch_free(struct loop_watch *w);         /* takes NULL; allowed in its own callback */

void loop_defer(struct loop *loop, loop_fn fn, void *arg);        /* once this turn's callbacks are done, in order; from the loop's thread */
void loop_defer_cancel(struct loop *loop, loop_fn fn, void *arg); /* takes back what is not called yet, posted or deferred */
void loop_post(struct loop *loop, loop_fn fn, void *arg);         /* the same from any thread; what is left at loop_free() is dropped */

#endif
