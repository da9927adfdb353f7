/* tests/unit/support/support_command.h: one command of the command line in a process of its own, against the real socket. */
#ifndef TESTS_UNIT_SUPPORT_COMMAND_H
#define TESTS_UNIT_SUPPORT_COMMAND_H

#include <sys/types.h>

#include "common/buf.h"
#include "tests/unit/support/support_socket.h"

struct run {
        pid_t pid;
        int fds[2]; /* what it says on stdout, on stderr */
        struct buf text[2];
        int code;
};

typedef int (*command_fn)(struct world *w, const char *arg); /* returns the exit code */

void begin(struct world *w, struct run *r, command_fn fn, const char *arg);
void read_some(struct run *r);
void wait_for_text(struct world *w, struct run *r, const char *text); /* on stdout */
void finish(struct world *w, struct run *r);                          /* waits for its end: r->code */
void run_done(struct run *r);
void assert_run(struct world *w, command_fn fn, const char *arg, int code, const char *out, const char *err); /* out NULL: any */

#endif
