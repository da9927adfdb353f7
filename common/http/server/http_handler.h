/* common/http/server/http_handler.h: what the owner of an HTTP server says to it: limits, ranks, and whom to call. */
#ifndef COMMON_HTTP_HANDLER_H
#define COMMON_HTTP_HANDLER_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

struct http_conn;
struct http_request;
struct http_server;
struct peer;

struct http_limits {
        size_t target_max;     /* bytes of the request target: 414 */
        size_t head_max;       /* bytes of request line and header fields: 431 */
        size_t body_max;       /* bytes: 413 */
        unsigned conns_max;    /* all listeners together */
        unsigned conns_kept;   /* places beside them: for vital requests, and for peers of rank KEPT */
        unsigned conns_reserve; /* The part of conns_max that one user must leave to the others. */
        unsigned closing_max;  /* Closing connections may use the free places and this many more. 0: 256 in all. */
        bool evict_idle;       /* at conns_max the connection goes from which nothing came for the longest; else the new one is refused */
        uint64_t receive_usec; /* head and body, from accept (TLS handshake included) or the request's first byte: 408 */
        uint64_t request_usec; /* the whole request, until its answer is handed to the kernel; streams are free of it */
        uint64_t idle_usec;    /* between requests */
        size_t unsent_max;     /* a peer for which more waits when another piece comes (streams) is closed */
        size_t held_max;       /* bytes that clients may have waiting here, all together; over that the slowest goes. 0: no bound */
        size_t discard_max;    /* Bytes of a refused body that are read and dropped, for up to receive_usec. 0: 1 MiB, for a second. */
        /* Borrowed, or NULL. A body for which the handler raises body_max waits for room in it, and gets 503 after 30 s. */
        struct budget *budget;
};

/* The rank of an identified peer. A STRANGER gets as many places as conns_reserve, an ENTITLED user all but those, and a KEPT one all.
 * If none is free, an ENTITLED user takes the place of a STRANGER, or of a user that has more. */
enum http_rank { HTTP_RANK_STRANGER, HTTP_RANK_ENTITLED, HTTP_RANK_KEPT };

struct http_handler {
        /* A connection was made. Return: 0 to take it, else an HTTP status (503) that is sent before it is closed (then there is
         * no on_close for it). May be NULL. */
        int (*on_accept)(struct http_conn *conn, void *arg);
        /* A whole request is there. Answer now or later: http_reply*() or http_stream_begin(), exactly once. */
        void (*on_request)(struct http_request *req, void *arg);
        /* The server itself refuses a request (400, 408, 413, 414, 417, 431, 501, 503, 505): the body to send. May be NULL: text/plain.
         * Return: new text (mem_free'd by the server), its content type in *ret_type. */
        char *(*refusal)(const struct http_conn *conn, int status, const char *detail, const char **ret_type, void *arg);
        /* The connection is about to go: release what hangs on it. May be NULL. */
        void (*on_close)(struct http_conn *conn, void *arg);
        /* May be NULL: all are equal, and no share is looked at. */
        enum http_rank (*rank)(const struct peer *peer, void *arg);
        /* Returns what to do about a connection that finds no place. The client gets that text, and it is logged. May be NULL. */
        const char *(*advice_when_full)(enum http_rank rank);
        /* Does the request ask whether all is well? Such ones are answered on kept places too; others get 503 there. May be NULL. */
        bool (*is_vital)(const struct http_request *req, void *arg);
        /* Returns the limit for this request's body, in place of body_max. Only its head has arrived. May be NULL. */
        size_t (*body_max)(const struct http_request *req, void *arg);
        /* Returns the start ("POST /path ") of the only request whose head may have bare LF line ends on this connection, or NULL.
         * Such a request is the connection's last, so no other request can hide behind it. May be NULL. */
        const char *(*hand_written)(const struct http_conn *conn, void *arg);
};

#endif
