/*
 * common/http/server/http_server.h: a strict, bounded HTTP/1.1 server on the loop, for TCP, TLS and UNIX sockets.
 *
 * Strict (RFC 9112): exactly one Host, at most one Content-Length of digits alone, Transfer-Encoding only "chunked" and never
 * beside Content-Length, chunk sizes in plain hexadecimal, CRLF line ends, no obs-fold, no NUL or other control character, no
 * space before a colon: else 400 and close (501 where another coding stands before "chunked"). Bounded by struct http_limits.
 * Requests on one connection are answered in order, one at a time (what a client pipelines waits in its receive buffer).
 */
#ifndef COMMON_HTTP_SERVER_H
#define COMMON_HTTP_SERVER_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <sys/types.h>

#include "common/http/server/http_handler.h"
#include "common/http/server/http_status.h"
#include "common/http/server/http_tls.h"

struct loop;
struct secret;
struct ssl_st;

/* new; loop is borrowed, limits and handler are copied. handler->on_request must be there; arg is for its calls. */
struct http_server *http_server_new(struct loop *loop, const struct http_limits *limits, const struct http_handler *handler, void *arg);
/* Closes all; no callback but on_close and on_gone is called any more. Not from a callback but drain's done(). NULL is fine. */
struct http_server *http_server_free(struct http_server *s);

/* Each steals fd, which is bound and listens. is_unix: each peer is looked up (unixsock_peer), and refused where that fails. */
void http_server_add_listener(struct http_server *s, int fd, bool is_unix);
/* TCP on a loopback address, where peers are looked up too (sockdiag_peer). data: borrowed, for http_conn_data() of its connections. */
void http_server_add_local_listener(struct http_server *s, int fd, const void *data);
/* The same on a UNIX socket. is_unprivileged is copied to each of its peers. */
void http_server_add_unix_listener(struct http_server *s, int fd, const void *data, bool is_unprivileged);
void http_server_add_tcp_listener(struct http_server *s, int fd, const void *data); /* the same without peers, on any address */
void http_server_add_tls_listener(struct http_server *s, int fd, const struct http_tls *tls); /* borrows tls */
/*
 * Takes over the socket that a .socket unit made for the address; where there is none, binds and listens. address: numbers, no names:
 * "127.0.0.1:5000" or "[::1]:5000"; port 0 takes a free one; IPv6 does not take IPv4 along. backlog: for a socket of our own.
 * Return: 0, *ret_fd is yours; -EINVAL: no address; -errno. *ret_error: new where it fails: a line that says what to do.
 */
int http_listen_tcp(const char *address, int backlog, int *ret_fd, char **ret_error);
void http_listen_warn_unused(void); /* after the last http_listen_tcp(): logs which of the service manager's TCP sockets nobody took */

/*
 * Ends the connections, each with an answer where one is wanted; done() is called once from the loop when none is left.
 *
 * Each answer is now a connection's last and says so (RFC 9112 9.6). A connection without a request waits a second for one: its
 * client may be sending, and if it were cut off it could not know whether that was done. New connections are taken as long as
 * there are such, a second at most, so that clients whose connection has ended are served meanwhile. Streams are ended and get
 * on_gone. The deadlines of struct http_limits go on: they are what bounds a drain.
 */
void http_server_drain(struct http_server *s, void (*done)(void *arg), void *arg);

unsigned http_server_conns(const struct http_server *s); /* those on their way out left aside */

/* --- a connection --- */
const struct peer *http_conn_peer(const struct http_conn *c); /* borrowed; NULL: it was not looked up */
const void *http_conn_data(const struct http_conn *c);        /* of its listener; NULL if it has none */
const char *http_conn_address(const struct http_conn *c);     /* borrowed; numeric, without the port; "" on a UNIX socket */
size_t http_conn_body_max(const struct http_conn *c);         /* During a refusal with 413: the limit that was exceeded. */
/* During a refusal with 413: the request, which has its head but no body. Borrowed. */
const struct http_request *http_conn_refused_request(const struct http_conn *c);
bool http_conn_is_tls(const struct http_conn *c);
bool http_conn_on_loopback(const struct http_conn *c); /* did it come by a TCP listener on 127.0.0.0/8 or ::1? */
const struct ssl_st *http_conn_ssl(const struct http_conn *c); /* borrowed; NULL on a plain one, and before the ClientHello */
/* Closes once this turn's callbacks are done; unsent bytes are dropped. Its request gets on_gone; an answer before that is dropped. */
void http_conn_close(struct http_conn *c);

