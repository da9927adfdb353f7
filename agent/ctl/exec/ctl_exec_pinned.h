/* agent/ctl/exec/ctl_exec_pinned.h: estimates whether an HTTP/1 connection that cannot move is waiting for a finite response. Pure. */
#ifndef AGENT_CTL_EXEC_PINNED_H
#define AGENT_CTL_EXEC_PINNED_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

struct exec_pinned { /* It starts as zeros. */
        bool awaits_response, is_upgraded;
        uint64_t left; /* The bytes that are missing from a response with a declared length. */
};

void exec_pinned_follow(struct exec_pinned *p, bool is_from_program, const char *bytes, size_t len);
bool exec_pinned_will_end(const struct exec_pinned *p);

#endif
