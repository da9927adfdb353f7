/* common/sys/thread.h: threads beside the loop. None of them takes a signal: those are the loop's. */
#ifndef COMMON_THREAD_H
#define COMMON_THREAD_H

#include <signal.h>
#include <stdbool.h>
#include <stdint.h>

struct thread;

/* New, running; where there is none the process ends with 1. name: up to 15 characters, as ps -L shows it. */
struct thread *thread_new(const char *name, void *(*fn)(void *arg), void *arg);
/* The same for a caller that can do without the thread. Returns 0 or -errno. */
int thread_start(const char *name, void *(*fn)(void *arg), void *arg, struct thread **ret_thread);
/* Waits for its end and frees it. false: it did not end within usec and goes on by itself, with all that it uses. Takes NULL. */
bool thread_join(struct thread *t, uint64_t usec);
/* Around what makes threads of its own, as libcurl does: they inherit that they take no signal. */
void thread_block_signals(sigset_t *ret_before);
void thread_unblock_signals(const sigset_t *before);
bool thread_is_any_left(void); /* thread_join() left one running: end the process by _exit(), not under its feet */

#endif
