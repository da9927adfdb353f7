/* common/loop/watchdog.h: tells the service manager that the loop turns, for as long as it does. */
#ifndef COMMON_WATCHDOG_H
#define COMMON_WATCHDOG_H

struct loop;
struct watchdog;

/* New; does nothing where no watchdog is wanted. Fed by a call that the loop defers: where timers fire and deferred work does not run,
 * the process counts as hung. */
struct watchdog *watchdog_new(struct loop *loop);
struct watchdog *watchdog_free(struct watchdog *w); /* takes NULL; before the loop */

#endif
