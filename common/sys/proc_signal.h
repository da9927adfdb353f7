/* common/sys/proc_signal.h: what another process would do with a signal, according to /proc. */
#ifndef COMMON_SYS_PROC_SIGNAL_H
#define COMMON_SYS_PROC_SIGNAL_H

#include <stdbool.h>
#include <sys/types.h>

/* Both are true if /proc does not show the process, so that the signal is still sent. */
bool proc_signal_is_handled(pid_t pid, int signo);
bool proc_signal_is_ignored(pid_t pid, int signo);
bool proc_signal_asks_to_exit(int signo); /* A program needs no handler for such a signal. */

#endif
