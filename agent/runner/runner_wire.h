/* agent/runner/runner_wire.h: what agent and helper say to each other: frames of numbers and texts, over a pair of sockets. */
#ifndef AGENT_RUNNER_WIRE_H
#define AGENT_RUNNER_WIRE_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#define WIRE_FRAME_MAX ((size_t)4 << 20) /* the kernel starts no program with more */

struct loop;
struct runner_command;
struct secret;
struct wire;

enum wire_kind {
        WIRE_RUN = 1, /* to the helper: id, command */
        WIRE_SIGNAL,  /* id, signal's number */
        WIRE_STOP,    /* id: as at a timeout */
        WIRE_ENDED,   /* to the agent: id, error, exit code, signal, timed out, survivor, is_own_output, output */
};

/* What stands in a frame, read piece by piece. */
struct wire_text {
        const char *at, *end;
        bool damaged; /* something was missing: all that was read since is 0 or NULL */
};

typedef void (*wire_frame_fn)(struct wire_text *frame, void *arg); /* may free the wire */
typedef void (*wire_closed_fn)(void *arg);                         /* the other end is gone; may free the wire */

struct wire *wire_new(struct loop *loop, int fd, wire_frame_fn on_frame, wire_closed_fn on_closed, void *arg); /* new; steals fd */
struct wire *wire_free(struct wire *w); /* takes NULL; returns NULL; what is not sent yet is lost */
void wire_send(struct wire *w, struct secret *frame); /* steals frame */

struct secret *wire_frame(enum wire_kind kind, uint64_t id); /* new */
/* Each adds to the frame: -EMSGSIZE past WIRE_FRAME_MAX. */
int wire_put_number(struct secret *frame, uint64_t number);
int wire_put_bytes(struct secret *frame, const void *bytes, size_t len);
int wire_put_command(struct secret *frame, const struct runner_command *command);

uint64_t wire_number(struct wire_text *t);
const char *wire_bytes(struct wire_text *t, size_t *ret_len); /* borrowed from the frame, with a NUL behind it; NULL: damaged */
/* Its texts are borrowed from the frame, its lists new: wire_command_done() it. */
void wire_command(struct wire_text *t, struct runner_command *ret_command);
void wire_command_done(struct runner_command *command);

#endif
