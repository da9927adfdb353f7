/* agent/api/socket_report.h: answers about all secrets, built a piece a turn so that other callers are served meanwhile. */
#ifndef AGENT_SOCKET_REPORT_H
#define AGENT_SOCKET_REPORT_H

#include "agent/api/socket.h"
#include "agent/store/policy.h"
#include "common/buf.h"
#include "common/clock.h"
#include "common/parse.h"
#include "common/sys/unixsock.h"

#define SOCKET_REPORT_SECRETS 100 /* in one piece */
/* So long after its first piece a report is finished in one turn: a caller that makes all turns long must not starve it. */
#define SOCKET_REPORT_LATE_USEC (2 * USEC_PER_SEC)

struct socket_report;

typedef bool (*socket_piece_fn)(struct socket_report *r); /* adds to the body. Return: true: that was the last piece */
typedef char *(*socket_entry_fn)(struct socket_report *r, const struct store_secret *s); /* new: JSON; NULL: it is left out */

struct socket_report {
        struct socket_call call; /* without its name */
        struct buf body;
        struct policy_view view; /* the caller's at first */
        struct peer about;       /* owned: somebody else for the view */
        size_t done;             /* entries, or families of metrics, in the body */
        /* private */
        TAILQ_ENTRY(socket_report) link;
        struct loop_timer *turn;
        uint64_t late_usec; /* CLOCK_MONOTONIC; 0: it waits for its first piece */
        const char *type;
        socket_piece_fn piece;
        char *last; /* the name of the secret that the last piece ended with */
};

/* New, for socket_report_start(). type: static, the content type. */
struct socket_report *socket_report_new(const struct socket_call *call, const char *type, socket_piece_fn piece);
/* Steals r, and answers its call with 200: at once where one piece is enough and the user has no other. */
void socket_report_start(struct socket_report *r);
/*
 * For a socket_piece_fn: adds the next secrets, in the order of their names, with commas between them. One that is there from the first
 * piece to the last is added exactly once. Return: true: none is left.
 */
bool socket_report_secrets(struct socket_report *r, socket_entry_fn entry);

#endif