/* --- a request: borrowed, with all texts of it, from on_request until it is answered or on_gone --- */
struct http_conn *http_request_conn(const struct http_request *r);
const char *http_request_method(const struct http_request *r); /* "GET" ...: as sent, a token of at most 24 bytes */
const char *http_request_path(const struct http_request *r);   /* as sent, without the query; starts with "/", holds no %00 */
const char *http_request_query(const struct http_request *r);  /* as sent; "" where there is none */
/* In any case; several of one name joined by ", " (RFC 9110 5.3), cookies by "; " (RFC 9113 8.2.3); NULL where there is none. */
const char *http_request_header(const struct http_request *r, const char *name);
bool http_request_header_begins(const struct http_request *r, const char *prefix); /* has any field a name that begins so? */
bool http_request_header_repeats(const struct http_request *r, const char *name); /* does it stand there more than once? */
const char *http_request_host(const struct http_request *r); /* of a target in absolute form (RFC 9112 3.2.2), else of Host; NULL */
const char *http_request_body(const struct http_request *r, size_t *ret_len); /* decoded; not ended by NUL */
struct secret *http_request_body_secret(const struct http_request *r);        /* new; a large body is not copied */
bool http_request_has_length(const struct http_request *r);     /* was there a Content-Length or chunked body at all? */
uint64_t http_request_start_usec(const struct http_request *r); /* CLOCK_MONOTONIC at its first byte */
/* A value of `name` in the query, decoded: new; "" without "="; NULL where absent, or undecodable. pos: 0 at first; goes on behind it. */
char *http_request_param(const struct http_request *r, const char *name); /* the first */
char *http_request_param_next(const struct http_request *r, const char *name, size_t *pos);
/* fn: the peer went away before the answer, or the server gave up waiting for it. The request is dead when fn returns. */
bool http_request_peer_has_closed(const struct http_request *r); /* It has gone, or only shut down its sending side. */
void http_request_on_gone(struct http_request *r, void (*fn)(struct http_request *r, void *arg), void *arg);

/* --- the answer; the request is gone then --- */
/* A field for the answer to come: copied; one with a control character in its value is left out, and that is logged. */
void http_reply_header(struct http_request *r, const char *name, const char *value);
void http_reply_close(struct http_request *r); /* say "Connection: close" and close after this answer */
/* type: NULL: none. body: copied, or sent before this returns; left out for HEAD, 204 and 304. */
void http_reply(struct http_request *r, int status, const char *type, const void *body, size_t len);
/* The body is a secret between two texts. If the kernel does not take it at once, the server keeps a reference, so
 * the caller must not change the secret afterwards. */
void http_reply_secret(struct http_request *r, int status, const char *type, const char *before,
                       const struct secret *secret, const char *after);
/* An answer without end, chunked (RFC 9112 7.1); the request stays until http_stream_end() or on_gone. */
void http_stream_begin(struct http_request *r, int status, const char *type);
/* One chunk, copied. Where more than unsent_max waits already the connection is closed soon, and on_gone called. */
void http_stream_write(struct http_request *r, const void *bytes, size_t len);
/* The same for a secret between two texts. As in http_reply_secret(), the server may keep a reference instead of a copy. */
void http_stream_write_secret(struct http_request *r, const char *before, const struct secret *secret, const char *after);
void http_stream_end(struct http_request *r);
size_t http_stream_unsent(const struct http_request *r); /* bytes that wait for the peer to read */

#endif
