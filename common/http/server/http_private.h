/*
 * common/http/server/http_private.h: a connection, its request, its server: what the http_*.c files know of each other; nobody else
 * includes it. Each file calls only those below it:
 *
 *     http_request, http_reply    what a handler can ask and answer
 *     http_server                 listeners, accepting, draining
 *     http_conn                   the life of one connection: what follows from what the steps below return
 *     http_receive, http_share    from bytes to a request; how connections are shared out
 *     http_upload                 large bodies, and their room in the budget
 *     http_answer, http_opening   the bytes of an answer; handshakes, and how many at once
 *     http_held, http_progress    whom to evict when too much is held; which peers read
 *     http_state                  in which lists a connection is, its deadline, its end
 *     http_io, http_transport     bytes in and out
 */
#ifndef COMMON_HTTP_PRIVATE_H
#define COMMON_HTTP_PRIVATE_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <sys/queue.h>
#include <time.h>

#include "common/buf.h"
#include "common/http/server/http_handler.h"
#include "common/http/server/http_io.h"
#include "common/http/server/http_parse.h"
#include "common/tally.h"

struct loop_timer;

#define IN_FIRST    ((size_t)2048) /* what each connection may receive without being counted */
#define ADDRESS_LEN 46             /* INET6_ADDRSTRLEN */
#define DATE_LEN    30             /* "Sun, 06 Nov 1994 08:49:37 GMT" */

enum conn_state {
        CONN_IDLE,   /* between requests, or nothing has come yet; nothing is unsent */
        CONN_HEAD,   /* receiving */
        CONN_BODY,   /* receiving; the head is parsed */
        CONN_BUSY,   /* the handler has the request */
        CONN_STREAM, /* the handler writes an answer without end */
        CONN_FLUSH,  /* answered; bytes are unsent */
        CONN_LINGER, /* all is sent and our side shut: what still comes is dropped for a while */
        CONN_DOOMED, /* dies in this turn of the loop */
};

enum conn_turn { /* for a handshake: there are only so many at once */
        TURN_NONE, /* the peer's first words have not come whole, or the handshake is over */
        TURN_AWAITED,
        TURN_TAKEN,
};

struct http_request {
        struct http_head head;
        size_t head_len, body_len, body_max;
        size_t total_len;    /* what it takes up in conn.in once it is whole */
        uint64_t start_usec; /* CLOCK_MONOTONIC */
        bool open;           /* the handler has it and owes an answer */
        bool close;          /* http_reply_close() */
        bool bodiless;       /* HEAD */
        bool raw_stream;     /* HTTP/1.0: no chunks */
        struct buf extra;    /* header fields of the answer */
        char **joined;       /* values put together by http_request_header(), freed with the request */
        size_t joined_len;
        struct secret *upload;       /* The body, if it counts against the budget; body_len is then 0. */
        struct budget_claim *claim;  /* For the upload, until it is complete. */
        bool is_trial;               /* It counts in the server's trials_len. */
        const struct secret *answer; /* Borrowed while http_reply_secret() runs. */
        bool holds_budget;           /* Its response counts against the budget until it has been sent. */
        void (*on_gone)(struct http_request *r, void *arg);
        void *on_gone_arg;
};

struct conn_in { /* received and not used up: bytes[start, end) */
        char *bytes;
        size_t start, end, cap;
};

TAILQ_HEAD(conn_list, http_conn);

struct http_conn {
        struct http_server *server;
        struct http_io io;

        /* http_state.c */
        enum conn_state state;
        TAILQ_ENTRY(http_conn) link; /* in the server's list of its state */
        struct conn_list *list;
        enum conn_turn turn;
        TAILQ_ENTRY(http_conn) turn_link;  /* in server->waiting or ->shaking */
        TAILQ_ENTRY(http_conn) ready_link; /* in server->ready */
        bool is_ready;
        size_t held;              /* its part of the server's */
        struct loop_timer *timer; /* armed for the deadline or earlier: moving it later costs nothing */
        uint64_t deadline_usec;   /* CLOCK_BOOTTIME */
        uint64_t request_usec;    /* CLOCK_BOOTTIME at the request's first byte */

        uint64_t seen_sent, moved_usec; /* when something was last seen to move: received, answered, or as http_progress.c finds */
        int seen_left;

        struct peer *peer;
        struct tally *user; /* Counts the connections of the peer's user; NULL without a peer. */
        const void *data; /* what its listener was given */
        char address[ADDRESS_LEN]; /* of the peer, numeric; "" on a UNIX socket */
        enum http_rank rank;
        bool is_kept;      /* on one of the places that are kept */
        bool on_loopback;  /* its listener's address is of this machine alone */
        bool accepted;     /* the handler knows it: it gets on_close */
        bool eof;          /* the peer sends no more */
        bool in_advance;   /* conn_advance() is on the stack */
        bool fresh;        /* no request has begun yet */
        bool said_continue;
        size_t lingered_len;
        size_t oversized_len; /* the largest stream piece above unsent_max since the output was last empty */

        struct conn_in in;
        size_t scan_pos;
        struct http_chunked chunked;
        struct http_request request;
};

struct http_server {
        struct loop *loop;
        struct http_limits limits;
        struct http_handler handler;
        void *arg;

        TAILQ_HEAD(, http_listener) listeners;
        struct loop_timer *accept_again; /* after a lack of descriptors */
        uint64_t full_said_usec, refused_said_usec, failed_said_usec, held_said_usec;
        size_t held; /* bytes that wait for slow clients, received and unsent */

        /* Each connection is in one of them: the longest there is first; of those that receive, the one silent for the longest. */
        struct conn_list idle, receiving, busy, lingering, doomed;
        struct conn_list ready;  /* have input left, to go on with from the loop */
        unsigned conns;          /* idle, receiving and busy */
        unsigned kept_len;       /* of these, those on kept places */
        unsigned lingering_len;
        struct tallies users;
        unsigned trials_len; /* Chunked uploads that began with a small claim. */
        struct loop_timer *look; /* progress_watch() */
        struct conn_list waiting, shaking; /* of the connections above, those of TURN_AWAITED and TURN_TAKEN */
        unsigned shaking_len;
        struct loop_timer *turn;        /* of those that wait */
        void (*on_later)(void *server); /* state_run_later() */
        bool later;                     /* it is deferred */

        bool draining;
        struct loop_timer *last_call; /* while draining: new connections are taken until then */
        void (*drained)(void *arg);
        void *drained_arg;

        time_t date_sec;
        char date[DATE_LEN];
};

static inline struct http_conn *request_conn(const struct http_request *r)
{
        return (struct http_conn *)((uintptr_t)r - offsetof(struct http_conn, request));
}

#endif
